// SPDX-License-Identifier: Apache-2.0
// Credentials of the node's IAM role from AWS's providers, which take their endpoints from the standard AWS_… variables. Each call has a
// new provider, because a provider's cache would return credentials that S3 has just rejected.
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { loadOptional } from '#base/optional-package'
import type { TemporaryKey } from '#base/port/backends'
import type { RoleSource } from '#base/s3-credentials'

const ignore = (): void => {}
/** The callers retry and log. By default, the providers write to the console. */
const OPTIONS = { timeout: 3_000, maxRetries: 0, logger: { debug: ignore, info: ignore, warn: ignore, error: ignore } }

const INSTANCE_ADVICE: ReadonlyMap<unknown, string> = new Map([
  [401, 'no IMDSv2 token has arrived; a container needs a hop limit of 2'],
  [403, 'instance metadata is turned off'],
  [404, 'the instance has no IAM role'],
])

export async function fetchNodeRole(source: RoleSource): Promise<TemporaryKey> {
  const provider = await (source === 'instance' ? instanceProvider() : containerProvider())
  const { accessKeyId, secretAccessKey, sessionToken, expiration } = await provider().catch((error: unknown) => {
    throw new Error(reasonOf(error))
  })
  const expiresAtMs = Number(expiration)
  if (sessionToken === undefined || Number.isNaN(expiresAtMs)) throw new Error('the response lacks a session token or a valid expiry')
  return { accessKey: accessKeyId, secretKey: secretAccessKey, sessionToken, expiresAtMs }
}

async function instanceProvider() {
  // The SDK checks this in its provider chain, which is not used here.
  if (process.env['AWS_EC2_METADATA_DISABLED']?.toLowerCase() === 'true')
    throw new PlatformError(ERROR_CODES.configInvalid, 'AWS_EC2_METADATA_DISABLED is set')
  const { fromInstanceMetadata } = await loadOptional('@smithy/credential-provider-imds', () => import('@smithy/credential-provider-imds'))
  return fromInstanceMetadata(OPTIONS)
}

async function containerProvider() {
  const { fromHttp } = await loadOptional('@aws-sdk/credential-provider-http', () => import('@aws-sdk/credential-provider-http'))
  try {
    return fromHttp(OPTIONS)
  } catch (error) {
    throw new PlatformError(ERROR_CODES.configInvalid, reasonOf(error))
  }
}

function reasonOf(error: unknown): string {
  // The parser's message quotes the response, which may have a secret.
  if (error instanceof SyntaxError) return 'the response is not JSON'
  const { statusCode, code, Code } = error as Readonly<Record<string, unknown>>
  const detail = statusCode ?? code ?? Code
  return `${INSTANCE_ADVICE.get(statusCode) ?? messageOf(error).replaceAll(/\s+/g, ' ')}${detail === undefined ? '' : ` (${detail})`}`
}
