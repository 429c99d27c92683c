/**
 * The credentials with which a job's program reads its snapshots under the ordinary paths (`job-credentials.ts`).
 * They replace the user's own in the environment, but only those that are meant for this cluster.
 */
import { readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import {
  HUB_TOKEN_MAX_LENGTH,
  jobKeyOf,
  jobTokenOf,
  KEY_MARK,
  splitJobKey,
  splitJobToken,
} from '../../../auth/job-credentials.ts';
import { choiceOf } from '../../../base/model/snapshots/chosen-snapshots.ts';
import { livePathOf, snapshotPlaceOf } from '../../../base/model/snapshots/snapshot-path.ts';
import { isAtOrBelow } from '../../../stores/path.ts';
import { s3SettingsIn } from './s3-settings.ts';

type Variables = Record<string, string>;

export interface JobSetting {
  /** As `chosenPath` takes them. */
  readonly snapshots: string;
  /** With which the job has reached the cluster. */
  readonly token: string | undefined;
  readonly env: NodeJS.ProcessEnv;
  readonly cluster: {
    /** Whether a peer of the cluster responds at this URL. Undefined: nothing does. */
    isAt(url: string): Promise<boolean | undefined>;
    hasKey(id: string): Promise<boolean>;
  };
  readonly warn: (text: string) => void;
}

export const USE_VERSIONED_PATH = 'let the program read below $RINGLOAD_SNAPSHOT_PATH';
export const TOO_LONG_FOR_LLAMA =
  "the job's HF_TOKEN is too long for llama.cpp, which would get the current snapshots: give the job fewer paths";

/**
 * A choice is for the whole snapshot directory, unless another `--load` wants something else of it.
 * @param paths of each `--load`: its versioned path, or its ordinary one if it follows what is current
 */
export function choicesFor(paths: readonly string[]): string {
  const choices = paths.flatMap((path) => {
    const place = snapshotPlaceOf(path);
    if (!place) return [];
    const inRoot = paths.filter((other) => isAtOrBelow(place.root, livePathOf(other)));
    const isWhole = inRoot.every((other) => snapshotPlaceOf(other)?.id === place.id);
    return choiceOf(place, isWhole ? place.root : place.livePath);
  });
  return [...new Set(choices)].join('');
}

export async function jobVariables(job: JobSetting): Promise<Variables> {
  const [hub, s3] = await Promise.all([hubVariables(job), s3Variables(job)]);
  return { RINGLOAD_TOKEN: tokenFor(job, job.token ?? ''), ...hub, ...s3 };
}

/** A job that another job has started also keeps that one's snapshots of other paths. */
export function tokenFor({ snapshots }: Pick<JobSetting, 'snapshots'>, token: string): string {
  const outer = splitJobToken(token);
  return jobTokenOf({ own: outer?.own ?? token, snapshots: snapshots + (outer?.snapshots ?? '') });
}

/** @param hasOwnCredentials those of the cluster tell where nothing responds */
async function isPeer(
  { cluster, warn }: JobSetting,
  what: string,
  url: string,
  hasOwnCredentials: () => Promise<boolean>,
): Promise<boolean> {
  const found = (await cluster.isAt(url)) ?? ((await hasOwnCredentials()) || undefined);
  if (found === undefined)
    warn(
      `${what} does not respond, so its credentials stay as they are. If it is a peer, ${USE_VERSIONED_PATH}`,
    );
  return found === true;
}

async function hubVariables(job: JobSetting): Promise<Variables> {
  const { env, warn } = job;
  // llama.cpp prefers the second name.
  const names = ['HF_ENDPOINT', 'MODEL_ENDPOINT'].filter((name) => env[name]);
  const isOwn = async (): Promise<boolean> => /^(?:rl_|hf_job)/.test(await hubTokenIn(env));
  const found = await Promise.all(names.map((name) => isPeer(job, name, env[name] ?? '', isOwn)));
  if (names.length === 0 || found.includes(false)) return {};
  const isSent = !/^(?:1|on|yes|true)$/i.test(env['HF_HUB_DISABLE_IMPLICIT_TOKEN'] ?? '');
  const token = tokenFor(job, isSent ? await hubTokenIn(env) : '');
  const variables: Variables = {
    HF_TOKEN: token,
    ...(!isSent && { HF_HUB_DISABLE_IMPLICIT_TOKEN: '0' }),
  };
  for (const name of names) {
    const [, start, password = '', rest = ''] =
      /^(https?:\/\/[^/@:]*:)([^/@]*)(@.*)$/.exec(env[name] ?? '') ?? [];
    if (start === undefined) continue;
    // Some clients send the one and some the other.
    variables['HF_TOKEN'] = tokenFor(job, decodeURIComponent(password));
    variables[name] = start + variables['HF_TOKEN'] + rest;
  }
  if (token.length > HUB_TOKEN_MAX_LENGTH && names.every((name) => !(name in variables)))
    warn(TOO_LONG_FOR_LLAMA);
  return variables;
}

/** As `huggingface_hub` finds it. Empty: there is none. */
async function hubTokenIn(env: NodeJS.ProcessEnv): Promise<string> {
  const home =
    env['HF_HOME'] ?? join(env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'huggingface');
  const stored = () =>
    readFile(env['HF_TOKEN_PATH'] ?? join(home, 'token'), 'utf8').catch(() => '');
  return (env['HF_TOKEN'] || env['HUGGING_FACE_HUB_TOKEN'] || (await stored())).trim();
}

async function s3Variables(job: JobSetting): Promise<Variables> {
  const { endpoint, key: written, askProcess } = await s3SettingsIn(job.env);
  const isOwn = async (): Promise<boolean> =>
    written !== undefined &&
    (splitJobKey(written.id) !== undefined || (await job.cluster.hasKey(written.id)));
  // Without an endpoint here, a program that has a key pair of the cluster names the endpoint in its code.
  const isMeant =
    endpoint === undefined
      ? await isOwn()
      : await isPeer(job, 'the endpoint of S3 clients', endpoint, isOwn);
  if (!isMeant) return {};
  const key = written ?? (await askProcess());
  const snapshots = job.snapshots + (splitJobKey(key?.id ?? '')?.snapshots ?? '');
  const own = key && !key.id.startsWith(KEY_MARK) ? key : { id: '', secret: '' };
  const { id, secret } = jobKeyOf(own, snapshots);
  return { AWS_ACCESS_KEY_ID: id, AWS_SECRET_ACCESS_KEY: secret };
}
