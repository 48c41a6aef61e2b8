// SPDX-License-Identifier: Apache-2.0
// Exchanges an OIDC token for temporary S3 credentials (STS AssumeRoleWithWebIdentity).
import { messageOf, type PlatformError } from '#base/error'
import type { TemporaryKey, WebClient, WebResponse } from '#base/port/backends'
import type { Clock } from '#base/port/clock'
import { amazonEndpoint } from '#base/s3-credentials'
import { redactor } from '#base/secret/redaction'
import { secretOfFile } from '#base/secret/reference'
import { parseRfc3339 } from '#base/text/rfc3339'
import { misconfigured, unreachable } from '../backend.ts'
import { codeOf, detailOf, elementOf } from './s3-error.ts'

export interface WebIdentity {
  readonly region: string
  /** Called for every exchange, because the platform rotates the token. */
  readToken(): Promise<Uint8Array>
  /** Servers other than Amazon's may take the role from the token. */
  readonly roleArn: string | undefined
  /** Undefined for Amazon's regional endpoint. */
  readonly stsUrl: string | undefined
}

const TIMEOUT_MS = 10_000
const RESPONSE_BYTES_MAX = 256 * 1024
/** STS sends these with status 400. The platform replaces an expired token by itself. */
const TRANSIENT_CODES = /^(IDPCommunicationError|Throttling|RequestLimitExceeded|ExpiredToken)/

export async function assumeRole(clock: Clock, client: WebClient, identity: WebIdentity): Promise<TemporaryKey> {
  const token = await identity.readToken().then(
    (content) => secretOfFile('web_identity_token_file', content),
    (error) => Promise.reject(misconfigured(`web_identity_token_file: ${messageOf(error)}`)),
  )
  if (token === '') throw misconfigured('web_identity_token_file is empty')
  const response = await post(clock, client, identity, token)
  const xml = response.body.toString()
  const field = (name: string): string => elementOf(xml, name)?.trim() ?? ''
  const key = { accessKey: field('AccessKeyId'), secretKey: field('SecretAccessKey'), sessionToken: field('SessionToken') }
  const expiresAtMs = parseRfc3339(field('Expiration'))
  if (response.status !== 200 || expiresAtMs === undefined || Object.values(key).includes(''))
    throw stsErrorOf({ ...response, body: Buffer.from(redactor([token])(xml)) })
  return { ...key, expiresAtMs }
}

/** The request is unsigned: the token authenticates it. */
async function post(clock: Clock, client: WebClient, identity: WebIdentity, token: string): Promise<WebResponse> {
  const { roleArn, region, stsUrl = amazonEndpoint('sts', region) } = identity
  const url = new URL(stsUrl)
  const form = new URLSearchParams({
    Action: 'AssumeRoleWithWebIdentity',
    Version: '2011-06-15',
    RoleSessionName: 'robustmq',
    WebIdentityToken: token,
    ...(roleArn !== undefined && { RoleArn: roleArn }),
  })
  const body = Buffer.from(form.toString())
  const headers = { 'content-type': 'application/x-www-form-urlencoded', 'content-length': String(body.length) }
  const call = new AbortController()
  const timer = clock.after(TIMEOUT_MS, () => call.abort())
  try {
    return await client.send({ method: 'POST', url, headers, body: [body], answerBytesMax: RESPONSE_BYTES_MAX }, call.signal)
  } catch (error) {
    throw unreachable(`STS at ${url.origin}: ${call.signal.aborted ? `no answer within ${TIMEOUT_MS} ms` : messageOf(error)}`)
  } finally {
    timer.cancel()
  }
}

function stsErrorOf(response: WebResponse): PlatformError {
  const [code, detail] = [codeOf(response), detailOf(response)]
  if (response.status >= 500 || [408, 429].includes(response.status) || TRANSIENT_CODES.test(code))
    return unreachable(`STS issued no credentials ${detail}`)
  if (code === '') return misconfigured(`this is not an STS response: check sts_url ${detail}`)
  return misconfigured(`STS rejects the web identity: check the token, role_arn and the role's trust policy ${detail}`)
}
