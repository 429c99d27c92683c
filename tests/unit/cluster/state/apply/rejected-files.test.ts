/** What the state remembers of rollbacks. The files of a snapshot are named by its load. */
import test from 'ava';
import {
  DECISIONS_FORMAT,
  startsOf,
  TEAMS_FORMAT,
} from '../../../../../src/cluster/state/cluster-format.ts';
import { parseState, serializeState } from '../../../../../src/cluster/state/cluster-state.ts';
import { ROOT, Snapshots } from './snapshot-world.ts';

class Rollbacks extends Snapshots {
  get rejected(): string[] | undefined {
    return this.set.rejected?.map(({ files }) => files);
  }

  use(format: number): this {
    this.value({ kind: 'cluster.useFormat', format, starts: startsOf(this.state), advice: '' });
    return this;
  }

  rollBack(): this {
    this.value({ kind: 'snapshot.rollback', root: ROOT, id: this.set.snapshots[0]!.id, atMs: 1 });
    return this;
  }
}

test('rejected files: format 12 has none, and a rollback that is in force counts from the switch on', (t) => {
  const world = new Rollbacks().found('p1').use(TEAMS_FORMAT).publish('a', 'b').rollBack();
  t.is(world.rejected, undefined);
  world.state = parseState(serializeState(world.use(DECISIONS_FORMAT).state));
  t.deepEqual(world.rejected, ['b']);

  const forward = new Rollbacks().found('p1').use(TEAMS_FORMAT).publish('a', 'b');
  t.is(forward.use(DECISIONS_FORMAT).rejected, undefined);
});

test('rejected files: an import leaves them, and only the newest are remembered', (t) => {
  const world = new Rollbacks().found('p1').use(DECISIONS_FORMAT).publish('good');
  for (let count = 0; count < 130; count++) world.publish(`bad${count}`).rollBack();
  const load = world.load('import');
  const from = { file: 'lock', version: '1', sizeBytes: 1, role: 'load' } as const;
  world.value({ ...load, spec: { ...load.spec, from } });
  world.value(world.succeed('import'));
  t.like(world.rejected, { length: 128, 0: 'bad2', 127: 'bad129' });
});
