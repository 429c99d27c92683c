/**
 * The services that kubelet calls, over gRPC at a Unix socket.
 *
 * The messages have the numbers and types of CSI 1 and of kubelet's plugin registration, but only the
 * fields that the driver uses. A reader of Protocol Buffers skips the others.
 */
import { mkdir, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import {
  type sendUnaryData,
  Server,
  ServerCredentials,
  type ServerUnaryCall,
  status,
} from '@grpc/grpc-js';
import protobuf from 'protobufjs';
import { type ErrorCode, RingloadError, toRingloadError } from '../base/errors.ts';

const { root } = protobuf.parse(`syntax = "proto3";
  message Nothing {}
  message Flag { bool value = 1; }
  message Identity { string name = 1; string version = 2; }
  message Health { Flag ready = 1; }
  message Node { string id = 1; }
  message Mount { string fs_type = 1; repeated string flags = 2; }
  message Access { int32 mode = 1; }
  message Capability { Nothing block = 1; Mount mount = 2; Access access = 3; }
  message Publish {
    string volume_id = 1; string target = 4; Capability capability = 5; bool readonly = 6;
    map<string, string> secrets = 7; map<string, string> attributes = 8;
  }
  message Unpublish { string volume_id = 1; string target = 2; }
  message Plugin { string type = 1; string name = 2; string endpoint = 3; repeated string versions = 4; }
  message Registration { bool is_registered = 1; string error = 2; }`);

export interface UnpublishRequest {
  readonly volumeId: string;
  readonly target: string;
}

export interface PublishRequest extends UnpublishRequest {
  readonly capability: {
    readonly mount: { readonly fsType: string; readonly flags: readonly string[] } | null;
    readonly access: { readonly mode: number } | null;
  } | null;
  readonly readonly: boolean;
  readonly secrets: Readonly<Record<string, string>>;
  readonly attributes: Readonly<Record<string, string>>;
}

/** The messages of request and response. */
export const METHODS = {
  '/csi.v1.Identity/GetPluginInfo': ['Nothing', 'Identity'],
  '/csi.v1.Identity/GetPluginCapabilities': ['Nothing', 'Nothing'],
  '/csi.v1.Identity/Probe': ['Nothing', 'Health'],
  '/csi.v1.Node/NodeGetInfo': ['Nothing', 'Node'],
  '/csi.v1.Node/NodeGetCapabilities': ['Nothing', 'Nothing'],
  '/csi.v1.Node/NodePublishVolume': ['Publish', 'Nothing'],
  '/csi.v1.Node/NodeUnpublishVolume': ['Unpublish', 'Nothing'],
  '/pluginregistration.Registration/GetInfo': ['Nothing', 'Plugin'],
  '/pluginregistration.Registration/NotifyRegistrationStatus': ['Registration', 'Nothing'],
} as const;
export type Method = keyof typeof METHODS;

export interface Caller {
  /** When it gives up, in wall-clock milliseconds. Infinity: never. */
  readonly deadlineMs: number;
  readonly gone: AbortSignal;
}
type Handler = (request: never, caller: Caller) => object | Promise<object>;

/** For errors that may pass, the status is UNAVAILABLE: kubelet then unpublishes when the pod is deleted. */
const STATUS_BY_CODE: Partial<Record<ErrorCode, status>> = {
  invalid_argument: status.INVALID_ARGUMENT,
  path_not_mounted: status.INVALID_ARGUMENT,
  unauthenticated: status.UNAUTHENTICATED,
  forbidden: status.PERMISSION_DENIED,
  not_found: status.NOT_FOUND,
  ufs_not_found: status.NOT_FOUND,
  conflict: status.ALREADY_EXISTS,
  cancelled: status.ABORTED,
  internal: status.INTERNAL,
};

export function codecOf(name: string) {
  const type = root.lookupType(name);
  return {
    encode: (value: object): Buffer => Buffer.from(type.encode(value).finish()),
    decode: (bytes: Buffer): object => type.toObject(type.decode(bytes), { defaults: true }),
  };
}

/** Replaces the socket of a predecessor. @throws config_invalid */
export async function serveGrpc(
  socket: string,
  handlers: Partial<Record<Method, Handler>>,
): Promise<Server> {
  const server = new Server({ 'grpc.enable_channelz': 0 });
  for (const [method, handler] of Object.entries(handlers)) {
    const [request, response] = METHODS[method as Method];
    const run = (call: ServerUnaryCall<never, object>, respond: sendUnaryData<object>): void => {
      const gone = new AbortController();
      call.once('cancelled', () => {
        gone.abort(new RingloadError('cancelled', 'the caller has given up'));
      });
      const caller = { deadlineMs: Number(call.getDeadline()), gone: gone.signal };
      Promise.resolve()
        .then(() => handler(call.request, caller))
        .then(
          (value) => respond(null, value),
          (thrown: unknown) => {
            const { code, message, retryable } = toRingloadError(thrown);
            const other = retryable ? status.UNAVAILABLE : status.FAILED_PRECONDITION;
            respond({ code: STATUS_BY_CODE[code] ?? other, details: message });
          },
        );
    };
    const decode = codecOf(request).decode as (bytes: Buffer) => never;
    server.register(method, run, codecOf(response).encode, decode, 'unary');
  }
  try {
    await mkdir(dirname(socket), { recursive: true, mode: 0o700 });
    await rm(socket, { force: true });
    await new Promise<void>((bound, fail) => {
      server.bindAsync(`unix:${socket}`, ServerCredentials.createInsecure(), (error) => {
        if (error) fail(error);
        else bound();
      });
    });
  } catch (cause) {
    const message = `listen at ${socket}: ${(cause as Error).message}`;
    throw new RingloadError('config_invalid', message, { cause });
  }
  return server;
}
