// SPDX-License-Identifier: Apache-2.0
// Signed requests to one bucket, for archives and the S3 sink.

import { Semaphore } from '#base/async/semaphore'
import { untilAborted } from '#base/async/until-aborted'
import type { PlatformError } from '#base/error'
import type { WebClient, WebResponse } from '#base/port/backends'
import type { FileReader } from '#base/port/file-reader'
import { amazonEndpoint, isAmazonHost } from '#base/s3-credentials'
import { ENCRYPTION_HEADER, encryptionHeaders, type S3Encryption } from '#base/s3-encryption'
import { escapeForS3, regionOfHost, type S3Key, signS3 } from '#base/s3-signature'
import { redactor } from '#base/secret/redaction'
import { type ArchiveLocation, type BackendDeps, misconfigured, type Transfer } from '../backend.ts'
import { keyOfNodeRole, type NodeRole } from './node-role.ts'
import { codeOf, s3ErrorOf } from './s3-error.ts'
import { TemporaryCredentials } from './temporary-credentials.ts'
import { assumeRole, type WebIdentity } from './web-identity.ts'

export interface BucketRequest {
  readonly method: 'GET' | 'PUT' | 'DELETE'
  /** Object key, or '' for the bucket itself. */
  readonly key: string
  readonly query?: Readonly<Record<string, string>>
  readonly headers?: Readonly<Record<string, string>>
  readonly body?: readonly Buffer[]
  readonly answerBytesMax?: number
}

const REQUESTS_MAX = 16
/** Minimum response size limit, enough for a listing page or an error. */
const RESPONSE_BYTES = 4 * 1024 * 1024

export interface BucketAddress {
  /** For error messages. */
  readonly name: string
  /** Base URL of object keys, without a trailing '/'. */
  readonly url: string
  readonly key: S3Key | WebIdentity | NodeRole
  readonly encryption: S3Encryption
  /** CA certificates in PEM; undefined for the Node.js defaults. */
  readonly authority: string | undefined
  /** For TLS, instead of the host of `url`. It does not apply to STS. */
  readonly serverName?: string | undefined
}

type BucketPorts = Pick<BackendDeps, 'backends' | 'hashing' | 'clock'>

export function archiveAddress(location: ArchiveLocation, files: FileReader): BucketAddress {
  const { bucket = '', accessKey = '', secretKey = '', sessionToken, webIdentityTokenFile, roleArn, stsUrl, authority } = location
  const { protocol, host, hostname } = new URL(location.url ?? amazonEndpoint('s3', location.region))
  // Amazon's wildcard certificate does not cover bucket names with dots.
  const isVirtual =
    location.addressing === undefined ? isAmazonHost(hostname) && /^[a-z0-9-]+$/.test(bucket) : location.addressing === 'virtual'
  // Provider consoles show URLs that already include the bucket.
  const namesBucket = hostname.startsWith(`${bucket}.s3`) && location.addressing !== 'path'
  const url = namesBucket ? `${protocol}//${host}` : isVirtual ? `${protocol}//${bucket}.${host}` : `${protocol}//${host}/${bucket}`
  const region = location.region ?? regionOfHost(hostname)
  const key =
    webIdentityTokenFile === undefined
      ? { accessKey, secretKey, sessionToken, region }
      : { readToken: () => files.read(webIdentityTokenFile), roleArn, stsUrl, region }
  const role = location.nodeRole && { source: location.nodeRole, region }
  return { name: bucket, url, key: role ?? key, encryption: location, authority }
}

function credentialsOf(ports: BucketPorts, client: WebClient, key: BucketAddress['key']): S3Key | TemporaryCredentials {
  if ('accessKey' in key) return key
  return new TemporaryCredentials(ports.clock, () => ('source' in key ? keyOfNodeRole(ports, key) : assumeRole(ports.clock, client, key)))
}

export class Bucket {
  readonly #ports: BucketPorts
  readonly #address: BucketAddress
  readonly #client: WebClient
  readonly #credentials: S3Key | TemporaryCredentials
  readonly #slots = new Semaphore(REQUESTS_MAX)

  constructor(ports: BucketPorts, address: BucketAddress) {
    this.#ports = ports
    this.#address = address
    this.#client = ports.backends.web(address.authority)
    this.#credentials = credentialsOf(ports, this.#client, address.key)
  }

  /** Rejects with configInvalid when an operator has to act. `keepsExisting` needs a server with conditional writes. */
  async put(key: string, contentType: string, body: readonly Buffer[], transfer: Transfer, { keepsExisting = false } = {}): Promise<void> {
    const encryption = encryptionHeaders(this.#address.encryption)
    const headers = { 'content-type': contentType, ...encryption, ...(keepsExisting && { 'if-none-match': '*' }) }
    const response = await this.send({ method: 'PUT', key, headers, body }, transfer)
    if (keepsExisting && response.status === 412) return
    // S3 acknowledges with an ETag and no body. A web page may have an ETag too. With SSE-KMS it is not the MD5, so it is not compared.
    if (response.status !== 200 || response.headers['etag'] === undefined || response.body.toString().trim() !== '')
      throw this.errorOf(response)
    const wanted = encryption[ENCRYPTION_HEADER]
    if (wanted !== undefined && response.headers[ENCRYPTION_HEADER] !== wanted)
      throw misconfigured(`the server has stored ${key} without confirming ${wanted} encryption: enable it there, or unset encryption`)
  }

  /** Resolves for any HTTP status. Uploads carry two digests, because some servers ignore the SHA-256 and Object Lock requires the MD5. */
  async send(
    { method, key, query = {}, headers = {}, body = [], answerBytesMax = 0 }: BucketRequest,
    { signal, progressed }: Transfer,
  ): Promise<WebResponse> {
    const { backends, hashing, clock } = this.#ports
    const path = key === '' ? '' : `/${key.split('/').map(escapeForS3).join('/')}`
    const url = new URL(this.#address.url + path)
    url.search = Object.entries(query)
      .map(([name, value]) => `${name}=${escapeForS3(value)}`)
      .join('&')
    const sha256 = await backends.digest('sha256', body)
    const md5 = method === 'PUT' ? { 'content-md5': (await backends.digest('md5', body)).toString('base64') } : {}
    const send = (credentials: S3Key): Promise<WebResponse> => {
      const signed = signS3(hashing, clock.realtime(), credentials, { method, url, headers: { ...headers, ...md5 }, sha256 })
      return this.#client.send(
        {
          method,
          url,
          headers: signed,
          body,
          progressed,
          serverName: this.#address.serverName,
          answerBytesMax: Math.max(answerBytesMax, RESPONSE_BYTES),
        },
        signal,
      )
    }
    return await this.#slots.run(() => this.#withCredentials(send, signal), { signal })
  }

  /** Temporary credentials may be revoked before they expire, so a rejected request is repeated once with new ones. */
  async #withCredentials(send: (key: S3Key) => Promise<WebResponse>, signal: AbortSignal, mayRetry = true): Promise<WebResponse> {
    const credentials = this.#credentials
    if (!(credentials instanceof TemporaryCredentials)) return await send(credentials)
    const key = await untilAborted(signal, credentials.key())
    const response = await send({ ...key, region: this.#address.key.region })
    if (response.status < 400) return response
    if (mayRetry && ([401, 403].includes(response.status) || /Token/.test(codeOf(response)))) {
      credentials.discard(key)
      return await this.#withCredentials(send, signal, false)
    }
    // Callers redact only the secrets of their settings.
    return { ...response, body: Buffer.from(redactor([key.secretKey, key.sessionToken])(response.body.toString())) }
  }

  errorOf(response: WebResponse): PlatformError {
    return s3ErrorOf(response, { bucket: this.#address.name, region: this.#address.key.region, nowMs: this.#ports.clock.realtime() })
  }

  close(): void {
    this.#client.close()
  }
}
