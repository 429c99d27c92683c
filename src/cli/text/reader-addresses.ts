/** Where clients read what is cached. The end of a load and the console both show it. */
import type { ClusterView, MemberView } from '../../contract/values.ts';
import { HUB, HUB_INDEX_FILE, placeOf } from '../../stores/hub/kind.ts';
import { kindOf } from '../../stores/table.ts';

type Reached = Pick<MemberView, 'restEndpoint' | 'address'>;

/** Members that take requests at the moment; the one that responded is first. */
export function servingMembers({ members }: Pick<ClusterView, 'members'>): MemberView[] {
  return members
    .filter(({ state, reachable }) => state === 'up' && reachable !== false)
    .sort((a, b) => Number(b.self) - Number(a.self));
}

export function restEndpointOf({ restEndpoint, address }: Reached): string {
  return restEndpoint ?? `http://${address}`;
}

/** The mount of all repositories. */
export const WHOLE_HUB = `${HUB.schemes[0] ?? ''}://`;

/** The value of `HF_ENDPOINT`. */
export function hubEndpointOf(member: Reached): string {
  return `${restEndpointOf(member)}/hf`;
}

/** Whether the clients of Hugging Face read the path, at {@link hubEndpointOf}. */
export function isOfHub(path: string): boolean {
  return kindOf(path) === HUB;
}

/** As the hub's clients ask for the path. Undefined: it is in no repository of the hub. */
export function hubNameOf(path: string): string | undefined {
  return placeOf(path)?.name;
}

/** The name of the file whose version is the commit. Undefined: the path is no repository of the hub. */
export function hubIndexOf(path: string): string | undefined {
  return placeOf(path)?.root === path ? HUB_INDEX_FILE : undefined;
}

/** For a directory to which a peer gives no name at {@link hubEndpointOf}. */
export function whyNoRepository(path: string): string {
  return `${path} is no directory org/name below the peers' --hf-repositories`;
}
