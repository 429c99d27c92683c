/** The pages of a run's listings. A page reaches the run when the caches and the job's limit have room for it. */
import { fromWireError, toRingloadError } from '../../../../base/errors.ts';
import type { ListPage, UfsObject } from '../../../../stores/under-store.ts';
import { directoriesOf, rootFinderOf } from '../../listing/roots.ts';
import type { NameSet } from '../../listing/name-set.ts';
import { RoomCheck } from '../../room/room-check.ts';
import { lackingPage } from '../catch-up/lacking-page.ts';
import { listAgain, listNames, untilMarker } from '../../snapshots/settled-listing.ts';
import { contentOptionsOf } from '../tasks/task-batch.ts';
import { partOf } from '../tasks/unit.ts';
import { listFailed, type Claim, type EffectContext, type EffectOf } from './effect-context.ts';
import { fitPart } from './fit.ts';
import { ComparedPages } from '../unchanged/compared-pages.ts';
import { LearnedRanges } from '../unchanged/learned-ranges.ts';
import { skippedOf } from '../unchanged/skipped-files.ts';
import { WholePass } from '../../snapshots/whole-pass.ts';
import { NewFiles } from '../../snapshots/new-files.ts';

export class PassPages {
  isListing = false;
  /** The store lacks the marker of `when`, so the pass has not begun. */
  awaitsMarker = false;
  readonly #context: EffectContext;
  /** Of the current listing. */
  #roomCheck: RoomCheck | undefined;
  #compared: ComparedPages | undefined;
  #learned: LearnedRanges | undefined;
  /** Undefined in a pass that goes on from a checkpoint. With `ignoreNew`, a new name then causes another pass. */
  #whole: WholePass | undefined;
  /** With `ignoreNew`: what the store had before this driver's first pass. */
  #firstNames: NameSet | undefined;

  constructor(context: EffectContext) {
    this.#context = context;
  }

  async next({ after, limit }: EffectOf<'list'>): Promise<void> {
    const { options, run, lister, placement, dispatch } = this.#context;
    try {
      this.isListing = true;
      if (after === undefined) await this.#begin();
      if (options.start.spec.fit !== undefined && !run.fit) await fitPart(this.#context);
      const compared = this.#comparedOf(after);
      const page = await (compared ?? lister).next(after, limit);
      const cut = await compared?.cut(page, after);
      const error = await this.#checkOf(after)?.take(page.objects, placement(), cut?.placed);
      this.isListing = false;
      if (error) throw fromWireError(error);
      const claim = options.claim();
      if (claim) await this.#claim(claim, page.objects);
      this.#whole?.add(page.objects.filter(options.start.accepts));
      const skipped = (await cut?.holdEqual())?.flatMap((files) => skippedOf(files, run.pass));
      dispatch({ kind: 'page', page, skipped });
      if (!compared) await this.#learn(page, after);
    } catch (thrown) {
      listFailed(this.#context, thrown);
    }
  }

  /** A listing of one page is cheap anyway. */
  async #learn(page: ListPage, after: string | undefined): Promise<void> {
    const { options, lister, placement } = this.#context;
    const { ranges, start, owners } = options;
    if (after === undefined && !page.done) {
      const rootOf = rootFinderOf(await lister.roots());
      const rules = { shape: start.spec, placement: placement(), rootOf };
      const { expectRanges } = owners;
      this.#learned = new LearnedRanges({ ranges, rules, accepts: start.accepts, expectRanges });
    }
    this.#learned?.take(page);
    if (page.done) this.#learned = undefined;
  }

  async #begin(): Promise<void> {
    const { options, lister, numbers } = this.#context;
    const number = numbers.current?.own ?? 0;
    const { snapshot, ignoreNew } = options.start.spec;
    this.#whole = snapshot ? new WholePass(number, ignoreNew === true) : undefined;
    if (ignoreNew) return this.#beginWithoutNew();
    const checked = options.checked?.();
    lister.beginWithResponse(options.earlyPage?.());
    await untilMarker(this.#listing(), () => (this.awaitsMarker = true));
    if (checked && !this.awaitsMarker) lister.beginWith(checked);
    this.awaitsMarker = false;
  }

  /** What was listed earlier may lack files that count for this pass. */
  async #beginWithoutNew(): Promise<void> {
    const { options, lister, attempts, signals } = this.#context;
    const { clock, stores, isPublished, start } = options;
    const { path } = start.spec;
    options.earlyPage?.()?.cancel();
    const names = (this.#firstNames ??= await listNames(this.#listing()));
    const isKnown = async (name: string) => names.has(name) || isPublished(name);
    lister.newFiles = await signals.runAbortable((signal) => {
      const ask = async () => stores.storeOf(path).timeMs?.(path, signal);
      const storeTimeMs = async () => (await attempts.insist(ask, signal)) ?? clock.wallMs();
      return NewFiles.begin({ clock, storeTimeMs, isKnown, accepts: start.accepts }, signal);
    });
  }

  /** The files were checked and claimed when the pass listed them. */
  async lacking({ after, limit, last }: EffectOf<'list-lacking'>): Promise<void> {
    const { options, run, lister, dispatch } = this.#context;
    const { spec, accepts } = options.start;
    const asked = { ...run.passRef, options: contentOptionsOf(spec, run.pass) };
    try {
      this.isListing = true;
      const listed = await lister.next(after, limit);
      this.isListing = false;
      const found = await lackingPage(listed, {
        spec,
        accepts,
        last,
        holdEqual: async (page) =>
          (await this.#comparedOf(after, true)?.cut(page, after))?.holdEqual() ?? [],
        part: run.fit?.part,
        placement: () => run.placement,
        ask: (to, files) => options.owners.lacking(to, { ...asked, files }).catch(() => undefined),
      });
      dispatch({ kind: 'page', ...found });
    } catch (thrown) {
      listFailed(this.#context, thrown);
    }
  }

  #comparedOf(after: string | undefined, isCatchUp = false): ComparedPages | undefined {
    const { options, run, lister, numbers } = this.#context;
    const [{ compare, start, ranges }, loadNumber] = [options, numbers.current?.own];
    if (!compare || loadNumber === undefined || (options.isFirstLoad && !isCatchUp))
      return undefined;
    if (after === undefined || this.#compared?.isCatchUp !== isCatchUp) this.#compared = undefined;
    const own = {
      lister,
      compare,
      ranges,
      pass: { ...run.passRef, loadNumber },
      part: run.fit?.part,
    };
    const placement = () => run.placement;
    return (this.#compared ??= new ComparedPages({ ...start, ...own, isCatchUp, placement }));
  }

  #checkOf(after: string | undefined): RoomCheck | undefined {
    const { rooms, start, stores } = this.#context.options;
    if (after !== undefined && this.#roomCheck) return this.#roomCheck;
    const paths = async () => directoriesOf(await this.#context.lister.roots(), stores);
    return (this.#roomCheck = new RoomCheck(start.spec, rooms, paths));
  }

  /** @throws limit_exceeded */
  async #claim(claim: Claim, objects: readonly UfsObject[]): Promise<void> {
    const { start, commit } = this.#context.options;
    const sizeOf = (object: UfsObject): number =>
      partOf(object, start.spec.segmentSizeBytes, this.#context.run.fit?.part)?.bytes ??
      object.sizeBytes;
    const sizes = objects.map((object) => (start.accepts(object) ? sizeOf(object) : 0));
    const listedBytes = sizes.reduce((sum, bytes) => sum + bytes, this.#context.run.listedBytes);
    await commit(claim(listedBytes, this.#context.run.counters.ufsBytes)).catch(
      (thrown: unknown) => {
        if (toRingloadError(thrown).code === 'limit_exceeded') throw thrown;
        this.#context.giveUp(thrown);
      },
    );
  }

  async again({ whole }: EffectOf<'list-again'>): Promise<void> {
    try {
      this.#context.dispatch({
        kind: 'listed-again',
        settled: await listAgain(this.#listing(), whole, this.#whole),
      });
    } catch (thrown) {
      listFailed(this.#context, thrown);
    }
  }

  #listing(): Parameters<typeof untilMarker>[0] {
    const { options, lister, attempts, signals, placement } = this.#context;
    return { ...options, ...options.start, lister, attempts, signals, placement: placement() };
  }
}
