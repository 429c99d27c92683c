/** The Hugging Face hub, or a mirror of it. */
import { bucketFault, ENDPOINT_WITH_PATH, RESPONSE_CHECKSUMS, type StoreKind } from '../kind.ts';

const settings = { endpoint: ENDPOINT_WITH_PATH, responseChecksums: RESPONSE_CHECKSUMS } as const;

export const HUB: StoreKind<typeof settings> = {
  title: 'the Hugging Face hub',
  schemes: ['hf'],
  form: 'hf://org[/name]',
  pathFault: bucketFault,
  mountOf: ({ authority, key }) =>
    authority === 'datasets' ? `hf://datasets/${key.split('/')[0] ?? ''}` : `hf://${authority}`,
  settings,
  credentials: { absent: 'the token in HF_TOKEN, if it is set', one: 'an access token' },
  ignores: ['region', 'forcePathStyle', 'requestPayer', 'writes'],
  variables: ['HF_TOKEN'],
  hasNoListing: (path) => !/^hf:\/\/(?:datasets\/|(?!datasets\/))[^/]+\/[^/]/.test(path),
  isPrivate: ({ credentials }, env) =>
    credentials ? credentials.kind !== 'anonymous' : Boolean(env['HF_TOKEN']?.trim()),
  secrets: [['hf_', /(\bhf_)[A-Za-z0-9]{30,}/g]],
  advice: { ufs_forbidden: 'give the token access to the repository' },
  async open(mount, dependencies) {
    const { HubUnderStore } = await import('./hub-under-store.ts');
    return new HubUnderStore(mount, dependencies);
  },
};
