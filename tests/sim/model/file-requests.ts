/** What people read and write through peers. */
import type { Following } from './following.ts';
import type { Happenings } from './happenings.ts';
import { isForbidden, isOutside } from './manual/effects.ts';
import type { Model } from './manual/model.ts';
import { Originals, type Write } from './manual/originals.ts';
import { beginListing, beginRead, causesOfRead, checkVersioned } from './manual/readers.ts';
import { judged, type FileKind } from './manual/refusals.ts';
import { ABSENT, filesIn, isWithin, overlaps, type Content, type StepOf } from './manual/steps.ts';
import { bytesOf, contentOfEtag, etagOf } from './shared-bucket.ts';
import type { Caller, Refusal, Stage } from './stage.ts';

export class FileRequests {
  readonly #stage: Stage;
  readonly #model: Model;
  readonly #following: Following;
  readonly #originals: Originals;
  #renameCount = 0;
  /** Of the request under way. */
  #isForbidden = false;

  constructor(stage: Stage, model: Model, happenings: Happenings) {
    this.#stage = stage;
    this.#model = model;
    this.#following = happenings.following;
    this.#originals = new Originals(model);
    stage.bucket.onPeerWrite = (path, content) => {
      this.#originals.check(path, content);
      happenings.put(path, content);
      model.write(path, true);
    };
  }

  /** Resolves with false if there is nothing to ask for. */
  async send(request: StepOf<FileKind>): Promise<unknown> {
    const { path } = request;
    this.#isForbidden = isForbidden(request);
    const next = { ...request, at: request.at + 1 };
    switch (request.kind) {
      case 'read':
        return (
          !isOutside(request) &&
          (request.isUnlisted
            ? this.#readEverywhere(request.at, path)
            : this.readAll(request, path))
        );
      case 'put':
        return this.#write(request, () => this.#put(request));
      case 'delete':
        return this.#delete(request, path, request.ifMatch);
      case 'download':
        return (
          !isOutside(request) &&
          (await this.#read(request.at, path)) !== ABSENT &&
          this.#delete(next, path, false)
        );
      case 'copy':
        return this.#copy(request);
      case 'move':
        return (
          request.source !== path &&
          this.#copy(request).then(() => this.#delete(next, request.source, false))
        );
      case 'rename':
        return !overlaps(request.source, path) && this.#rename(request);
    }
  }

  /** Lists the directory, and reads each name in it and in its oldest snapshot, at one peer after the other. */
  async readAll(caller: Caller, root: string): Promise<void> {
    const [stage, model] = [this.#stage, this.#model];
    // The listing would mend what a read of these gets wrong.
    for (const { path } of model.filesIn(root).filter((it) => it.outdatedMs > -Infinity))
      await this.#read(caller.at, path);
    const check = beginListing(model, root);
    const judge = await this.#following.beginListing(caller.at, root);
    await stage.ask(caller, 'GET /v1/files/children', { path: root, recursive: 'true' }).then(
      ({ files, isCutOff }) => {
        const listed = files.map((it) => ({ ...it, value: contentOfEtag(it.version) }));
        check({ isCutOff, value: new Map(listed.map((it) => [it.path, it.value])) });
        judge(new Map(listed.map((it) => [it.path, it])), isCutOff);
      },
      (thrown: unknown) => {
        const { code, message } = thrown as Refusal;
        check(code === 'ufs_not_found' ? { value: new Map() } : message);
      },
    );
    for (const [at, path] of filesIn(root).entries()) {
      await this.#read(caller.at + at, path);
      await this.#readVersioned(caller.at + at, path);
    }
  }

  /** Every other read leaves out the records that the serving threads share. */
  async #readEverywhere(first: number, root: string): Promise<void> {
    for (const [index, path] of filesIn(root).entries())
      for (const at of this.#stage.hosts.keys())
        await this.#read(first + at, path, (first + at + index) % 2 === 0);
  }

  /** In the oldest snapshot, under an id that has outlasted its snapshot, and under a removed one. */
  async #readVersioned(at: number, path: string): Promise<void> {
    const [stage, model] = [this.#stage, this.#model];
    const all = model.snapshotsOf(path);
    const [oldest] = all;
    if (!oldest) return;
    const { root } = oldest;
    const readIn = (id: string) =>
      stage.read(at, `${root}/.snapshot/${id}${path.slice(root.length)}`);
    checkVersioned(model, oldest, path, stage.nowMs(), await readIn(oldest.id));
    const [repeat, id] =
      all
        .flatMap((it) => [...it.ids].map((id) => [it, id] as const))
        .find(([, id]) => !model.snapshots.has(id)) ?? [];
    // Any snapshot with these files may serve the id.
    if (repeat && id && all.every(({ files }) => !files.get(path)!.risk))
      checkVersioned(model, repeat, path, stage.nowMs(), await readIn(id));
    const removed = model.removedIds.get(root);
    if (removed === undefined || model.hosts.awayCount(stage.nowMs()) > 0) return;
    const isGone = typeof (await readIn(removed)) === 'string';
    model.require(isGone, '1 a removed id stays removed', path, removed);
  }

  async #read(at: number, path: string, isInMainThread = false): Promise<Content> {
    const check = beginRead(this.#model, path);
    const [got, isAsked] = await this.#following.read(at, path, isInMainThread);
    this.#stage.world.say(`read ${path}: ${JSON.stringify(got)}`);
    check(got, isAsked);
    if (typeof got === 'string') return ABSENT;
    return got.value;
  }

  async #write(write: Write, ask: () => Promise<unknown>): Promise<void> {
    const model = this.#model;
    const changed = filesIn(write.path, ...(write.kind === 'rename' ? [write.source] : []));
    const wanted =
      write.kind === 'put' ? write.content : write.kind === 'delete' ? ABSENT : undefined;
    this.#originals.write = write;
    try {
      const causes = (ms: number) => ({
        ...this.#originals.causesOf(write, ms),
        forbidden: this.#isForbidden,
      });
      await judged(model, write, causes, ask);
    } catch (thrown) {
      if (!['forbidden', 'method_not_allowed'].includes((thrown as Refusal).code))
        for (const path of changed) model.write(path, false);
      throw thrown;
    } finally {
      this.#originals.write = undefined;
    }
    if (wanted !== undefined)
      model.require(
        model.bucket.has(write.path) === wanted,
        '3 a write is in the bucket',
        write.path,
        `v${wanted}`,
      );
    if (write.kind === 'rename')
      model.require(
        filesIn(write.source).every((it) => model.bucket.has(it) === ABSENT),
        '3 a rename leaves no file',
        write.source,
        '',
      );
    // Also if the bucket has had no such object.
    for (const path of changed)
      model.write(path, write.kind !== 'rename' && isWithin(write.path, path));
  }

  async #put(request: StepOf<'put'>): Promise<unknown> {
    const [stage, { path }, bytes] = [this.#stage, request, bytesOf(request.content)];
    if (!request.inParts) return stage.ask(request, 'PUT /v1/writes', { path }, bytes);
    const { upload = '' } = await stage.ask(request, 'POST /v1/writes/begin', { path });
    const { etag } = await stage.ask(request, 'PUT /v1/writes', { path, upload, part: '1' }, bytes);
    return stage.ask(request, 'POST /v1/writes/complete', { path, upload }, { etags: [etag] });
  }

  #delete(caller: Caller, path: string, isConditional: boolean): Promise<void> {
    const content = this.#model.bucket.has(path);
    const ifMatch = isConditional && content !== ABSENT;
    const headers = ifMatch ? { 'if-match': `"${etagOf(content)}"` } : {};
    return this.#write({ kind: 'delete', path }, () =>
      this.#stage.ask(caller, 'DELETE /v1/writes', { path }, undefined, headers),
    );
  }

  #copy({ path, source, ...caller }: StepOf<'copy' | 'move'>): Promise<void> {
    return this.#write({ kind: 'copy', path, source }, () =>
      source === path
        ? this.#stage.changeMetadata(caller, path)
        : this.#stage.ask(caller, 'POST /v1/writes/copy', { path, source }),
    );
  }

  /** As a FUSE mount does, it names the version of a file that it has looked up. */
  async #rename({ path, source, ...caller }: StepOf<'rename'>): Promise<void> {
    const [stage, model] = [this.#stage, this.#model];
    const isFile = filesIn(source)[0] === source;
    const causes = (ms: number) => ({
      ...causesOfRead(model, source, model.shownOf(source), ms),
      ufs_not_found: model.mayGet(source, ms).has(ABSENT),
      forbidden: this.#isForbidden,
    });
    const lookUp = () => stage.ask(caller, 'GET /v1/files', { path: source });
    const { version } = isFile
      ? await judged(model, { kind: 'lookup', path: source }, causes, lookUp)
      : { version: undefined };
    const input = { path, source, version, id: String(++this.#renameCount) };
    return this.#write({ kind: 'rename', path, source }, async () => {
      while (!(await stage.ask(caller, 'POST /v1/writes/rename', input)).isDone);
    });
  }
}
