/** The route that tells what the hub's clients call a directory. */
import { repository } from '../../../contract/schemas/files.ts';
import { json, route, type Route } from '../route.ts';
import { path } from './snapshots/snapshot-fields.ts';

export const REPOSITORY_ROUTES = [
  route('GET /v1/repository', {
    right: { role: 'read', paths: 'partly' },
    summary: "Tell the name under which this peer serves a directory to the hub's clients",
    input: { path },
    output: { 200: json(repository, 'its name, if it has one') },
    run: async ({ path }, { services }) => {
      const name = await services.repositoryAt(path);
      return name === undefined ? {} : { name };
    },
  }),
] satisfies readonly Route[];
