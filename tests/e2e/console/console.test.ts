/** People use the console: a load by hand, a leader that dies while they watch, errors, names with markup. */
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { Page, Route } from 'playwright-core';
import { hashOf } from '../../../src/auth/access-list.ts';
import { runInside } from '../../unit/cli/support/run-inside.ts';
import { Stage } from '../fault/stage.ts';
import { inCampaignWith } from '../../support/campaign.ts';
import { requires } from '../../support/requires.ts';
import { type TempFolder, tempFolder } from '../../support/temp-folder.ts';
import { TestHub } from '../../support/test-hub.ts';
import { waitFor } from '../../support/wait-for.ts';
import { sharedByTests } from '../../support/shared.ts';
import { ConsoleBrowser, noBrowser } from './browser.ts';

const TOKEN = 'the-token-of-a-person';

let folder: TempFolder;
let stage: Stage;
let browser: ConsoleBrowser;
sharedByTests(
  async () => {
    if (noBrowser !== undefined) return;
    folder = await tempFolder('console');
    const file = join(folder.path, 'access.yaml');
    const principal = `- {name: person, role: admin, tokens: ["sha256:${hashOf(TOKEN)}"]}\n`;
    const others = Object.entries({
      ann: 'read: s3://origin, load: s3://origin/ann',
      bob: 'role: load',
    }).map(
      ([name, rights]) => `- {name: ${name}, ${rights}, tokens: ["sha256:${hashOf(name)}"]}\n`,
    );
    await writeFile(file, principal + others.join(''), { mode: 0o600 });
    await mkdir(join(folder.path, 'checkpoints'));
    stage = await Stage.open({
      token: TOKEN,
      mountsAt: () => [`file://${join(folder.path, 'checkpoints')},writes=live`],
      env: {
        RINGLOAD_ACCESS_FILE: file,
        RINGLOAD_PEER_ZONE: 'west',
        RINGLOAD_PEER_LABELS: 'gpu=h100',
      },
    });
    browser = await ConsoleBrowser.open();
  },
  async () => {
    if (noBrowser !== undefined) return;
    await browser[Symbol.asyncDispose]();
    await stage[Symbol.asyncDispose]();
    await folder[Symbol.asyncDispose]();
  },
);

/** Enters with the token, as a person does. */
async function enter(url: string, token = TOKEN): Promise<Page> {
  const page = await browser.page(url);
  await giveToken(page, token);
  await page.getByRole('heading', { level: 1 }).waitFor();
  return page;
}

async function giveToken(page: Page, token = TOKEN): Promise<void> {
  await page.getByLabel('Token').fill(token);
  await page.getByRole('button', { name: 'Enter' }).click();
}

/** By its whole name: the links of running loads have such words in their texts. */
function goTo(page: Page, name: string): Promise<void> {
  return page.getByRole('link', { name, exact: true }).click();
}

/** @param plan what the plan says before the load is started */
async function startLoad(page: Page, path: string, copies: string, plan?: RegExp): Promise<void> {
  await goTo(page, 'Loads');
  await page.getByRole('link', { name: 'New load' }).click();
  await page.getByLabel('Path').fill(path);
  await page.getByText(copies, { exact: true }).click();
  if (plan !== undefined) await page.getByText(plan).waitFor();
  await page.getByRole('button', { name: 'Start the load' }).click();
}

/** Percent, as soon as there are some. */
function progressOf(page: Page, path: string): Promise<number> {
  const bar = page.getByRole('progressbar', { name: `Progress of ${path}` });
  return waitFor(
    async () => {
      const percent = Number(await bar.getAttribute('aria-valuenow'));
      return percent > 5 && percent;
    },
    { what: `progress of ${path} on the page` },
  );
}

const declare = requires(noBrowser);
const further = inCampaignWith(noBrowser);

further('console: a late refusal of a request without a token does not ask again', async (t) => {
  const page = await browser.page(stage.cluster.peers[0]!.api.url);
  const held: Route[] = [];
  await page.getByLabel('Token').waitFor();
  await page.route('**/v1/events', (route) => held.push(route), { times: 1 });
  await page.reload();
  await giveToken(page);
  await page.getByRole('heading', { name: 'All is well' }).waitFor();
  const next = page.waitForResponse(
    (response) => response.url().endsWith('/v1/events') && response.ok(),
  );
  await held[0]!.continue();
  await next;
  t.is(await page.getByLabel('Token').count(), 0);
});

declare('console: a schedule is shown with its last success, and ended', async (t) => {
  const { api } = stage.cluster.peers[0]!;
  const { path } = stage.addFiles({ count: 1, sizeBytes: 10 });
  await api.json('POST', '/v1/schedules', { path, every: '1h' });
  const page = await enter(api.url);
  await goTo(page, 'Loads');
  const row = page.locator('.schedule-row', { hasText: path });
  await row.getByText('last success just now').waitFor();
  await page.evaluate('window.confirm = () => true');
  await row.getByRole('button', { name: 'End schedule' }).click();
  await row.waitFor({ state: 'detached' });
  t.deepEqual(await api.json('GET', '/v1/schedules'), { schedules: [], stale: false });
});

declare('console: zones and labels of the peers, and usage by path and by owner', async (t) => {
  const files = stage.addFiles({ count: 1, sizeBytes: 10 });
  await (await stage.load(files, { snapshot: true, replicas: 1 })).succeeds();
  const page = await enter(stage.cluster.peers[0]!.api.url);
  await page
    .locator('.member', { hasText: /zone west.*gpu=h100/ })
    .nth(2)
    .waitFor();
  const shares = await page.locator('li.member .member-share').allInnerTexts();
  t.is(
    shares.reduce((sum, text) => sum + Number.parseInt(text), 0),
    100,
  );
  await goTo(page, 'Usage');
  const rowOf = (table: string, text: string): Promise<string> =>
    page
      .getByRole('region', { name: table })
      .getByRole('row')
      .filter({ hasText: text })
      .innerText();
  t.regex(await rowOf('By path', files.path), /person\s+68\.2 KiB/);
  t.regex(await rowOf('By principal', 'person'), /no limit/);
  t.is(await page.getByText('snapshot remove').count(), 0, 'it may be waiting for its first job');
  await page.clock.setFixedTime(Date.now() + 8 * 86_400_000);
  await page.reload();
  t.regex(await rowOf('nobody has read', files.path), /ringload snapshot remove \S+ --all/);
  await page.getByText(/is free for new data.*have spared the store/).waitFor();
  await stage.cluster.peers[0]!.api.json('POST', '/v1/snapshots/remove', {
    path: files.path,
    all: true,
  });
});

declare(
  'console: a snapshot is made, shown with its tag and holder, compared, and rolled back to',
  async (t) => {
    const { api } = stage.cluster.peers[0]!;
    const path = 's3://origin/versions';
    stage.origin.objects.put('versions/a', 10);
    const page = await enter(api.url);
    await page.goto(`${api.url}/#/loads/new?path=${encodeURIComponent(path)}`);
    await page.getByLabel('Readers see the change').selectOption('snapshot');
    await page.getByRole('button', { name: 'Start the load' }).click();
    await page.getByText('done', { exact: true }).waitFor();
    const hold = { path, id: 'current', holder: 'trainer-7' };
    const { id } = await api.json<{ id: string }>('POST', '/v1/snapshots/hold', hold);
    await api.json('POST', '/v1/snapshots/tag', { path, tag: 'paper' });
    for (const name of ['b', 'c.tmp']) stage.origin.objects.put(`versions/${name}`, 10);
    await api.json('POST', '/v1/schedules', {
      path,
      every: '1h',
      snapshot: true,
      exclude: ['*.tmp'],
      reset: true,
    });
    await waitFor(
      async () =>
        (await api.json<{ snapshots: unknown[] }>('GET', '/v1/snapshots')).snapshots.length === 2,
      { what: 'the second snapshot' },
    );
    await page.getByRole('link', { name: 'See the data' }).click();
    const row = page.locator('.snapshot-row', { hasText: id });
    await row.getByText('held by trainer-7 of person').waitFor();
    await row.getByText('paper').waitFor();
    const changes = page.getByRole('list', { name: 'Files that differ' });
    t.regex(await changes.innerText(), /^added\s+b\s+10 B$/);
    const [card, name] = await Promise.all([row, row.getByText(id)].map((it) => it.boundingBox()));
    t.true(name!.x - card!.x >= 8, 'the text keeps away from the border');

    // "Load it" publishes, with the filters of the current snapshot.
    const dataUrl = page.url();
    stage.origin.objects.put('versions/d', 10);
    await goTo(page, 'Load it');
    await page.getByRole('heading', { name: 'For readers' }).waitFor();
    t.regex(await changes.innerText(), /^added\s+d\s+10 B$/);
    await page.getByRole('button', { name: 'Start the load' }).click();
    await page.getByText('done', { exact: true }).waitFor();
    t.is((await api.readFile(`${path}/d`)).length, 10);

    await page.goto(dataUrl);
    await page.evaluate('window.confirm = () => true');
    await row.getByRole('button', { name: 'Roll back to it' }).click();
    await row.getByText('current', { exact: true }).waitFor();
    t.is(await page.locator('.snapshot-row').count(), 3);
    await goTo(page, 'Loads');
    await page
      .locator('.schedule-row', { hasText: path })
      .getByText('paused by a rollback')
      .waitFor();
    await page.close();
    await api.json('POST', '/v1/snapshots/remove', { path, all: true, force: true });
  },
);

declare('console: the first page lists a single file only while it exists', async (t) => {
  const { api } = stage.cluster.peers[0]!;
  const directory = join(folder.path, 'checkpoints');
  const paths = ['step-1', 'step-2'].map((name) => join(directory, name));
  for (const path of paths) {
    await writeFile(path, 'weights');
    await stage.cluster.waitForState(
      await stage.cluster.submit({ path: `file://${path}` }),
      'SUCCEEDED',
    );
  }
  await api.json('DELETE', `/v1/writes?path=${encodeURIComponent(`file://${paths[0]}`)}`);
  const page = await enter(api.url);
  const rows = page.locator('.loaded-row', { hasText: directory });
  await rows.getByText('step-2').waitFor();
  t.is(await rows.count(), 1);
  await runInside(['cache', 'free', `file://${directory}`], {
    env: { RINGLOAD_PEER: api.url, RINGLOAD_TOKEN: TOKEN },
  });
});

declare(
  'console: it says who is signed in, and offers only what that principal may do',
  async (t) => {
    const { api } = stage.cluster.peers[0]!;
    const [{ path }, own] = [
      stage.addFiles({ count: 2 }),
      stage.addFiles({ count: 1, below: 'ann/' }),
    ];
    const publish = () => stage.cluster.submit({ path, snapshot: true });
    await stage.cluster.waitForState(await publish(), 'SUCCEEDED');
    const job = await publish();
    await stage.cluster.waitForState(job, 'SUCCEEDED');
    const OFFERS =
      /Load it|Pin it|Free it|Roll back to it|Change the rule|Load again|Verify the copies/g;
    const offersAt = async (page: Page, place: string, sign: string): Promise<string[]> => {
      await page.goto(`${api.url}/#/${place}`);
      await page.getByText(sign).first().waitFor();
      return (await page.locator('main').innerText()).match(OFFERS) ?? [];
    };
    const data = (of: string): string => `data?path=${encodeURIComponent(of)}`;
    const owned = 'Only person or an admin publishes them';

    const ann = await enter(api.url, 'ann');
    await ann.getByRole('button', { name: 'ann · read, load' }).click();
    await ann.getByText('Role: read on s3://origin; load on s3://origin/ann').waitFor();
    t.deepEqual(await offersAt(ann, data(own.path), 'Load it'), ['Load it', 'Free it']);
    t.deepEqual(await offersAt(ann, data(path), owned), []);
    t.deepEqual(await offersAt(ann, `loads/${job}`, 'See the data'), []);

    const bob = await enter(api.url, 'bob');
    await bob.getByRole('button', { name: 'bob · load' }).waitFor();
    t.deepEqual(await offersAt(bob, data(path), owned), ['Free it']);
    await offersAt(bob, `loads/new?path=${encodeURIComponent(path)}`, 'Only person or an admin');
    t.true(await bob.getByRole('button', { name: 'Start the load' }).isDisabled());
    await api.json('POST', '/v1/snapshots/hand-over', { path, to: 'bob' });
    await offersAt(bob, data(path), 'Roll back to it');
    await api.json('POST', '/v1/snapshots/remove', { path, all: true });
  },
);

declare('console: a version is staged, gets a tag that moves, and is promoted', async (t) => {
  const { api } = stage.cluster.peers[0]!;
  const { path, keys } = stage.addFiles({ count: 1 });
  const first = await stage.cluster.submit({ path, snapshot: true, tag: 'prod' });
  await stage.cluster.waitForState(first, 'SUCCEEDED');
  stage.origin.objects.put(keys[0]!, 7);
  const size = async () => (await api.readFile(`s3://origin/${keys[0]}`)).length;
  const page = await enter(api.url);
  page.on('dialog', (dialog) => void dialog.accept());
  await page.goto(`${api.url}/#/loads/new?path=${encodeURIComponent(path)}`);
  await page.getByLabel('Readers see the change').selectOption('stage');
  await page.getByLabel('Tag of the snapshot').fill('v2');
  await page.getByRole('button', { name: 'Start the load' }).click();
  await page.getByText('done', { exact: true }).waitFor();
  await goTo(page, 'See the data');

  const form = page.getByRole('form', { name: 'Tag a snapshot' });
  await form.getByPlaceholder('prod').fill('prod');
  await form.getByLabel(/^Snapshot/).selectOption({ index: 0 });
  await form.getByLabel(/^Place/).selectOption('gpu=h100');
  await form.getByRole('button', { name: 'Move the tag' }).click();
  await page.locator('.snapshot-row', { hasText: /was prod.*current/ }).waitFor();
  const row = page.locator('.snapshot-row', { hasText: /v2.*prod on gpu=h100/ });
  t.not(await size(), 7);
  await row.getByRole('button', { name: 'Promote it' }).click();
  await row.getByText('current').waitFor();
  t.is(await size(), 7);
  await api.json('POST', '/v1/snapshots/remove', { path, all: true, force: true });
});

declare('console: a load is started by hand and watched until it is done', async (t) => {
  const data = stage.addFiles({ count: 12 });
  const release = stage.holdReadsAfter(40);
  const page = await enter(stage.cluster.peers[0]!.api.url);
  await page.getByRole('heading', { name: 'All is well' }).waitFor();
  await startLoad(page, data.path, '2', /^It fits: .* will be loaded$/);
  t.true((await progressOf(page, data.path)) < 100);
  release();
  await page.getByText('done', { exact: true }).waitFor();
  stage.origin.script();
  await goTo(page, 'Cluster');
  await page.locator('.loaded-row', { hasText: data.path }).getByText('all there').waitFor();
  await page.locator('.loaded-row', { hasText: data.path }).getByText('whole,').waitFor();
});

further('console: a mount of the hub is named, opens, and its files have no date', async (t) => {
  await using hub = await TestHub.start();
  hub.commit('org/model', { 'config.json': '{}' });
  const { api } = stage.cluster.peers[0]!;
  const credentials = { kind: 'anonymous' };
  await api.json('POST', '/v1/mounts', { path: 'hf://org', endpoint: hub.url, credentials });
  const job = await stage.cluster.submit({ path: 'hf://org/model' });
  await stage.cluster.waitForState(job, 'SUCCEEDED');
  const page = await enter(api.url);
  await goTo(page, 'Data');
  const card = page.locator('.mount', { hasText: 'hf://org' });
  t.regex((await card.textContent()) ?? '', /the Hugging Face hub, at http.*, bucket org/);
  await card.click();
  await page.getByText(/All .* are cached/).waitFor();
  t.is(await page.locator('.banner').count(), 0);
  await page.locator('.tree-row', { hasText: 'model' }).click();
  await page.getByText(/All .* are cached/).waitFor();
  await page.locator('.tree-row', { hasText: 'config.json' }).waitFor();
  t.is(await page.locator('.tree-row').count(), 1, 'the index of the repository is not shown');
  await page.locator('.tree-row', { hasText: 'config.json' }).click();
  t.regex((await page.getByText(/1 segment,/).textContent()) ?? '', /wanted$/);
  await api.json('DELETE', '/v1/mounts?path=hf://org');
});

further('console: the leader dies while a load is watched at another peer', async (t) => {
  const data = stage.addFiles({ count: 40 });
  stage.slowReads(250);
  const leader = await stage.cluster.waitForLeader();
  const other = stage.cluster.peers.find((peer) => peer !== leader);
  const page = await enter(other!.api.url);
  await startLoad(page, data.path, '2');
  await progressOf(page, data.path);
  await leader.kill();
  await goTo(page, 'Cluster');
  const address = leader.advertisedAddress;
  await page.getByText(new RegExp(`^Peer ${address} is (down|suspect)$`)).waitFor();
  stage.origin.script();
  await goTo(page, 'Loads');
  await page.locator('.job-row', { hasText: data.path }).getByText('done').waitFor();
  await leader.start();
  await goTo(page, 'Cluster');
  await page.getByRole('heading', { name: 'All is well' }).waitFor();
  t.pass();
});

declare('console: errors say what is wrong and what helps', async (t) => {
  const data = stage.addFiles({ count: 3 });
  const [broken = ''] = data.keys;
  stage.origin.script({
    operation: 'get',
    key: broken,
    action: { kind: 'status', status: 403, code: 'AccessDenied' },
  });
  const page = await enter(stage.cluster.peers[0]!.api.url);
  await startLoad(page, 's3://elsewhere/data', '1');
  const refused = await page.locator('.load-form [role=alert]').textContent();
  t.regex(refused ?? '', /s3:\/\/elsewhere\/data.*outside every store/);
  await page.getByLabel('Path').fill(data.path);
  await page.getByRole('button', { name: 'Start the load' }).click();
  await page.getByRole('heading', { name: '1 file failed' }).waitFor();
  await page.locator('details.cause summary').click();
  t.is(await page.locator('.paths li').first().textContent(), `s3://origin/${broken}`);
  stage.origin.script();
  await page.getByRole('button', { name: 'Load the failed files again' }).click();
  await page.getByText('done', { exact: true }).waitFor();
});

further('console: a stopped load goes on with its own filters and copies', async (t) => {
  const { path } = stage.addFiles({ count: 3 });
  const letGo = stage.holdReadsAfter(0);
  const { api } = stage.cluster.peers[0]!;
  const page = await enter(api.url);
  await goTo(page, 'Loads');
  await page.getByRole('link', { name: 'New load' }).click();
  await page.getByLabel('Path').fill(path);
  await page.getByText('2', { exact: true }).click();
  await page.getByText('Only some files').click();
  await page.getByLabel('Without names like').fill('*.tmp, *.{a,b}');
  for (const name of ['Start the load', 'Stop', 'Go on with it'])
    await page.getByRole('button', { name }).click();
  letGo();
  await page.getByText('done', { exact: true }).waitFor();
  t.like(await api.newestJobOf(path), { spec: { replicaCount: 2, exclude: ['*.tmp', '*.{a,b}'] } });
});

further('console: an answer that breaks off is reported', async (t) => {
  await using dying = createServer((_request, response) => {
    response.write('{', () => response.socket?.end());
  }).listen(0, '127.0.0.1');
  await once(dying, 'listening');
  const url = `http://127.0.0.1:${(dying.address() as AddressInfo).port}/`;
  const peer = stage.cluster.peers[0]!.api.url;
  const page = await enter(peer);
  await page.route(/v1\/cache\/(?:check|usage)/, (route) => route.continue({ url }));
  // The first reads a stream of lines, the second one value.
  for (const place of [`data?path=${encodeURIComponent('s3://origin/')}`, 'usage']) {
    await page.goto(`${peer}/#/${place}`);
    await page.reload();
    await page.getByText('This peer does not answer').first().waitFor();
  }
  await page.close();
  t.deepEqual(browser.errors, []);
});

declare('console: the address for S3 clients is copied, and a peer answers there', async (t) => {
  const page = await enter(stage.cluster.peers[0]!.api.url);
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  const row = page.locator('.reader-row', { hasText: 'with a key pair' });
  await row.getByRole('button', { name: 'Copy' }).click();
  await row.getByRole('button', { name: 'Copied' }).waitFor();
  const copied = String(await page.evaluate('navigator.clipboard.readText()'));
  const response = await fetch(copied.replace('AWS_ENDPOINT_URL=', ''));
  t.regex(await response.text(), /<Code>AccessDenied</);
});

declare('console: what was freed is not called there, and is no finding', async (t) => {
  const page = await enter(stage.cluster.peers[0]!.api.url);
  stage.origin.objects.put('nearly/large', 2 * 1024 ** 2);
  stage.origin.objects.put('nearly/small', 12);
  await goTo(page, 'Loads');
  await page.getByRole('link', { name: 'New load' }).click();
  await page.getByLabel('Path').fill('s3://origin/nearly');
  await page.getByText('Only some files').click();
  const only = page.locator('.load-form details input').first();
  await only.fill('.json');
  await page.getByText('Nothing will be loaded').waitFor();
  await page.getByText(/^no file matches the filters/).waitFor();
  await only.fill('');
  await page.getByRole('button', { name: 'Start the load' }).click();
  await page.getByText('done', { exact: true }).waitFor();
  await page.getByRole('link', { name: 'See the data' }).click();
  await page.getByText('All 2.00 MiB are cached').waitFor();

  const free = ['cache', 'free', 's3://origin/nearly/small', '--peer', page.url().split('/')[2]!];
  t.is((await runInside(free, { env: { RINGLOAD_TOKEN: TOKEN } })).exitCode, 0);
  await page.reload();
  await page.getByText('Cached: all but 12 B of 2.00 MiB').waitFor();
  await goTo(page, 'Cluster');
  const row = page.locator('.loaded-row', { hasText: 'origin/nearly' });
  await row.getByText('without what was left out or freed').waitFor();
  t.is(await page.locator('.troubles', { hasText: 'origin/nearly' }).count(), 0);
});

further('console: a fault that only a probe of doctor finds is on the first page', async (t) => {
  const { api } = stage.cluster.peers[0]!;
  stage.addFiles({ count: 1 });
  stage.script({ operation: 'get', action: { kind: 'status', status: 403, code: 'AccessDenied' } });
  await api.json('POST', '/v1/doctor');
  const page = await enter(api.url);
  const fault = page.getByText(/^Peer .*s3:\/\/origin: cannot read /).first();
  await fault.waitFor();
  t.regex(await page.getByRole('heading', { level: 1 }).innerText(), /to look at$/);
  stage.calm();
  await api.json('POST', '/v1/doctor');
  await fault.waitFor({ state: 'detached' });
});

declare(
  'console: an admin makes a token, changes its roles and revokes it, and others see no users',
  async (t) => {
    const { url } = stage.cluster.peers[0]!.api;
    const page = await enter(url);
    page.on('dialog', (dialog) => void dialog.accept());
    await page.getByRole('link', { name: 'Users' }).click();
    const form = page.getByRole('form', { name: 'Give access' });
    await form.getByLabel('User', { exact: true }).fill('carl');
    await form.getByLabel('Paths to read').fill('s3://origin/a\ns3://origin/b');
    await form.getByLabel('Label').fill('<b>laptop');
    await form.getByRole('button', { name: 'Make a token' }).click();
    const token = await form.getByRole('status').locator('code').innerText();
    const whoami = () =>
      fetch(`${url}/v1/whoami`, { headers: { authorization: `Bearer ${token}` } });
    t.like(await (await whoami()).json(), {
      name: 'carl',
      paths: ['s3://origin/a', 's3://origin/b'],
    });

    const card = page.getByRole('region', { name: 'carl' });
    await card.getByText('<b>laptop').waitFor();
    await card.getByRole('button', { name: 'Change' }).click();
    await form.getByLabel('Role on all paths').selectOption('load');
    await form.getByRole('button', { name: 'Set roles and limits' }).click();
    await card.getByText('load on all paths').waitFor();
    await card.getByRole('button', { name: 'Revoke' }).click();
    await card.getByText('<b>laptop').waitFor({ state: 'detached' });
    t.is((await whoami()).status, 401);
    await card.getByRole('button', { name: 'Remove user' }).click();
    await card.waitFor({ state: 'detached' });

    await form.getByLabel('User', { exact: true }).fill('dora');
    await form.getByLabel('Paths to read').fill('s3://origin/a');
    await form.getByRole('button', { name: 'Make a token' }).click();
    await page.getByRole('region', { name: 'dora' }).waitFor();
    const other = await enter(url, await form.getByRole('status').locator('code').innerText());
    await other.getByRole('button', { name: 'dora' }).waitFor();
    t.is(await other.getByRole('link', { name: 'Users' }).count(), 0);
  },
);

declare('console: names stay text, and nothing leaves the page', async (t) => {
  const name = '<img src=x onerror=alert(1)>';
  stage.origin.objects.put(`markup/${name}/<b>bold`, 10);
  const peer = stage.cluster.peers[1]!;
  const page = await enter(peer.api.url);
  await page.goto(`${peer.api.url}/#/data?path=${encodeURIComponent('s3://origin/markup')}`);
  await page.getByRole('link', { name }).click();
  await page.getByRole('link', { name: '<b>bold' }).click();
  await page.getByText('It is not here').waitFor();
  t.is(await page.locator('main img, main b').count(), 0);

  const isRun = await page.evaluate(`(() => {
    const script = document.createElement('script');
    try {
      script.append('window.wasRun = true');
      document.body.append(script);
    } catch {
      // The policy refuses the text or the script.
    }
    return 'wasRun' in window;
  })()`);
  t.false(isRun);
  const blocked = browser.errors.filter((text) => text.includes('TrustedScript'));
  t.true(blocked.length > 0);
  t.deepEqual(browser.errors, blocked);
  const origins = new Set(stage.cluster.peers.map(({ api }) => api.url));
  t.true(browser.urls.length > 50);
  t.deepEqual(
    browser.urls.filter((url) => !origins.has(new URL(url).origin) || url.includes(TOKEN)),
    [],
  );
});
