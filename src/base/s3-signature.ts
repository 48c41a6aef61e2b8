// SPDX-License-Identifier: Apache-2.0
// AWS Signature Version 4 for S3-compatible servers.

import type { Hashing } from './port/hashing.ts'
import { percentDecoded } from './text/percent-decoded.ts'
import { formatRfc3339 } from './text/rfc3339.ts'

export interface S3Key {
  readonly accessKey: string
  readonly secretKey: string
  /** Set for temporary credentials. */
  readonly sessionToken?: string | undefined
  readonly region: string
}

export interface S3Request {
  readonly method: string
  readonly url: URL
  /** By name in lower case. All of them are signed. */
  readonly headers: Readonly<Record<string, string>>
  /** Hash of the body. If absent, the payload is unsigned. */
  readonly sha256?: Buffer
}

const ALGORITHM = 'AWS4-HMAC-SHA256'

/** Returns the complete request headers, including Authorization. */
export function signS3(hashing: Hashing, nowMs: number, key: S3Key, { method, url, headers, sha256 }: S3Request): Record<string, string> {
  const time = formatRfc3339(nowMs).replaceAll(/[-:]|\.\d+/g, '')
  const bodyHash = sha256?.toString('hex') ?? 'UNSIGNED-PAYLOAD'
  const signed: Record<string, string> = { ...headers, host: url.host, 'x-amz-content-sha256': bodyHash, 'x-amz-date': time }
  if (key.sessionToken !== undefined) signed['x-amz-security-token'] = key.sessionToken
  const names = Object.keys(signed).sort()
  const path = url.pathname.split('/').map((part) => escapeForS3(percentDecoded(part.replaceAll('+', ' '))))
  const query = [...new Set(url.searchParams.keys())]
    .sort()
    .map((name) => `${escapeForS3(name)}=${escapeForS3(url.searchParams.get(name) ?? '')}`)
  const lines = names.map((name) => `${name}:${signed[name]?.trim()}\n`)
  const canonical = [method, path.join('/'), query.join('&'), lines.join(''), names.join(';'), bodyHash].join('\n')
  const scope = [time.slice(0, 8), key.region, 's3', 'aws4_request']
  const content = [ALGORITHM, time, scope.join('/'), hashing.hash('sha256', Buffer.from(canonical)).toString('hex')].join('\n')
  const signature = [...scope, content].reduce<Buffer>(
    (secret, text) => hashing.hmac('sha256', secret, text),
    Buffer.from(`AWS4${key.secretKey}`),
  )
  const credential = [key.accessKey, ...scope].join('/')
  return {
    ...signed,
    authorization: `${ALGORITHM} Credential=${credential}, SignedHeaders=${names.join(';')}, Signature=${signature.toString('hex')}`,
  }
}

/** Percent-encodes everything except the unreserved characters of RFC 3986. */
export const escapeForS3 = (text: string): string =>
  encodeURIComponent(text).replaceAll(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`)

/** Infers the region from an AWS, Cloudflare or Backblaze host name. Other servers default to us-east-1. */
export function regionOfHost(host: string): string {
  if (host.endsWith('.r2.cloudflarestorage.com')) return 'auto'
  const named = /[.-]([a-z]{2,4}(?:-[a-z]+)+-\d+)\.(?:vpce\.)?(?:amazonaws\.com(?:\.cn)?|backblazeb2\.com)$/.exec(host)?.[1]
  return named?.replace(/^fips-/, '') ?? 'us-east-1'
}
