/** A MinIO server with one drive, on loopback. `tests/e2e/extended/install-minio.sh` installs the program. */
import { existsSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import type { TlsFiles } from '../../../../src/base/tls-files.ts';
import { Child, cleanEnvironment } from '../../../support/child.ts';
import { freePort } from '../../../support/free-port.ts';
import { tempFolder } from '../../../support/temp-folder.ts';
import { waitFor } from '../../../support/wait-for.ts';
import type { RealStore } from './real-store.ts';

const MINIO = join(process.cwd(), '.cache/minio/bin/minio');
const KEYS = { accessKeyId: 'ringload-test', secretAccessKey: 'ringload-test-secret' };

interface Minio extends RealStore {
  /** Ends the process, and keeps its objects and its address. */
  turnOff(): Promise<void>;
  turnOn(): Promise<void>;
}

/** Why MinIO cannot be started here; undefined when it can. */
export function minioMissing(): string | undefined {
  return existsSync(MINIO) ? undefined : 'MinIO: run tests/e2e/extended/install-minio.sh';
}

/** @param tls its certificate, whose authority this process has to trust */
export async function startMinio(tls?: TlsFiles): Promise<Minio> {
  const folder = await tempFolder('minio');
  const address = `127.0.0.1:${await freePort()}`;
  const endpoint = `${tls ? 'https' : 'http'}://${address}`;
  if (tls) {
    await cp(tls.certFile, join(folder.path, '.minio/certs/public.crt'));
    await cp(tls.keyFile, join(folder.path, '.minio/certs/private.key'));
  }
  const isReady = async (): Promise<boolean> =>
    (await fetch(`${endpoint}/minio/health/cluster`, { signal: AbortSignal.timeout(2_000) })).ok;
  let child: Child | undefined;
  const turnOn = async (): Promise<void> => {
    const started = await Child.start({
      command: MINIO,
      args: ['server', '--quiet', '--address', address, join(folder.path, 'data')],
      env: cleanEnvironment({
        HOME: folder.path,
        MINIO_ROOT_USER: KEYS.accessKeyId,
        MINIO_ROOT_PASSWORD: KEYS.secretAccessKey,
        MINIO_BROWSER: 'off',
        // With these it contacts no other host.
        MINIO_UPDATE: 'off',
        MINIO_CALLHOME_ENABLE: 'off',
      }),
      cwd: folder.path,
    });
    child = started;
    const what = `MinIO to serve ${endpoint}`;
    await waitFor(isReady, { what, deadlineMs: 60_000, context: () => started.logs() });
  };
  const turnOff = async (): Promise<void> => {
    await child?.stop();
  };
  const stop = async (): Promise<void> => {
    await turnOff();
    await folder[Symbol.asyncDispose]();
  };
  try {
    await turnOn();
  } catch (error) {
    await stop();
    throw error;
  }
  return { name: 'minio', endpoint, ...KEYS, turnOff, turnOn, stop, [Symbol.asyncDispose]: stop };
}
