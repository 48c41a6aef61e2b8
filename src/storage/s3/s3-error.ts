// SPDX-License-Identifier: Apache-2.0
// Classifies S3 error responses as transient or permanent, and adds advice for the operator.
import type { PlatformError } from '#base/error'
import type { WebResponse } from '#base/port/backends'
import { formatRfc3339 } from '#base/text/rfc3339'
import { misconfigured, unreachable } from '../backend.ts'

/** Request details used in the advice. */
export interface RequestContext {
  readonly bucket: string
  readonly region: string
  readonly nowMs: number
}

const MESSAGE_CHARACTERS_MAX = 200

/** The text of the first element of that name, with its escapes. S3 nests no element in one of the same name. */
export const elementOf = (xml: string, name: string): string | undefined => new RegExp(`<${name}>([^<]*)</${name}>`).exec(xml)?.[1]

export const codeOf = ({ body }: WebResponse): string => elementOf(body.toString(), 'Code') ?? ''

/** The status, code and message of an error response, in parentheses. */
export function detailOf(response: WebResponse): string {
  const message = (elementOf(response.body.toString(), 'Message') ?? '').replaceAll(/\s+/g, ' ').slice(0, MESSAGE_CHARACTERS_MAX)
  return `(${[response.status, codeOf(response), message].filter((part) => part !== '').join(' ')})`
}

const ADVICE: ReadonlyMap<string, string> = new Map([
  ['InvalidAccessKeyId', 'the server does not know access_key'],
  ['SignatureDoesNotMatch', 'secret_key does not match access_key, or a proxy changes the request'],
  ['ExpiredToken', 'session_token has expired'],
  ['Unauthorized', 'the server does not accept access_key and secret_key'],
  ['InvalidTokenId', 'session_token does not match access_key'],
  ['InvalidToken', 'session_token does not match access_key'],
  ['AccessDenied', 'the key needs the permission PutObject, and for an archive also GetObject, DeleteObject and ListBucket'],
  ['InvalidObjectState', 'the object was moved to a storage class that must be restored before reading, such as Glacier'],
])

/** Corruption, a delay or a disconnect in transit, or a conflicting request. Servers send most of these with status 400. */
const TRANSIENT_CODES =
  /^(BadDigest|CrcMismatch|XAmzContentSHA256Mismatch|IncompleteBody|RequestTimeout|ExpiredRequest|ClientDisconnect|ConnectionClosedByRequester|OperationAborted|InternalError|KMS\.(KMSInternal|DependencyTimeout|KeyUnavailable)Exception)$/
/** A timeout, a conflict, and a proxy's status for a broken connection. */
const TRANSIENT_STATUSES: readonly number[] = [408, 409, 499]
const THROTTLING_CODES = /SlowDown|Throttl|RequestLimitExceeded|TooManyRequests/
const FULL_CODES = /(QuotaExceeded|StorageFull)$/

export function s3ErrorOf(response: WebResponse, context: RequestContext): PlatformError {
  const { status, headers } = response
  const xml = response.body.toString()
  const code = codeOf(response)
  const detail = detailOf(response)
  if (status === 429 || THROTTLING_CODES.test(code)) return unreachable(`the server asks for fewer requests ${detail}`, 'busy')
  if (status === 507 || FULL_CODES.test(code)) return unreachable(`the bucket or its server is full ${detail}`)
  if (status >= 500) return unreachable(`the server is ${status === 503 ? 'overloaded or out of service' : 'failing'} ${detail}`, 'busy')
  const region = String(headers['x-amz-bucket-region'] ?? elementOf(xml, 'Region') ?? '')
  if (region !== '' && region !== context.region && (status < 400 || /^AuthorizationHeaderMalformed$|Region|Location/.test(code)))
    return misconfigured(
      `the bucket is in the region ${region}, not in ${context.region}: set region = "${region}", and a url of that region or none ${detail}`,
    )
  if (status >= 300 && status < 400) {
    const target = elementOf(xml, 'Endpoint') ?? String(headers['location'] ?? 'another server').split('?', 1)[0]
    // Amazon sends 307 for some hours after a bucket is created.
    return (status === 307 ? unreachable : misconfigured)(
      `the server redirects to ${target}: set url and region to those of the bucket ${detail}`,
    )
  }
  if (code === 'RequestTimeTooSkewed') {
    const times = `it is ${formatRfc3339(context.nowMs)} here, and ${elementOf(xml, 'ServerTime') ?? headers['date']} there`
    return misconfigured(`the clocks of this node and of the server differ too much: ${times} ${detail}`)
  }
  if (TRANSIENT_STATUSES.includes(status) || TRANSIENT_CODES.test(code))
    return unreachable(`the server did not take the request this time ${detail}`)
  if (code === 'NoSuchBucket') return misconfigured(`there is no bucket ${context.bucket}: create it ${detail}`)
  if (code === '') return misconfigured(`this is not an S3 response: check url and addressing ${detail}`)
  if (code.startsWith('KMS.') || (code === 'AccessDenied' && /\bkms:/.test(xml)))
    return misconfigured(`the KMS key must be enabled, in the bucket's region, and allow kms:GenerateDataKey and kms:Decrypt ${detail}`)
  return misconfigured(`${ADVICE.get(code) ?? 'the server refuses'} ${detail}`, code === 'InvalidObjectState' ? 'cold' : undefined)
}
