/** What the S3 clients of a program find in its environment and in its profile, in the order of the AWS SDKs. */
import type { KeyPair } from '../../../auth/job-credentials.ts';

export interface S3Settings {
  readonly endpoint: string | undefined;
  readonly key: KeyPair | undefined;
  /** Runs the profile's `credential_process`. Undefined: it has none, or that gives no key pair. */
  readonly askProcess: () => Promise<KeyPair | undefined>;
}

export async function s3SettingsIn(env: NodeJS.ProcessEnv): Promise<S3Settings> {
  const { parseKnownFiles } = await import('@smithy/core/config');
  const [filepath, configFilepath] = [env['AWS_SHARED_CREDENTIALS_FILE'], env['AWS_CONFIG_FILE']];
  const files = { ...(filepath && { filepath }), ...(configFilepath && { configFilepath }) };
  const sections = await parseKnownFiles(files);
  const name = env['AWS_PROFILE'] || env['AWS_DEFAULT_PROFILE'] || 'default';
  const profile = sections[name] ?? {};
  const endpoint = [
    env['AWS_ENDPOINT_URL_S3'],
    env['AWS_ENDPOINT_URL'],
    sections[`services.${profile['services'] ?? ''}`]?.['s3.endpoint_url'],
    profile['endpoint_url'],
    // Those of s5cmd, of fsspec and of the Rust crate object_store.
    env['S3_ENDPOINT_URL'],
    env['FSSPEC_S3_ENDPOINT_URL'],
    env['AWS_ENDPOINT'],
  ].find(Boolean);
  const key =
    keyOf(env['AWS_ACCESS_KEY_ID'], env['AWS_SECRET_ACCESS_KEY']) ??
    keyOf(profile['aws_access_key_id'], profile['aws_secret_access_key']);
  const askProcess = async (): Promise<KeyPair | undefined> => {
    const { fromProcess } = await import('@aws-sdk/credential-provider-process');
    const given = await fromProcess({ ...files, profile: name })().catch(() => undefined);
    return keyOf(given?.accessKeyId, given?.secretAccessKey);
  };
  return { endpoint, key, askProcess };
}

function keyOf(id: string | undefined, secret: string | undefined): KeyPair | undefined {
  return id && secret ? { id, secret } : undefined;
}
