/** The stories of reloads and of undone changes hold, and find each of these defects with every seed. */
import test from 'ava';
import { SharedRecords } from '../../../src/cache/index/shared-records.ts';
import { StoreStates } from '../../../src/cache/evidence/store-states.ts';
import { Differences } from '../../../src/read/engine/checks/differences.ts';
import { StoreEvidence } from '../../../src/read/engine/checks/store-evidence.ts';
import { ServedLevels } from '../../../src/read/engine/listing/served-levels.ts';
import type { NameLevel } from '../../../src/read/engine/door.ts';
import { RangeReader } from '../../../src/read/engine/range-reader.ts';
import { Currency } from '../../../src/versions/leases/currency.ts';
import { MarkTable } from '../../../src/versions/loads/mark-table.ts';
import { NO_LATER_WRITES } from '../../../src/read/snapshots/later-writes.ts';
import { Attempts } from '../../../src/write/once/attempt.ts';
import { Pauses } from '../../../src/write/once/pauses.ts';
import { DRAWN_RELOADS, STORIES, type Story } from '../../support/history/stories.ts';
import { sampled, sampleOf } from '../../support/depth.ts';
import { seeds } from '../../support/seed.ts';
import { replaced } from '../cluster/planted-bugs.ts';
import { runStory } from './run-history.ts';
import { ChangesInForce } from '../../../src/versions/changes-in-force.ts';
import { GuestMarks } from '../../../src/versions/loads/guest-marks.ts';
import { KeptNames } from '../../../src/guests/kept-names.ts';
import { RunNews } from '../../../src/versions/loads/run-news.ts';
import { UnfinishedRuns } from '../../../src/versions/loads/unfinished-runs.ts';

const SEEDS = seeds(sampleOf(3));

interface Defect {
  readonly name: string;
  readonly stories: readonly Story[];
  readonly breaks: string;
  readonly plant: () => () => void;
}

/** The serving threads of a cut-off peer pass each read to the main thread, where the next two defects are. */
const plantIdleThreads = replaced(SharedRecords.prototype, 'takeLease', (original) => {
  return function (this: SharedRecords, kind, leftMs) {
    original.call(this, kind, kind === 'cutOff' ? () => 0 : leftMs);
  };
});

function plantNoService(): () => void {
  const undos = [
    plantIdleThreads(),
    replaced(Currency.prototype, 'catchUp', (original) => {
      return function (this: Currency, isCovered) {
        return this.isCutOff
          ? Promise.reject(new Error('cut off'))
          : original.call(this, isCovered);
      };
    })(),
  ];
  return () => undos.forEach((undo) => undo());
}

/** A read at a cut-off peer takes every file below a snapshot for written, and so asks the store. */
function plantLiveBytes(): () => void {
  let isCutOff = false;
  const undos = [
    plantIdleThreads(),
    replaced(Currency.prototype, 'catchUp', (original) => {
      return function (this: Currency, isCovered) {
        ({ isCutOff } = this);
        return original.call(this, isCovered);
      };
    })(),
    replaced(NO_LATER_WRITES, 'has', () => () => isCutOff)(),
  ];
  return () => undos.forEach((undo) => undo());
}

/** Each of the two alone would keep an old page out of the log. */
function plantOldPages(): () => void {
  const undos = [
    replaced(Differences.prototype, 'horizonAt', () => () => Infinity)(),
    replaced(StoreEvidence.prototype, 'ofPage', () => (shown) => Promise.resolve([...shown]))(),
  ];
  return () => undos.forEach((undo) => undo());
}

const TABLE: Story = 'a table is pruned, rebuilt, compacted and appended to';

function plantListing(
  alter: (objects: NameLevel['objects']) => NameLevel['objects'],
): Defect['plant'] {
  return replaced(ServedLevels.prototype, 'of', (original) => {
    return async function (this: ServedLevels, page, request) {
      const level = await original.call(this, page, request);
      return { ...level, objects: alter(level.objects) };
    };
  });
}

const DEFECTS: readonly Defect[] = [
  {
    name: 'the word of a store holds for ever',
    stories: ['the store changes in an outage, and nobody lists'],
    breaks: 'recent state',
    plant: replaced(StoreStates.prototype, 'confirmedMs', () => () => Infinity),
  },
  {
    name: 'a page that is older than a record undoes a load',
    stories: ['a load overtakes the page of a listing, and one that a read has caused'],
    breaks: 'loaded stays readable',
    plant: plantOldPages,
  },
  {
    name: 'a missed load puts no record in doubt',
    stories: [
      'a member returns while another is away',
      'a member misses deletes, and the job expires',
    ],
    breaks: 'a load stays true',
    plant: replaced(MarkTable.prototype, 'over', () => () => []),
  },
  {
    name: 'a listing lacks its first file',
    stories: [TABLE],
    breaks: 'listed as read',
    plant: plantListing((objects) => objects.slice(1)),
  },
  {
    name: 'a listing has only loaded files',
    stories: [TABLE],
    breaks: 'listed as read',
    plant: plantListing((objects) => objects.filter(({ loadedBy }) => loadedBy)),
  },
  {
    name: 'a listing is no check',
    stories: [TABLE],
    breaks: 'a little late',
    plant: replaced(ServedLevels.prototype, 'of', () => (page) => Promise.resolve(page)),
  },
  {
    name: 'a member keeps the version that the store has taken back',
    stories: ['a version returns, and a member has only seen the one in between'],
    breaks: 'a load stays true',
    plant: replaced(MarkTable.prototype, 'over', () => () => []),
  },
  {
    name: 'a repaired catalogue is trusted',
    stories: ['damaged catalogues bring back old records'],
    breaks: 'a load stays true',
    plant: replaced(MarkTable.prototype, 'with', (original) => {
      return function (this: MarkTable) {
        return original.call(this, []);
      };
    }),
  },
  {
    name: 'a stopped load leaves no mark',
    stories: ['a member misses a stopped load with fewer copies, and an owner dies'],
    breaks: 'no way back',
    plant: replaced(UnfinishedRuns.prototype, 'prepare', () => () => undefined),
  },
  {
    name: 'the versions of a stopped load stay with their owners',
    stories: ['a stand-in still has its records when the next load is stopped'],
    breaks: 'no way back',
    plant: replaced(RunNews.prototype, 'note', () => () => Promise.resolve()),
  },
  {
    name: 'a peer serves without showing that it is current',
    stories: ['a member sleeps through a load, and is cut off from the next'],
    breaks: 'a load stays true',
    plant: replaced(Currency.prototype, 'catchUp', () => () => undefined),
  },
  {
    name: 'a cut-off peer serves nothing',
    stories: ['the last member restarts without the store'],
    breaks: 'loaded stays readable',
    plant: plantNoService,
  },
  {
    name: 'a guest does not check its records after a load',
    stories: ['a guest is cut off from a load, and sleeps through the next'],
    breaks: 'a load stays true',
    plant: replaced(GuestMarks.prototype, 'update', (original) => {
      return function (this: GuestMarks, fields) {
        original.call(this, { ...fields, marks: [] });
      };
    }),
  },
  {
    name: 'a cut-off guest has no records of its own',
    stories: ['a guest outlives a member, the ring and the store'],
    breaks: 'a guest keeps its copy',
    plant: replaced(KeptNames.prototype, 'keep', () => () => Promise.resolve()),
  },
  {
    name: 'a guest gives up what the ring has lost',
    stories: ['a guest outlives a member, the ring and the store'],
    breaks: 'a guest keeps its copy',
    plant: replaced(ChangesInForce.prototype, 'numberOf', (original) => {
      return function (this: ChangesInForce, path) {
        return original.call(this, path);
      };
    }),
  },
  {
    name: "a listing has the store's sizes",
    stories: ['immutable files are overwritten, and listed'],
    breaks: 'listed as read',
    plant: replaced(ServedLevels.prototype, 'of', () => (page) => Promise.resolve(page)),
  },
  {
    name: 'a range over lost bytes gets the new version',
    stories: ['overwritten files are evicted in part'],
    breaks: 'ranges of one version',
    plant: replaced(RangeReader.prototype, 'open', (original) => {
      return function (this: RangeReader, wanted) {
        return original.call(this, { ...wanted, isBareRange: false });
      };
    }),
  },
  {
    name: "a cut-off peer serves the store's version below a snapshot",
    stories: ['the quorum is lost after a rollback'],
    breaks: 'a rollback stays',
    plant: plantLiveBytes,
  },
  {
    name: 'a woken peer makes the changes that have waited',
    stories: ['writes are given up at a paused peer', 'a load is given up at a paused peer'],
    breaks: 'given up is over',
    plant: replaced(Pauses.prototype, 'requireNoneSince', () => () => Promise.resolve()),
  },
  {
    name: 'the key of a request is ignored',
    stories: ['a load and a rollback are repeated at another peer'],
    breaks: 'a change happens once',
    plant: replaced(Attempts.prototype, 'begin', (original) => {
      return function (this: Attempts) {
        return original.call(this);
      };
    }),
  },
];

/** Only the campaign plays these. */
const VARIANTS: readonly Story[] = [
  'a version returns, and a member has only seen the one in between',
  'a catalogue loses records while their other owner is away',
  'a member misses deletes, and returns when the files are back',
  'a member misses a load that is stopped',
  'a member that was down returns during a load that is stopped',
  'a member misses a load that the next leader stops',
  'a load with fewer copies is stopped',
];
/** A check may undo a defect before anybody reads. So these are also played without checks, and find it then. */
const HEALED_BY_CHECKS: readonly Story[] = [
  'a member misses deletes, and the job expires',
  'a member returns while another is away',
  'a guest is cut off from a load, and sleeps through the next',
  'a version returns, and a member has only seen the one in between',
  'damaged catalogues bring back old records',
  'a member misses a stopped load with fewer copies, and an owner dies',
  'a stand-in still has its records when the next load is stopped',
];
const MAIN_STORIES = STORIES.filter((name) => name !== DRAWN_RELOADS && !VARIANTS.includes(name));

for (const story of sampled(MAIN_STORIES, VARIANTS)) {
  test.serial(`stories: all promises hold when ${story}`, async (t) => {
    t.timeout(600_000);
    for (const seed of SEEDS)
      t.deepEqual((await runStory(seed, story)).failures, [], `seed ${seed}`);
  });
}

for (const story of sampled(HEALED_BY_CHECKS.slice(0, 1), HEALED_BY_CHECKS.slice(1))) {
  test.serial(`stories: all promises hold for immutable files when ${story}`, async (t) => {
    t.timeout(600_000);
    for (const seed of SEEDS) {
      const { failures } = await runStory(seed, story, { isImmutable: true });
      t.deepEqual(failures, [], `seed ${seed}`);
    }
  });
}

for (const { name, stories, breaks, plant } of sampled(DEFECTS.slice(0, 3), DEFECTS.slice(3))) {
  test.serial(`stories: the checker finds that ${name}`, async (t) => {
    t.timeout(600_000);
    t.teardown(plant());
    for (const story of stories) {
      const isImmutable = HEALED_BY_CHECKS.includes(story);
      for (const seed of SEEDS) {
        const [failure = 'nothing'] = (await runStory(seed, story, { isImmutable })).failures;
        t.regex(failure, new RegExp(`^${breaks}:`), `${story}, seed ${seed}`);
      }
    }
  });
}
