/** One snapshot directory on simulated peers, for stories that say by themselves what they expect. */
import type { ExecutionContext } from 'ava';
import { ABSENT, BUCKET, type Content } from './manual/steps.ts';
import { bytesOf, contentOfEtag, etagOf } from './shared-bucket.ts';
import { ADMIN, Stage } from './stage.ts';

export const ROOT = `${BUCKET}/d`;
/** Writes go through another peer than loads. */
const WRITER = { ...ADMIN, at: 1 };
const STORY_MAX_MS = 600_000;

export class SnapshotScene extends Stage {
  /** Changes the bucket directly. */
  store(contents: Readonly<Record<string, Content>>): void {
    for (const [name, content] of Object.entries(contents)) {
      const path = `${ROOT}/${name}`;
      if (content === ABSENT) this.bucket.delete(path);
      else this.bucket.put(path, bytesOf(content), Math.round(this.nowMs()), etagOf(content));
    }
  }

  /** Changes the bucket through a peer. The store is live meanwhile, and read-only afterwards. */
  async write(contents: Readonly<Record<string, Content>>): Promise<void> {
    await this.switchTo('live');
    try {
      for (const [name, content] of Object.entries(contents)) {
        const path = `${ROOT}/${name}`;
        if (content === ABSENT) await this.ask(WRITER, 'DELETE /v1/writes', { path });
        else await this.ask(WRITER, 'PUT /v1/writes', { path }, bytesOf(content));
      }
    } finally {
      await this.switchTo('refused');
    }
  }

  async switchTo(writes: 'live' | 'refused'): Promise<void> {
    await this.ask(ADMIN, 'PATCH /v1/mounts', { force: 'true' }, { path: BUCKET, writes });
  }

  /** Submits a load with `snapshot`. The result waits for its end. */
  async begin(options: object = {}) {
    const body = { path: ROOT, snapshot: true, ...options };
    const { jobId: id } = await this.ask(ADMIN, 'POST /v1/jobs', {}, body);
    return () => this.ask(ADMIN, 'GET /v1/jobs/:id', { id, wait: '60s' });
  }

  async publish(options: object = {}) {
    return (await this.begin(options))();
  }

  /** The contents that a listing has, by name. */
  async listed(path = ROOT): Promise<Record<string, Content>> {
    const { files } = await this.ask(ADMIN, 'GET /v1/files/children', { path, recursive: 'true' });
    return Object.fromEntries(
      files.map((it) => [it.path.slice(path.length + 1), contentOfEtag(it.version)]),
    );
  }

  /** The content, or the error. */
  async got(name: string): Promise<Content | string> {
    const got = await this.read(0, `${ROOT}/${name}`);
    return typeof got === 'string' ? got : got.value;
  }
}

/** The body of a test that plays the story on virtual time. */
export function inScene(
  story: (t: ExecutionContext, scene: SnapshotScene) => Promise<void>,
  hostCount = 2,
) {
  return async (t: ExecutionContext): Promise<void> => {
    const scene = new SnapshotScene({ seed: 1, hostCount, isVersioned: false, steps: [] });
    t.teardown(() => {
      for (const peer of scene.peers) peer.crash(false);
    });
    scene.bucket.onPeerWrite = (path, content) =>
      scene.store({ [path.slice(ROOT.length + 1)]: content });
    await scene.formed();
    let isOver = false;
    const played = scene
      .ask(ADMIN, 'POST /v1/mounts', {}, { path: BUCKET })
      .then(() => scene.sleep(1000))
      .then(() => story(t, scene));
    void played.catch(() => undefined).then(() => (isOver = true));
    if (await scene.until(() => isOver, STORY_MAX_MS, 'the story')) await played;
    else t.fail('the story does not end');
  };
}
