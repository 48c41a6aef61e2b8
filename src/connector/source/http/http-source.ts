// SPDX-License-Identifier: Apache-2.0
// Receives messages at POST /ingest/NAME, on every node.

import { LoopShare } from '#base/async/loop-share'
import { slicesOf } from '#base/collection/slices'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { matches } from '#base/topic-filter'
import type { MessageProperties } from '#contract/client/message-client'
import type { Ingest, IngestRequest } from '#contract/http/ingest'
import { type Caller, hasRole } from '#contract/http/route'
import { fillPayload } from '../../sink/template-bytes.ts'
import { topicFor } from '../../sink/topic-name.ts'
import { ReceivedMessage } from '../received-message.ts'
import { type Ingress, type OpenIngress, type Receiver, type Source, type SourceEnd, type SourceServices, sourceType } from '../source.ts'
import { type Part, partsOf } from './body.ts'
import { HTTP_SETTINGS, type Settings } from './settings.ts'
import { hasValidSignature, isSigned } from './signature.ts'

const BODY_BYTES_MAX = 4 * 1024 * 1024
/** Messages of one request. Each repeats the topic and headers, so together they can be far larger than the body. */
const IN_FLIGHT_MAX = 1_000
/** Requests whose outcome is remembered by their idempotency key. */
const KEYS_MAX = 10_000
const KEY_CHARACTERS_MAX = 256
/** The rate limiter's burst allowance. */
const BURST_MS = 1_000

interface Waiting {
  resolve(): void
  reject(error: PlatformError): void
}

class HttpSource implements Source, Ingest, Receiver {
  readonly #settings: Settings
  readonly #filters: readonly string[]
  readonly #services: SourceServices
  readonly #share: LoopShare
  /** In-flight messages by tag. */
  readonly #waiting = new Map<number, Waiting>()
  /** Request outcomes by idempotency key. Failed requests are removed. */
  readonly #known = new Map<string, Promise<void>>()
  #ingress: Ingress | undefined
  #end: (end: SourceEnd) => void = () => undefined
  #tags = 0
  /** When the rate allows the next message. */
  #nextMs = 0

  constructor(settings: Settings, filters: readonly string[], services: SourceServices) {
    this.#settings = settings
    this.#filters = filters
    this.#services = services
    this.#share = new LoopShare(services.clock)
  }

  get ingest(): Ingest {
    return this
  }

  receive(open: OpenIngress): Promise<SourceEnd> {
    this.#ingress = open(this)
    this.#ingress.reportHealthy()
    return new Promise((resolve) => {
      this.#end = resolve
    })
  }

  close(): void {
    this.#ingress = undefined
    this.#end({ kind: 'retry', reason: 'the connector was stopped' })
  }

  // ---- requests

  admit(request: IngestRequest): number {
    const { caller } = request
    const isKnown = caller !== undefined && this.#maySend(caller)
    if (!isKnown && (this.#settings.secret === undefined || !isSigned(request))) throw refusalOf(caller)
    if (!this.#filters.some((filter) => matches(filter, topicOf(request))))
      throw new PlatformError(ERROR_CODES.notFound, `'${request.name}' does not take messages for ${topicOf(request)}`)
    const encoding = request.header('content-encoding')
    if (encoding !== undefined && encoding !== 'identity')
      throw new PlatformError(ERROR_CODES.invalid, 'send the body without content-encoding')
    return BODY_BYTES_MAX
  }

  async take(request: IngestRequest, body: Buffer): Promise<void> {
    const { secret } = this.#settings
    const { hashing, clock } = this.#services
    const isKnown = request.caller !== undefined && this.#maySend(request.caller)
    const mayCome = isKnown || (secret !== undefined && hasValidSignature(request, body, secret, hashing, clock.realtime() / 1000))
    if (!mayCome) throw new PlatformError(ERROR_CODES.notAuthenticated, 'the signature of the request is wrong')
    const key = request.header('idempotency-key')?.slice(0, KEY_CHARACTERS_MAX)
    if (key === undefined) await this.#publish(request, body)
    else await this.#once(key, () => this.#publish(request, body))
  }

  #maySend({ name, role }: Caller): boolean {
    const { keys } = this.#settings
    return (role === 'ingest' || hasRole(role, 'operator')) && (keys === undefined || keys.some((key) => name === `key ${key}`))
  }

  /** A duplicate of an in-flight request shares its outcome. */
  async #once(key: string, publish: () => Promise<void>): Promise<void> {
    const before = this.#known.get(key)
    if (before !== undefined) return await before
    const [oldest] = this.#known.keys()
    if (oldest !== undefined && this.#known.size >= KEYS_MAX) this.#known.delete(oldest)
    const publishing = publish()
    this.#known.set(key, publishing)
    try {
      await publishing
    } catch (error) {
      this.#known.delete(key)
      throw error
    }
  }

  async #publish(request: IngestRequest, body: Buffer): Promise<void> {
    const parts = await partsOf(body, request.header('content-type'), this.#settings.array, this.#share)
    const overQuota = this.#ingress?.quotaRefusal()
    if (overQuota !== undefined) throw new PlatformError(ERROR_CODES.quotaExceeded, overQuota)
    this.#keepToRate(parts.length)
    const userProperties = this.#settings.headers.flatMap((name) => {
      const value = request.header(name)
      return value === undefined ? [] : [[name.toLowerCase(), value] as const]
    })
    const topic = topicOf(request)
    const timeMs = this.#services.clock.realtime()
    const { qos, retain } = this.#settings
    await this.#storeAll(parts, (part) => {
      const properties = { ...propertiesOf(part), ...(userProperties.length > 0 && { userProperties }) }
      return new ReceivedMessage(topic, part.payload, properties, { timeMs, qos, retain, expirySeconds: undefined })
    })
  }

  /** Stores in order, yielding in between: each message may run expressions and a schema check. A refused message does not stop the others. */
  async #storeAll(parts: readonly Part[], messageOf: (part: Part) => ReceivedMessage): Promise<void> {
    const failures: unknown[] = []
    for (const window of slicesOf(parts, IN_FLIGHT_MAX)) {
      const stored: Promise<unknown>[] = []
      for (const part of window) {
        await this.#share.enter()
        stored.push(this.#store(messageOf(part)).catch((error: unknown) => failures.push(error)))
      }
      await Promise.all(stored)
    }
    if (failures.length > 0) throw failures[0]
  }

  #store(message: ReceivedMessage): Promise<void> {
    const ingress = this.#ingress
    if (ingress === undefined) throw new PlatformError(ERROR_CODES.notReady, 'the connector is starting or was stopped: try again')
    return new Promise((resolve, reject) => {
      const tag = this.#tags++
      this.#waiting.set(tag, { resolve, reject })
      ingress.take(message, -1, tag)
    })
  }

  #keepToRate(count: number): void {
    const { rate } = this.#settings
    if (rate === undefined) return
    const nowMs = this.#services.clock.monotonic()
    if (this.#nextMs - nowMs > BURST_MS)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `this connector is limited to ${rate} messages per second`)
    this.#nextMs = Math.max(this.#nextMs, nowMs) + (count * 1000) / rate
  }

  // ---- Receiver

  settled(tag: number, isSafe: boolean, reason = 'some messages may not be stored'): void {
    const waiting = this.#waiting.get(tag)
    this.#waiting.delete(tag)
    if (isSafe) waiting?.resolve()
    else waiting?.reject(new PlatformError(ERROR_CODES.notReady, `${reason}: send the request again`))
  }

  refused(tag: number, error: PlatformError): void {
    this.#waiting.get(tag)?.reject(error)
    this.#waiting.delete(tag)
  }
}

const refusalOf = (caller: Caller | undefined): PlatformError =>
  caller === undefined
    ? new PlatformError(ERROR_CODES.notAuthenticated, 'use an API key with the role ingest, as "curl -u NAME:SECRET" does')
    : new PlatformError(ERROR_CODES.notPermitted, `${caller.name} may not send messages to this connector`)

const topicOf = ({ name, levels }: IngestRequest): string => [name, ...levels].join('/')

const propertiesOf = ({ contentType, isText }: Part): MessageProperties => ({
  ...(contentType !== undefined && { contentType }),
  ...(isText && { isText }),
})

export const HTTP_SOURCE = sourceType({
  type: 'http-source',
  summary: 'Takes messages from web services and programs: POST /ingest/NAME (webhook).',
  schema: HTTP_SETTINGS,
  secrets: ['secret'],
  isEverywhere: true,
  open: (settings, filters, services) => new HttpSource(settings, filters, services),
  publishedAs: ({ topic, payload, qos, retain }, message) => ({
    topic: topicFor(topic, message),
    payload: payload === undefined ? message.payload : fillPayload(payload, message),
    qos,
    retain,
    properties: message.properties,
  }),
})
