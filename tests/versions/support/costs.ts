/** Counts what the peers of a fleet do with records. */
import type { Fleet } from '../../sim/fleet/fleet.ts';

export interface Costs {
  read: number;
  written: number;
  /** Records, files of tasks and keys of segments, in requests and responses. */
  sent: number;
}

/** Until the peers are at rest. A peer that starts meanwhile counts only with its catalogue. */
export async function costsOf(
  fleet: Fleet,
  work: () => Promise<unknown>,
  peers = fleet.peers,
): Promise<Costs> {
  const costs = { read: 0, written: 0, sent: 0 };
  const undos: (() => void)[] = [];
  const watch = (target: object, name: string, count: (args: never[], result: never) => void) => {
    const original = Reflect.get(target, name) as (...args: unknown[]) => Promise<never>;
    undos.unshift(() => Reflect.set(target, name, original));
    Reflect.set(target, name, async (...args: never[]) => {
      const result = await original.apply(target, args);
      count(args, result);
      return result;
    });
  };
  const lengthOf = (list?: unknown[]): number => list?.length ?? 0;
  for (const { catalog, services } of peers) {
    for (const name of ['scan', 'getAll'])
      watch(catalog, name, (_, found) => (costs.read += lengthOf(found)));
    for (const name of ['hold', 'putAll', 'deleteAll'])
      watch(catalog, name, ([list]) => (costs.written += lengthOf(list)));
    for (const call of Object.values(services?.cluster.calls ?? {}))
      for (const name of 'ask' in call ? ['ask', 'askTogether'] : [])
        watch(
          call,
          name,
          (...both) => (costs.sent += JSON.stringify(both).split('"version"').length - 1),
        );
  }
  await work();
  await fleet.pass(5000);
  for (const undo of undos) undo();
  return costs;
}
