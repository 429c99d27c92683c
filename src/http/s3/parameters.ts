/** Reads query parameters: part numbers, limits, wanted headers, and what is not implemented. */
import type { Field } from '../../base/http/header-map.ts';
import { PART_MAX_NUMBER } from '../../write/objects/writes.ts';
import type { Caller } from './authenticator.ts';
import { S3Error } from './s3-error.ts';
import { queryValue, type Target } from './target.ts';

/** Each of these parameters turns a request for an object or a bucket into another operation. */
const SUB_RESOURCES = new Set([
  'abac',
  'accelerate',
  'acl',
  'analytics',
  'annotation',
  'attributes',
  'cors',
  'default-storage-class',
  'encryption',
  'intelligent-tiering',
  'inventory',
  'legal-hold',
  'lifecycle',
  'logging',
  'metadataConfiguration',
  'metadataTable',
  'metrics',
  'notification',
  'object-lock',
  'ownershipControls',
  'part',
  'policy',
  'policyStatus',
  'publicAccessBlock',
  'replication',
  'requestPayment',
  'retention',
  'session',
  'tagging',
  'torrent',
  'uploadId',
  'uploads',
  'versioning',
  'versions',
  'website',
]);

/**
 * @param mayDestroy The plain request would replace or delete an object. S3 keeps adding sub-resources, so any
 * parameter without a value then counts as one, except those with `x-`, which are headers or the client's own.
 * @throws S3Error that names the sub-resource
 */
export function refuseSubResources({ query }: Target, mayDestroy = false): void {
  const asked = query.find(
    ([name, value]) =>
      SUB_RESOURCES.has(name) || (mayDestroy && value === '' && !/^x-/i.test(name)),
  );
  if (asked) {
    throw new S3Error(
      'NotImplemented',
      `The sub-resource ?${asked[0].slice(0, 80)} is not implemented.`,
    );
  }
}

/** Undefined if the request is about the newest version. */
export function versionIdOf(target: Target): string | undefined {
  const id = queryValue(target, 'versionId');
  return id === 'null' ? undefined : id;
}

/** @throws S3Error */
export function refuseVersionId(target: Target): void {
  if (versionIdOf(target) !== undefined) {
    throw new S3Error('NotImplemented', 'Versions cannot be written or deleted by their ids.');
  }
}

/** Undefined if the request names no part. @throws S3Error */
export function partNumberOf(target: Target): number | undefined {
  const text = queryValue(target, 'partNumber');
  return text === undefined ? undefined : partNumberFrom(text);
}

/** @throws S3Error */
export function partNumberFrom(text: string | undefined): number {
  const number = /^\d{1,5}$/.test(text ?? '') ? Number(text) : 0;
  if (number >= 1 && number <= PART_MAX_NUMBER) return number;
  const message = `Part number must be an integer between 1 and ${PART_MAX_NUMBER}, inclusive`;
  throw new S3Error('InvalidArgument', message);
}

const BUCKET_MAX_COUNT = 10_000;

/** @throws S3Error */
export function bucketLimitOf(target: Target): number {
  const text = queryValue(target, 'max-buckets');
  if (text === undefined) return BUCKET_MAX_COUNT;
  const number = /^\d{1,5}$/.test(text) ? Number(text) : 0;
  if (number >= 1 && number <= BUCKET_MAX_COUNT) return number;
  throw new S3Error('InvalidArgument', `max-buckets must be from 1 to ${BUCKET_MAX_COUNT}`);
}

const OVERRIDE_PREFIX = 'response-';
const OVERRIDDEN_NAMES = new Set([
  'content-type',
  'content-language',
  'expires',
  'cache-control',
  'content-disposition',
  'content-encoding',
]);

/**
 * The headers of the `response-*` parameters. Only signed requests may have them: otherwise any web
 * page could link to an object and choose its content type. @throws S3Error
 */
export function overridesOf({ query }: Target, caller: Caller): Field[] {
  const overrides: Field[] = [];
  for (const [parameter, value] of query) {
    const name = parameter.slice(OVERRIDE_PREFIX.length);
    if (!parameter.startsWith(OVERRIDE_PREFIX) || !OVERRIDDEN_NAMES.has(name)) continue;
    if (caller.kind === 'anonymous') {
      const message =
        'Request specific response headers cannot be used for anonymous GET requests.';
      throw new S3Error('InvalidRequest', message);
    }
    if (/[\0-\x08\x0a-\x1f\x7f]/.test(value)) {
      throw new S3Error('InvalidArgument', `${parameter} is not a valid header value`);
    }
    overrides.push([name, Buffer.from(value).toString('latin1')]);
  }
  return overrides;
}
