/** The calls about directories that a peer serves to the hub's clients. */
import { object, text } from '../base/model/json-schema.ts';
import { repository } from '../contract/schemas/files.ts';
import type { PeerCaller } from './peer-caller.ts';
import { call, send } from './route-calls.ts';

const revision = object({ sha: text });

export const repositoryCalls = (caller: PeerCaller) => ({
  /** `org/name`, or `type/org/name`. Undefined: the directory is no repository. */
  nameOf: async (path: string): Promise<string | undefined> =>
    (await send(caller, call('GET /v1/repository', repository, { path }))).name,
  /** @param snapshot its id, or a tag */
  commitOf: async (name: string, snapshot: string): Promise<string> => {
    const typed = name.split('/').length > 2 ? name : `models/${name}`;
    const target = `/hf/api/${typed}/revision/${encodeURIComponent(snapshot)}`;
    return (await caller.call({ method: 'GET', target }, revision)).sha;
  },
});
