/** The responses of WebHDFS that are used, and the checks of their form. */
import { MalformedDocument } from '../kit/failures.ts';
import { isCount, isText, jsonOf, listOf, membersOf } from '../kit/json.ts';

/** Only that of a file is sure to have a length and a time. */
export interface FileStatus {
  readonly type: string;
  readonly length: number;
  readonly modificationTime: number;
  readonly fileId?: number;
  readonly childrenNum?: number;
}

type NamedStatus = FileStatus & { readonly pathSuffix: string };

interface DataNode {
  readonly hostName: string;
  readonly ipAddr: string;
  readonly xferPort: number;
  readonly infoPort?: number;
  readonly infoSecurePort?: number;
}

interface Block {
  readonly locations: readonly DataNode[];
}

/** By their only member. */
export interface Documents {
  readonly FileStatus: FileStatus;
  readonly FileStatuses: { readonly FileStatus: readonly NamedStatus[] };
  readonly DirectoryListing: {
    readonly partialListing: Pick<Documents, 'FileStatuses'>;
    readonly remainingEntries: number;
  };
  readonly LocatedBlocks: { readonly locatedBlocks: readonly Block[] };
}

const CHECKS: Readonly<Record<keyof Documents, (value: unknown) => boolean>> = {
  FileStatus: isStatus,
  FileStatuses: (value) => listOf(isNamedStatus)(membersOf(value)['FileStatus']),
  DirectoryListing(value) {
    const { partialListing, remainingEntries } = membersOf(value);
    const statuses = membersOf(partialListing)['FileStatuses'];
    return isCount(remainingEntries) && CHECKS.FileStatuses(statuses);
  },
  LocatedBlocks: (value) => listOf(isBlock)(membersOf(value)['locatedBlocks']),
};

/** Undefined if the response is something else. @throws SyntaxError if it has a wrong form */
export function documentIn<Name extends keyof Documents>(
  text: string,
  name: Name,
): Documents[Name] | undefined {
  const value = text.startsWith('{') ? membersOf(jsonOf({ text }))[name] : undefined;
  if (value === undefined || CHECKS[name](value)) return value as Documents[Name] | undefined;
  throw new MalformedDocument(`a member of ${name} is missing or has a wrong type`);
}

function isStatus(value: unknown): value is FileStatus {
  const { type, length, modificationTime, fileId = 0, childrenNum = 0 } = membersOf(value);
  if (type !== 'FILE')
    return (type === 'DIRECTORY' || type === 'SYMLINK') && Number.isInteger(childrenNum);
  return isCount(length) && Number.isSafeInteger(modificationTime) && Number.isInteger(fileId);
}

function isNamedStatus(value: unknown): value is NamedStatus {
  return isText(membersOf(value)['pathSuffix']) && isStatus(value);
}

function isBlock(value: unknown): value is Block {
  return listOf(isDataNode)(membersOf(value)['locations']);
}

function isDataNode(value: unknown): value is DataNode {
  const { hostName, ipAddr, xferPort } = membersOf(value);
  return isText(hostName) && isText(ipAddr) && isCount(xferPort);
}
