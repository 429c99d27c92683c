/** Routes that tell whether readers wait for data, and why. */
import * as schemas from '../../../contract/schemas/readers.ts';
import { json, route, type Route } from '../route.ts';
import { fuseReport, waitQuestion } from '../../../contract/requests.ts';

export const READER_ROUTES = [
  route('GET /v1/readers', {
    right: { role: 'read', paths: 'own' },
    summary:
      'Show whether FUSE mounts and the clients of each peer have waited for data in the last 5 seconds, and why. Works without a quorum',
    output: { 200: json(schemas.readers, 'figures and causes') },
    run: (_, { services, caller }) => services.readers.view(caller),
  }),

  route('POST /v1/readers/report', {
    right: { role: 'read', paths: 'partly' },
    summary: 'Report the figures of a FUSE mount. Its daemon does that while programs read',
    body: fuseReport,
    output: { 200: json(schemas.reported, 'noted') },
    run: ({ body }, { services, caller }) => {
      services.readers.report(caller, body);
      return {};
    },
  }),

  route('POST /v1/readers/explain', {
    right: { role: 'read', paths: 'own' },
    summary: 'Say why one FUSE mount waits, or the clients of this peer',
    body: waitQuestion,
    output: { 200: json(schemas.reader, 'figures and cause') },
    run: ({ body }, { services, caller }) =>
      services.readers.explain(caller, body.fuse, body.runMs),
  }),
] satisfies readonly Route[];
