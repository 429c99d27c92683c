/** The commands that change the users of the cluster. */
import { done, refuse, type Applied, type ClusterState } from '../cluster-state.ts';
import type { CommandOf } from '../commands.ts';
import type { UserRecord } from '../records/user-record.ts';

const USER_MAX_COUNT = 5000;
const CREDENTIAL_MAX_COUNT = 50;

/** Makes the user if it is new. A known one has to have these rights still. */
export function addCredential(state: ClusterState, command: CommandOf<'user.add'>): Applied {
  const [{ name, rights, limits }, { credential }] = [command.user, command];
  const { users = [] } = state;
  const known = users.find((user) => user.name === name);
  if (!known && users.length >= USER_MAX_COUNT)
    return refuse(state, 'limit_exceeded', `the cluster has ${USER_MAX_COUNT} users already`);
  if (known && JSON.stringify(known.rights) !== JSON.stringify(rights))
    return refuse(state, 'conflict', `the roles of ${name} have just changed`);
  const user = known ?? { name, rights, limits, credentials: [] };
  const others = user.credentials.filter(({ id }) => id !== credential.id);
  if (others.length >= CREDENTIAL_MAX_COUNT) {
    const message = `${name} has ${CREDENTIAL_MAX_COUNT} tokens and key pairs already: revoke one`;
    return refuse(state, 'limit_exceeded', message);
  }
  const next = { ...user, credentials: [...others, credential] };
  return done(known ? replaced(state, next) : { ...state, users: [...users, next] }, null);
}

export function setUser(state: ClusterState, command: CommandOf<'user.set'>): Applied {
  return withUser(state, command.user.name, (user) => {
    const { rights = user.rights, limits } = command.user;
    return done(replaced(state, { ...user, rights, limits: { ...user.limits, ...limits } }), null);
  });
}

/** Without an id the user goes. */
export function revoke(state: ClusterState, { name, id }: CommandOf<'user.revoke'>): Applied {
  return withUser(state, name, (user) => {
    if (id === undefined)
      return done({ ...state, users: state.users?.filter((each) => each !== user) ?? [] }, null);
    const credentials = user.credentials.filter((each) => each.id !== id);
    return credentials.length < user.credentials.length
      ? done(replaced(state, { ...user, credentials }), null)
      : refuse(state, 'not_found', `${name} has no token or key pair with the id ${id}`);
  });
}

export function reseal(state: ClusterState, { keys }: CommandOf<'user.seal'>): Applied {
  const sealedById = new Map(keys);
  const users = (state.users ?? []).map((user) => ({
    ...user,
    credentials: user.credentials.map((each) => {
      const sealed = sealedById.get(each.id);
      return sealed ? { ...each, sealed } : each;
    }),
  }));
  return done({ ...state, users }, null);
}

function withUser(
  state: ClusterState,
  name: string,
  change: (user: UserRecord) => Applied,
): Applied {
  const user = state.users?.find((each) => each.name === name);
  return user ? change(user) : refuse(state, 'not_found', `the cluster has no user ${name}`);
}

function replaced(state: ClusterState, user: UserRecord): ClusterState {
  const { users = [] } = state;
  return { ...state, users: users.map((each) => (each.name === user.name ? user : each)) };
}
