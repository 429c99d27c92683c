/** Changes and reads a store past the cluster, as a colleague with its keys would. */
import {
  DeleteObjectCommand,
  GetObjectCommand,
  NoSuchKey,
  PutObjectCommand,
  S3Client,
} from '@aws-sdk/client-s3';
import type { SeaweedFs } from './seaweedfs.ts';

export interface DirectStore {
  put(key: string, body: string): Promise<unknown>;
  delete(key: string): Promise<unknown>;
  /** Undefined: there is no such object. */
  get(key: string): Promise<string | undefined>;
}

export function directWeed(weed: SeaweedFs): DirectStore {
  const { endpoint, accessKeyId, secretAccessKey, bucket: Bucket } = weed;
  const client = new S3Client({
    endpoint,
    region: 'us-east-1',
    forcePathStyle: true,
    credentials: { accessKeyId, secretAccessKey },
  });
  return {
    put: (Key, Body) => client.send(new PutObjectCommand({ Bucket, Key, Body })),
    delete: (Key) => client.send(new DeleteObjectCommand({ Bucket, Key })),
    get: async (Key) => {
      try {
        return await (
          await client.send(new GetObjectCommand({ Bucket, Key }))
        ).Body?.transformToString();
      } catch (thrown) {
        if (thrown instanceof NoSuchKey) return undefined;
        throw thrown;
      }
    },
  };
}
