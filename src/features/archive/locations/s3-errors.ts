// Classifies the errors of the AWS SDK, and turns them into messages that name the operation, the object and the remedy.

import { GlynError } from '../../../core/errors.ts'
import { hasDependencyText } from '../../../core/foreign-texts/dependencies.ts'
import { coldObject, deletionForbidden, permanentFailure, throttled } from './object-store.ts'

type Operation = 'ListObjectsV2' | 'PutObject' | 'GetObject' | 'DeleteObject'

interface S3Error extends NodeJS.ErrnoException {
  readonly $metadata?: { readonly httpStatusCode?: number }
  readonly $response?: { readonly headers?: Readonly<Record<string, string>> }
  readonly Region?: string
}

const permissions: Readonly<Record<Operation, string>> = {
  ListObjectsV2: 's3:ListBucket',
  PutObject: 's3:PutObject',
  GetObject: 's3:GetObject',
  DeleteObject: 's3:DeleteObject',
}
const credentialErrors = [
  'CredentialsProviderError',
  'InvalidAccessKeyId',
  'SignatureDoesNotMatch',
  'InvalidToken',
]
const regionErrors = [
  'AuthorizationHeaderMalformed',
  'IllegalLocationConstraintException',
  'InvalidRegionName',
]
/** These have a status of 4xx, but a retry can succeed. The SDK renews expired credentials and corrects for clock skew. */
const transientErrors = ['RequestTimeout', 'ExpiredToken', 'RequestTimeTooSkewed', 'BadDigest']
/** These come with a status of 400, 403 or 503. With server-side encryption, Amazon S3 passes on those of its key service. */
const throttlingErrors = /Throttl|^SlowDown|^TooManyRequests|^(Request|Bandwidth)LimitExceeded$/

export const statusOf = (error: unknown): number => (error as S3Error).$metadata?.httpStatusCode ?? 0

export const isMissingObject = (error: unknown): boolean =>
  statusOf(error) === 404 && (error as S3Error).name !== 'NoSuchBucket'

/** Cloudflare R2 refuses to overwrite or delete an object under a bucket lock. */
export const isLocked = (error: unknown): boolean => (error as S3Error).name === 'ObjectLockedByBucketPolicy'

export const isWrongRegion = (error: unknown): boolean =>
  [301, 307].includes(statusOf(error)) || regionErrors.includes((error as S3Error).name)

/** The bucket's region according to the response. It becomes part of a host name, so it must be a single label. */
export function regionNamedBy(error: unknown): string | undefined {
  const { $response, Region } = error as S3Error
  return [$response?.headers?.['x-amz-bucket-region'], Region].find(
    region => typeof region === 'string' && /^[a-z0-9][a-z0-9-]{0,62}$/i.test(region),
  )
}

function forbidsDeletion(error: S3Error): boolean {
  const status = statusOf(error)
  const isLock = [error, { message: error.name }].some(one => hasDependencyText(one, 'objectLock'))
  const isDenied = status === 403 && ![...credentialErrors, ...transientErrors].includes(error.name)
  return isDenied || status === 405 || (isLock && status >= 400 && status < 500)
}

function isPermanent(error: S3Error): boolean {
  const status = statusOf(error)
  if (transientErrors.includes(error.name) || [408, 409].includes(status)) return false
  const isUntrusted = /CERT|UNABLE_TO_VERIFY/.test(error.code ?? '')
  return (
    (status >= 300 && status < 500) || status === 501 || isUntrusted || credentialErrors.includes(error.name)
  )
}

function adviceFor(operation: Operation, error: S3Error): string | null {
  const status = statusOf(error)
  if (error.name === 'InvalidObjectState')
    return 'The object is in a cold storage class. Restore it (aws s3api restore-object), copy it back to the standard class, and remove the rule that moved it.'
  if (credentialErrors.includes(error.name))
    return 'Check the credentials: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, the profile or the role.'
  if (error.name === 'NoSuchBucket') return 'Check the name of the bucket, or create it.'
  // The service took the second bucket name in the path for a key.
  if (operation === 'ListObjectsV2' && error.name === 'NoSuchKey')
    return "The endpoint must not end with the bucket's name. Remove that from ?endpoint= or AWS_ENDPOINT_URL."
  if (isWrongRegion(error)) {
    const region = regionNamedBy(error)
    return `${region === undefined ? '' : `The bucket is in region ${region}. `}Check ?endpoint= and ?region= in the location.`
  }
  if (operation === 'PutObject' && status === 501)
    return 'The service must support conditional writes (If-None-Match). Use another service, or a folder.'
  if (error.name === 'AccessDenied')
    return `Check that the credentials have the permission ${permissions[operation]}.`
  return null
}

export function describeS3Error(operation: Operation, object: string, cause: unknown): GlynError {
  const error = cause as S3Error
  const status = statusOf(error)
  // A service's message is often just `UnknownError`, and that of a refused connection is empty.
  const parts = new Set([error.name, error.code, error.message?.replace(/\.$/, '')])
  const reason = [...parts].filter(part => part && part !== 'Error').join(': ')
  const advice = adviceFor(operation, error)
  // The service chooses this text, and it reaches terminals.
  const shown = reason.replace(/[\p{Cc}\s]+/gu, ' ')
  const message = `${operation} ${object}: ${shown}${status === 0 ? '' : `, status ${status}`}${advice === null ? '' : `. ${advice}`}`
  if (error.name === 'InvalidObjectState') return coldObject(message, cause)
  if (status === 429 || throttlingErrors.test(error.name)) return throttled(message, cause)
  if (operation === 'DeleteObject' && forbidsDeletion(error)) return deletionForbidden(message, cause)
  return isPermanent(error)
    ? permanentFailure(message, cause)
    : new GlynError('UNAVAILABLE', message, { cause })
}
