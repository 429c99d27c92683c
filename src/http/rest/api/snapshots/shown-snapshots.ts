/** The route with which a client that makes many requests stays on one snapshot. */
import { choiceOf, chosenPath } from '../../../../base/model/snapshots/chosen-snapshots.ts';
import { isAmongOwnPaths } from '../../../../base/model/snapshots/snapshot-path.ts';
import { shownSnapshots } from '../../../../contract/schemas/snapshots.ts';
import { partsOf } from '../../../../read/rights/principal.ts';
import { json, route, type Route } from '../../route.ts';
import { path } from './snapshot-fields.ts';

export const SHOWN_ROUTES = [
  route('GET /v1/snapshots/shown', {
    right: { role: 'read', paths: 'partly' },
    summary:
      'List the snapshots that reads at and below a path get now, but for those that the caller has chosen already. Works without a quorum',
    input: { path },
    output: { 200: json(shownSnapshots, 'none for a live store, and for a versioned path') },
    run: async ({ path }, { services, caller }) => {
      const all = isAmongOwnPaths(path) ? [] : await services.snapshots.shown(path);
      const open = all.filter(
        ({ root }) =>
          partsOf(caller, root).length > 0 && chosenPath(caller.snapshots, root) === root,
      );
      return { snapshots: open.map((each) => ({ ...each, choice: choiceOf(each) })) };
    },
  }),
] satisfies readonly Route[];
