/** Reads a request of kubelet. Whoever may create a pod writes its attributes, so all others are refused. */
import { isTagName } from '../base/model/snapshots/snapshot-path.ts';
import { isSelector, LABEL_FORM } from '../base/model/copies.ts';
import type { SubmitRequest } from '../client/client.ts';
import { invalidArgument } from '../base/errors.ts';
import { canonicalRoot, quoted } from '../load/job/spec/canonical-path.ts';
import type { PublishRequest, UnpublishRequest } from './grpc.ts';
import type { VolumeOrder } from './link.ts';

const ATTRIBUTES = [
  'path',
  'load',
  'keep',
  'replicas',
  'on',
  'write',
  'keepWritten',
  'maxLogPause',
  'snapshot',
  'fileMode',
  'dirMode',
];
/** Kubelet sets these itself, and overwrites what a volume has under their names. */
const POD_INFO = 'csi.storage.k8s.io/';
/** SINGLE_NODE_READER_ONLY and MULTI_NODE_READER_ONLY. */
const READER_MODES = [2, 3];

export interface Pod {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
}

export interface Volume {
  readonly id: string;
  readonly order: VolumeOrder;
  readonly load: (Pick<SubmitRequest, 'replicas' | 'on'> & { readonly path: string }) | undefined;
  /** It is loaded only if bytes are missing. */
  readonly loadsIfMissing: boolean;
  readonly keeps: boolean;
  /** Undefined: the caller has named none. */
  readonly pod: Pod | undefined;
  readonly isInline: boolean;
}

/** @throws invalid_argument */
export function checkIds({ volumeId, target }: UnpublishRequest): void {
  if (volumeId === '') throw invalidArgument('the volume id is missing');
  if (!target.startsWith('/')) throw invalidArgument('the target path is missing or not absolute');
}

/** @throws invalid_argument */
export function volumeOf(request: PublishRequest): Volume {
  const { volumeId: id, target } = request;
  const attributes = asWritten(request.attributes);
  checkIds(request);
  const isReadOnly = checkCapability(request) || request.readonly;
  const unknown = Object.keys(attributes).filter(
    (name) => !ATTRIBUTES.includes(name) && !name.startsWith(POD_INFO),
  );
  if (unknown.length > 0) {
    const names = unknown.map((name) => quoted(name)).join(', ');
    throw invalidArgument(`unknown attribute ${names}: a volume has ${ATTRIBUTES.join(', ')}`);
  }
  const flag = (name: string): boolean => {
    const value = attributes[name] ?? 'false';
    if (value === 'true' || value === 'false') return value === 'true';
    const values = name === 'load' ? '"true", "false" or "missing"' : '"true" or "false"';
    throw invalidArgument(`the attribute ${name} must be ${values}, not ${quoted(value)}`);
  };
  const mode = (name: string): string | undefined => {
    const value = attributes[name];
    if (value === undefined || /^0?[0-7]{3}$/.test(value)) return value;
    const rule = 'must be three octal digits, such as "755"';
    throw invalidArgument(`the attribute ${name} ${rule}, not ${quoted(value)}`);
  };
  const { path: typed = '', replicas, on, snapshot, maxLogPause } = attributes;
  if (!/^[a-z][a-z\d+]*:\/\//i.test(typed)) {
    throw invalidArgument('the attribute path must be a path of a store, such as s3://bucket/data');
  }
  const path = canonicalRoot(typed);
  const loadsIfMissing = attributes['load'] === 'missing';
  const [loads, writes, keepWritten] = [
    loadsIfMissing || flag('load'),
    flag('write'),
    flag('keepWritten'),
  ];
  if (keepWritten && !writes) throw invalidArgument('the attribute keepWritten needs write');
  if (maxLogPause !== undefined && !(writes && /^[1-9]\d{0,3}[smh]$/.test(maxLogPause))) {
    throw invalidArgument(
      'the attribute maxLogPause needs write, and must be a duration such as 30s, 5m or 1h',
    );
  }
  if (replicas !== undefined && !(loads && /^(?:[1-9]\d{0,2}|all)$/.test(replicas))) {
    throw invalidArgument(
      'the attribute replicas needs load, and must be a whole number from 1 on, or all',
    );
  }
  if (on !== undefined && !(loads && isSelector(on))) {
    throw invalidArgument(`the attribute on needs load, and must be ${LABEL_FORM}`);
  }
  if (
    snapshot !== undefined &&
    !isTagName(snapshot) &&
    !/^(?:current|\d{1,15}(?:-[\da-f]{12})?)$/.test(snapshot)
  ) {
    const rule = 'must be current, a tag, or the id of a snapshot';
    throw invalidArgument(`the attribute snapshot ${rule}, not ${quoted(snapshot)}`);
  }
  if (snapshot !== undefined && (loads || writes)) {
    throw invalidArgument(
      'the attribute snapshot excludes load and write: a snapshot is loaded, and read-only',
    );
  }
  const count = replicas === 'all' ? replicas : Number(replicas);
  const info = (field: string): string | undefined => attributes[POD_INFO + field];
  const [namespace, name, uid] = [info('pod.namespace'), info('pod.name'), info('pod.uid')];
  return {
    id,
    order: {
      target,
      path,
      token: tokenOf(request),
      write: writes && !isReadOnly,
      keepWritten,
      maxLogPause,
      snapshot,
      fileMode: mode('fileMode'),
      dirMode: mode('dirMode'),
    },
    load: loads ? { path, ...(replicas && { replicas: count }), ...(on && { on }) } : undefined,
    loadsIfMissing,
    keeps: flag('keep') && snapshot === undefined,
    pod: namespace && name && uid ? { namespace, name, uid } : undefined,
    isInline: info('ephemeral') === 'true',
  };
}

/** kubectl and Helm read YAML 1.1, where the key `on` without quotes is `true`. */
function asWritten({
  true: on,
  ...others
}: PublishRequest['attributes']): PublishRequest['attributes'] {
  if (on === undefined) return others;
  if ('on' in others) throw invalidArgument('the attribute on is given twice');
  return { ...others, on };
}

/** @returns whether the access mode is one of readers */
function checkCapability({ capability }: PublishRequest): boolean {
  if (!capability) throw invalidArgument('the volume capability is missing');
  const { mount, access } = capability;
  if (!mount) throw invalidArgument('a volume is a directory: its volumeMode must be Filesystem');
  if (mount.fsType !== '') throw invalidArgument(`leave fsType out: it is ${quoted(mount.fsType)}`);
  if (mount.flags.length > 0) {
    // Their values may be secrets.
    const names = mount.flags.map((option) => quoted(option.replace(/=.*/s, ''))).join(', ');
    throw invalidArgument(`a volume takes no mountOptions: remove ${names}`);
  }
  return READER_MODES.includes(access?.mode ?? 0);
}

function tokenOf({ secrets }: PublishRequest): string {
  if (Object.keys(secrets).length === 0) return '';
  const token = secrets['token']?.trim() ?? '';
  if (/^[\x21-\x7e]{1,4096}$/.test(token)) return token;
  throw invalidArgument('the Secret needs the key token, with one line of printable ASCII');
}
