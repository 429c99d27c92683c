/**
 * What it means when the AWS chain gives no credentials. The bucket has got no request then, so the error
 * names the source: STS, SSO, a program, or the endpoint of a container. It repeats no text of theirs.
 */
import { RingloadError } from '../../base/errors.ts';
import type { UnderStoreDependencies } from '../dependencies.ts';
import { classifyFailure, statusOf, tokenOf, type ServiceError } from '../kit/failures.ts';
import type { CredentialSource } from '../kit/protocol.ts';

type Environment = UnderStoreDependencies['env'];

interface Cause {
  readonly text: string;
  readonly remedy: string;
  /** The same request may succeed in a moment. */
  readonly isPassing?: boolean;
}

/** They have the status 400. AWS's SDKs retry the first two, and kubelet replaces an expired token. */
const PASSING_AT_STS = /^(?:IDPCommunicationError|InvalidIdentityToken|ExpiredToken|Throttling)/;
/** The SDK wraps an error of SSO's portal, and keeps only its text. */
const OF_SSO_PORTAL = /^(\w*(?:Exception|Error|Unknown)): /;
const SSO_AWAY = 'if this lasts, check that the peer reaches SSO';
const NO_LOGIN: Cause = {
  text: 'the SSO login of the AWS profile is missing or has expired',
  remedy: "run aws sso login as the peer's user, on every peer",
};
const NO_RENEWAL: Cause = {
  text: 'SSO does not renew the login of the AWS profile at the moment',
  remedy: SSO_AWAY,
  isPassing: true,
};

const FOR_POD =
  "bind a role to the pod's service account, by EKS Pod Identity or the annotation eks.amazonaws.com/role-arn, or give the peer AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
const FOR_HOST = 'give the peer AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE';

/** The source that the chain is going to ask, by the order in which it reads the variables. */
export function sourceOfChain(env: Environment): CredentialSource {
  const { AWS_PROFILE: profile, AWS_ROLE_ARN: role = '' } = env;
  const isPod = Boolean(env['KUBERNETES_SERVICE_HOST']);
  if (profile) {
    const remedy = `check the profile '${profile}' with aws sts get-caller-identity, as the peer's user`;
    return { name: `the AWS profile '${profile}'`, remedy };
  }
  if (env['AWS_WEB_IDENTITY_TOKEN_FILE'])
    return { name: `STS, for the role ${role}`, remedy: 'check that the peer reaches STS' };
  if (!hasContainerEndpoint(env)) {
    return {
      name: "the default AWS profile or the instance's metadata service",
      remedy: `${isPod ? FOR_POD : FOR_HOST}, or set credentials=anonymous for a public bucket`,
    };
  }
  if (!isPod && !env['AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE'])
    return { name: "the container's endpoint", remedy: 'check the role of the task' };
  return {
    name: 'the agent of EKS Pod Identity',
    remedy:
      "check that the agent runs on the node, and that the role of the pod's service account trusts pods.eks.amazonaws.com",
  };
}

function hasContainerEndpoint(env: Environment): boolean {
  return Boolean(
    env['AWS_CONTAINER_CREDENTIALS_FULL_URI'] || env['AWS_CONTAINER_CREDENTIALS_RELATIVE_URI'],
  );
}

export function credentialsError(
  thrown: unknown,
  path: string,
  env: Environment,
  isRenewalDown: boolean,
): RingloadError {
  if (thrown instanceof RingloadError) return thrown;
  const found = causeOf(thrown as Error, env);
  const cause = found === NO_LOGIN && isRenewalDown ? NO_RENEWAL : found;
  if (!cause) {
    const action = `reach STS for the credentials of ${path}`;
    return classifyFailure(thrown, action, { byCode: {}, byStatus: {} }).error;
  }
  const { text, remedy, isPassing } = cause;
  const details = { remedy, ...(isPassing && { passing: true }) };
  return new RingloadError('ufs_credentials', `store ${path}: ${text}: ${remedy}`, { details });
}

/** Undefined for an error of the network. */
function causeOf(error: NodeJS.ErrnoException & ServiceError, env: Environment): Cause | undefined {
  const status = statusOf(error);
  if (status >= 400) {
    const code = tokenOf(error.Code) ?? tokenOf(error.name) ?? 'Unknown';
    const isPassing = status >= 500 || status === 429 || PASSING_AT_STS.test(code);
    return {
      text: `STS responds with ${code} (HTTP ${status}) for the role ${env['AWS_ROLE_ARN'] ?? 'of the AWS profile'}`,
      remedy: isPassing
        ? 'if this lasts, check the identity provider of the role, and the token or keys of the peer'
        : "allow the peer's identity, such as its service account, in the trust policy of the role",
      isPassing,
    };
  }
  if (error.syscall === 'open') {
    const text = `the token file ${error.path ?? ''} cannot be read (${error.code ?? ''})`;
    return { text, remedy: "let the peer's user read it; a pod needs an fsGroup for that" };
  }
  return error.name.endsWith('ProviderError') ? causeInChain(error.message, env) : undefined;
}

function causeInChain(message: string, env: Environment): Cause {
  const ofPortal = OF_SSO_PORTAL.exec(message)?.[1];
  if (/sso login/i.test(message) || ofPortal === 'UnauthorizedException') return NO_LOGIN;
  if (ofPortal !== undefined || /\bsso/i.test(message)) {
    const isPassing = /TooManyRequests|Internal|Error$|Unknown/.test(ofPortal ?? '');
    return {
      text: `SSO gives no credentials for the AWS profile${ofPortal === undefined ? '' : ` (${ofPortal})`}`,
      remedy: isPassing
        ? SSO_AWAY
        : 'check the sso_ settings of the profile, and that its user has that role',
      isPassing,
    };
  }
  const { name, remedy } = sourceOfChain(env);
  return hasContainerEndpoint(env)
    ? { text: `${name} gives no credentials`, remedy: `if this lasts, ${remedy}`, isPassing: true }
    : { text: 'no credentials could be loaded', remedy };
}
