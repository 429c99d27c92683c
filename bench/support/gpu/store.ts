/** A new MinIO with one bucket, and s5cmd as its client. */
import { startMinio } from '../../../tests/e2e/extended/support/minio.ts';
import { clientEnv, conditions } from '../conditions.ts';
import { runToEnd } from '../fuse/data-set.ts';
import { s5cmdProgram } from '../tools.ts';

export const BUCKET = 'bench';
/** s5cmd's default of 5 parts at once would leave most cores idle with a single large file. */
const COPY = ['cp', '--concurrency', '16'];

export interface Store extends AsyncDisposable {
  readonly endpoint: string;
  /** The keys and the certificate, for any client. */
  readonly env: Readonly<Record<string, string>>;
  upload(directory: string, prefix: string): Promise<unknown>;
  download(prefix: string, directory: string): Promise<unknown>;
}

export async function startStore(): Promise<Store> {
  await using stack = new AsyncDisposableStack();
  const minio = stack.use(await startMinio(conditions().certificates));
  const { endpoint } = minio;
  const env = {
    ...clientEnv(),
    AWS_ACCESS_KEY_ID: minio.accessKeyId,
    AWS_SECRET_ACCESS_KEY: minio.secretAccessKey,
    AWS_REGION: 'us-east-1',
  };
  const s5cmd = (...words: string[]): Promise<string> =>
    runToEnd([s5cmdProgram(), '--log', 'error', '--endpoint-url', endpoint, ...words], env);
  await s5cmd('mb', `s3://${BUCKET}`);
  const owned = stack.move();
  return {
    endpoint,
    env,
    upload: (directory, prefix) => s5cmd(...COPY, `${directory}/`, `s3://${BUCKET}/${prefix}/`),
    download: (prefix, directory) => s5cmd(...COPY, `s3://${BUCKET}/${prefix}/*`, `${directory}/`),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}
