/** The users that live in the cluster, offered by every peer. */
import { randomBytes } from 'node:crypto';
import { hashOf, signerIdOf } from '../auth/access-list.ts';
import { limitsIn, secretKeyOf, type AccessSource } from '../auth/cluster-users.ts';
import { newKeyPair, newToken, seal, unseal } from '../auth/credentials.ts';
import { rightsAfter, rightsForCredential, type Stated } from '../auth/edit-access-file.ts';
import { limitTexts } from '../auth/file-limits.ts';
import { RingloadError } from '../base/errors.ts';
import type { Command } from '../cluster/state/commands.ts';
import type { ClusterState } from '../cluster/state/cluster-state.ts';
import { presentIds } from '../cluster/state/records/member.ts';
import type {
  CredentialRecord,
  UserRecord,
  UserRights,
} from '../cluster/state/records/user-record.ts';
import type { NewCredential, UserList, UserView } from '../contract/values.ts';
import type { ClusterParts } from '../coordination/cluster-parts.ts';
import { NO_CLIENT } from '../write/once/attempt.ts';
import { catchUp, untilCaughtUp, type CatchUpOptions } from './catch-up.ts';

export interface UserServiceOptions extends CatchUpOptions, Pick<ClusterParts, 'proposer'> {
  readonly state: () => ClusterState;
  readonly file: Pick<AccessSource, 'list'>;
  /** Of the cluster, the one in use first. */
  readonly secrets: readonly string[];
}

export interface CredentialRequest extends Stated {
  readonly kind: 'token' | 'key';
  readonly label?: string | undefined;
  readonly lifetimeMs?: number | undefined;
}

export class UserService {
  readonly #options: UserServiceOptions;
  #sealed: ClusterState['users'];

  constructor(options: UserServiceOptions) {
    this.#options = options;
    options.calls.catchUp.handle(() => catchUp(options));
  }

  async list(): Promise<UserList> {
    const stale = !(await catchUp(this.#options));
    const { file, state } = this.#options;
    const filed = (file.list?.principals ?? []).map(
      ({ name, limits = {}, ...rights }): UserView => ({
        name,
        ...rights,
        limits: Object.fromEntries(limitTexts(limits)),
        credentials: [],
        inFile: true,
      }),
    );
    return { users: [...(state().users ?? []).map(viewOf), ...filed], stale };
  }

  /** A repeat makes another one, because no peer keeps what it has shown. @throws invalid_argument, conflict */
  async add(request: CredentialRequest): Promise<{ made: NewCredential; rights: UserRights }> {
    const { name, kind, label, lifetimeMs, limits = {} } = request;
    const known = await this.#userOf(name);
    const principal = known && { name, ...known.rights, limits: limitsIn(known.limits) };
    const rights = rightsForCredential(principal, request, 'the cluster');
    const madeAtMs = this.#options.clock.wallMs();
    const { stored, shown } = kind === 'token' ? madeToken() : this.#madeKey();
    const about = {
      madeAtMs,
      ...(label !== undefined && { label }),
      ...(lifetimeMs !== undefined && { expiresAtMs: madeAtMs + lifetimeMs }),
    };
    await this.#commit({
      kind: 'user.add',
      user: {
        name,
        rights: known?.rights ?? rights,
        limits: Object.fromEntries(limitTexts(limits)),
      },
      credential: { ...stored, ...about },
    });
    return { made: { name, id: stored.id, ...shown, ...about }, rights };
  }

  /** As `withRights` does for a file. @throws not_found, invalid_argument, conflict */
  async set(stated: Stated, hasAllPaths: boolean, attempt = NO_CLIENT): Promise<UserView> {
    const { name, limits = {} } = stated;
    const known = await this.#userOf(name);
    const rights = known && rightsAfter(known.rights, stated.rights, hasAllPaths);
    const texts = Object.fromEntries(limitTexts(limits));
    await this.#commit(
      { kind: 'user.set', user: { name, limits: texts, ...(rights && { rights }) } },
      attempt,
    );
    const user = await this.#userOf(name);
    if (user) return viewOf(user);
    throw new RingloadError('not_found', `${name} has just been removed`);
  }

  /** @param id absent: the user goes, with all its tokens and key pairs @throws not_found, conflict */
  async revoke(name: string, id: string | undefined, attempt = NO_CLIENT): Promise<void> {
    await untilCaughtUp(this.#options);
    if (!this.#options.state().users?.some((user) => user.name === name)) this.#refuseFiled(name);
    await this.#commit({ kind: 'user.revoke', name, ...(id !== undefined && { id }) }, attempt);
  }

  /**
   * To be called after each change of the state. While the secret changes, a key pair gets sealed with the new one
   * too. A peer that has only that one drops the old seal.
   */
  keepSealed(): void {
    const { state, secrets, proposer } = this.#options;
    const { users } = state();
    if (users === this.#sealed) return;
    this.#sealed = users;
    const keys = (users ?? [])
      .flatMap(({ credentials }) => credentials)
      .flatMap((each) => {
        const sealed = resealed(each, secrets);
        return sealed ? [[each.id, sealed] as const] : [];
      });
    if (keys.length === 0) return;
    proposer.commit({ kind: 'user.seal', keys }).catch(() => (this.#sealed = undefined));
  }

  #madeKey(): Made {
    const { secrets } = this.#options;
    if (secrets.length === 0) {
      const message =
        'a cluster without a secret cannot keep a key pair: set cluster.secretFile on every peer, or use an access file';
      throw new RingloadError('conflict', message);
    }
    const pair = newKeyPair(randomBytes);
    const sealed = secrets.toReversed().map((secret) => seal(pair, secret, randomBytes));
    return { stored: { id: pair.id, sealed }, shown: { secretAccessKey: pair.secret } };
  }

  async #userOf(name: string): Promise<UserRecord | undefined> {
    this.#refuseFiled(name);
    await untilCaughtUp(this.#options);
    return this.#options.state().users?.find((user) => user.name === name);
  }

  #refuseFiled(name: string): void {
    if (!this.#options.file.list?.principals.some((each) => each.name === name)) return;
    throw new RingloadError(
      'conflict',
      `${name} is in the access file of this peer: change it there, with --file`,
    );
  }

  /** So a new token works at once at every member that responds, and a revoked one at none. */
  async #commit(command: Command, attempt = NO_CLIENT): Promise<void> {
    const { proposer, calls, state } = this.#options;
    await attempt.commit(proposer, command);
    await Promise.all([
      catchUp(this.#options),
      calls.catchUp.askAll(presentIds(state().members), null),
    ]);
  }
}

interface Made {
  readonly stored: Pick<CredentialRecord, 'id' | 'hash' | 'sealed'>;
  readonly shown: Pick<NewCredential, 'token' | 'secretAccessKey'>;
}

function madeToken(): Made {
  const token = newToken(randomBytes);
  const hash = hashOf(token);
  return { stored: { id: signerIdOf(hash).slice(0, 12), hash }, shown: { token } };
}

/** Undefined: its seals are right, or this peer can open none. */
function resealed(key: CredentialRecord, secrets: readonly string[]): string[] | undefined {
  const [{ id, sealed = [] }, [current, previous]] = [key, secrets];
  const secret = secretKeyOf(key, secrets);
  if (secret === undefined || current === undefined) return undefined;
  const at = sealed.findIndex((each) => unseal(id, each, current));
  if (at < 0) return [...sealed, seal({ id, secret }, current, randomBytes)];
  return at > 0 && previous === undefined ? sealed.slice(at) : undefined;
}

function viewOf({ name, rights, limits, credentials }: UserRecord): UserView {
  const shown = credentials.map(({ hash, sealed: _, ...rest }) => ({
    ...rest,
    kind: hash === undefined ? ('key' as const) : ('token' as const),
  }));
  return { name, ...rights, limits, credentials: shown };
}
