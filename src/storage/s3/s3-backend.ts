// SPDX-License-Identifier: Apache-2.0
// An archive in a bucket. Uses only operations that every S3 server supports: PUT, ranged GET, single-object DELETE and ListObjectsV2.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { WebResponse } from '#base/port/backends'
import type { ByteRange, StoredObject } from '#contract/client/pack-store'
import { type ArchiveLocation, type Backend, type BackendDeps, isObjectName, PAGE_OBJECTS, type Transfer, unreachable } from '../backend.ts'
import { archiveAddress, Bucket } from './bucket.ts'
import { codeOf, elementOf } from './s3-error.ts'

/** Concurrent requests per call. */
const REQUESTS_AT_ONCE = 4
/** Listings do not show the archive tiers of INTELLIGENT_TIERING, so only a read reveals those. */
const COLD_CLASSES = ['GLACIER', 'DEEP_ARCHIVE']

export class S3Backend implements Backend {
  readonly #bucket: Bucket
  /** Empty, or with a '/' at its end. */
  readonly #prefix: string

  constructor(deps: BackendDeps, location: ArchiveLocation) {
    this.#bucket = new Bucket(deps, archiveAddress(location, deps.files))
    this.#prefix = location.prefix?.replace(/\/?$/, '/') ?? ''
  }

  async put(name: string, parts: readonly Buffer[], transfer: Transfer): Promise<void> {
    await this.#bucket
      .put(this.#prefix + name, 'application/octet-stream', parts, transfer)
      .catch((error: unknown) => this.#diagnoseReset(error, name, transfer))
  }

  async read(name: string, ranges: readonly ByteRange[], transfer: Transfer): Promise<readonly Buffer[] | undefined> {
    const end = ranges.reduce((last, { offset, length }) => Math.max(last, offset + length), 0)
    /** Set if the server ignores the Range header. */
    let whole: Buffer | undefined
    const buffers = await mapConcurrently(ranges, async ({ offset, length }) => {
      if (whole === undefined) {
        const headers = { range: `bytes=${offset}-${offset + length - 1}` }
        const response = await this.#bucket.send({ method: 'GET', key: this.#prefix + name, headers, answerBytesMax: end }, transfer)
        if (response.status !== 200 || response.headers['etag'] === undefined) return this.#rangeIn(response, { offset, length })
        whole = response.body
      }
      // Copy, so that the caller does not retain the whole object.
      return Buffer.from(whole.subarray(offset, offset + length))
    })
    return buffers.every((buffer) => buffer !== undefined) ? buffers : undefined
  }

  async list(prefix: string, after: string, transfer: Transfer): Promise<readonly StoredObject[]> {
    const query = { 'list-type': '2', 'max-keys': `${PAGE_OBJECTS}`, prefix: this.#prefix + prefix }
    let from: Readonly<Record<string, string>> = after < prefix || after === '' ? {} : { 'start-after': this.#prefix + after }
    // A page may be empty or hold only foreign objects without being the last.
    for (;;) {
      const response = await this.#bucket.send({ method: 'GET', key: '', query: { ...query, ...from } }, transfer)
      const xml = response.body.toString()
      if (response.status !== 200 || !xml.includes('</ListBucketResult>')) throw this.#bucket.errorOf(response)
      const objects = this.#objectsIn(xml).filter(({ name }) => name.startsWith(prefix) && name > after)
      if (objects.length > 0 || elementOf(xml, 'IsTruncated') !== 'true') return objects.sort((a, b) => (a.name < b.name ? -1 : 1))
      const token = elementOf(xml, 'NextContinuationToken')
      if (token === undefined) throw this.#bucket.errorOf(response)
      from = { 'continuation-token': token.replaceAll('&amp;', '&') }
    }
  }

  /** Deletes individually, because Google Cloud Storage has no bulk delete. */
  async remove(names: readonly string[], transfer: Transfer): Promise<void> {
    await mapConcurrently(names, async (name) => {
      const response = await this.#bucket.send({ method: 'DELETE', key: this.#prefix + name }, transfer)
      if (response.status >= 300 && codeOf(response) !== 'NoSuchKey') throw this.#bucket.errorOf(response)
      transfer.progressed()
    })
  }

  close(): void {
    this.#bucket.close()
  }

  #rangeIn(response: WebResponse, { offset, length }: ByteRange): Buffer | undefined {
    const { status, headers, body } = response
    if (status === 416) return Buffer.alloc(0)
    // A 404 from a proxy or for a missing bucket says nothing about the object.
    if (status === 404 && codeOf(response) === 'NoSuchKey') return undefined
    if (status !== 206) throw this.#bucket.errorOf(response)
    const [, first, size] = /^bytes (\d+)-\d+\/(\d+|\*)$/.exec(String(headers['content-range'])) ?? []
    const isComplete = body.length >= length || offset + body.length === Number(size)
    if (Number(first) !== offset || !isComplete)
      throw unreachable(`the server sent another range than was asked for: ${headers['content-range']}`)
    return body.subarray(0, length)
  }

  #objectsIn(xml: string): StoredObject[] {
    return [...xml.matchAll(/<Contents>.*?<\/Contents>/gs)].flatMap(([contents]) => {
      const key = elementOf(contents, 'Key') ?? ''
      const name = key.slice(this.#prefix.length)
      if (!key.startsWith(this.#prefix) || !isObjectName(name)) return []
      const isCold = COLD_CLASSES.includes(elementOf(contents, 'StorageClass') ?? '')
      return [{ name, bytes: Number(elementOf(contents, 'Size')), ...(isCold && { isCold }) }]
    })
  }

  /** A server that refuses an upload may reset the connection before its response is read. A small request reveals the reason. */
  async #diagnoseReset(error: unknown, name: string, transfer: Transfer): Promise<never> {
    if (!['EPIPE', 'ECONNRESET'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
    const refusal = await this.list(name, '', transfer).catch((reason: unknown) => reason)
    throw isPlatformError(refusal, ERROR_CODES.configInvalid) ? refusal : error
  }
}

/** Maps with bounded concurrency. Waits for work in flight before rejecting. */
async function mapConcurrently<T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<readonly R[]> {
  const results: R[] = []
  const failures: unknown[] = []
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < items.length && failures.length === 0) {
      const at = next++
      results[at] = await work(items[at] as T)
    }
  }
  await Promise.all(Array.from({ length: REQUESTS_AT_ONCE }, () => worker().catch((error: unknown) => failures.push(error))))
  if (failures.length > 0) throw failures[0]
  return results
}
