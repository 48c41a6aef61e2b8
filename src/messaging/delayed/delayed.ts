// SPDX-License-Identifier: Apache-2.0
// Delayed publish: messages are acknowledged now and published later. The meta service stores them in due order.
//
// A QoS 1 or 2 message is published exactly once: it is appended under a deduplication sequence, removed from the meta service, and
// then the sequence is released. After a crash in between, the log discards the second append. A QoS 0 message is removed first, so a
// crash may lose it but never duplicates it.
//
// The node with the duties of a message's data group publishes it.

import { must } from '#base/assert'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { Probe } from '#base/port/probe'
import { isInternalTopic } from '#base/topic-filter'
import type { DelayedClient, DelayedEntry, DelayedKey, DelayedMessage } from '#contract/client/delayed-client'
import type { DutyClient } from '#contract/client/duty-client'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { MetaClient } from '#contract/client/meta-client'
import type { QuotaGuard } from '#contract/client/quota-guard'
import { RETIRED_SEQUENCE } from '#contract/record/session'
import type { ShardStore } from '../directory/shard-store.ts'
import { Duty } from '../nodes/duty.ts'
import type { PublishOwner } from '../producer/batch-owners.ts'
import type { SubmitMessage } from '../producer/draft.ts'
import { DelayedReceipts } from './delayed-receipts.ts'

export interface DelayedLimits {
  /** Longest delay, in ms. */
  readonly delayedMax: number
  /** Maximum pending messages. */
  readonly delayedMessagesMax: number
}

/** A delayed message received from a client. The caller must not reuse its buffers. */
export interface DelayedPublish extends DelayedMessage {
  readonly delaySeconds: number
  /** Set for QoS 2: repeats of this id are discarded until it is released. */
  readonly packetId: number | undefined
  /** Session epoch of the publishing connection; 0 if no other node can own the session. */
  readonly epoch: number
}

type ScheduleOutcome = { readonly kind: 'scheduled'; readonly key: DelayedKey } | Exclude<AppendOutcome, { kind: 'appended' }>

/** Whether the author is still authorized to publish the message. 'later': its topic accepts none for now. */
export type DelayedPermission = (message: DelayedMessage) => boolean | 'later' | Promise<boolean>

/** Placeholder log id for a message that is not in a log yet. */
export const DELAYED_LOG: LogId = -1

/** Above all packet ids and all will message sequences, which are session epochs. */
const SEQUENCE_FIRST = 0x8000_0000
const BATCH_BYTES = 1 << 20
const TENANT_QUOTA = "the tenant's quota delayed"

const APPENDED: AppendOutcome = Object.freeze({ kind: 'appended', basePosition: 0 })
const UNKNOWN: ScheduleOutcome = Object.freeze({ kind: 'unknown' })
const rejected = (reason: 'busy' | 'stopping' | 'limit'): ScheduleOutcome => ({ kind: 'rejected', reason })

export class DelayedMessages {
  readonly #meta: DelayedClient
  readonly #submit: SubmitMessage
  readonly #store: Pick<ShardStore, 'release'>
  readonly #clock: Clock
  readonly #probe: Probe
  readonly #logger: Logger
  readonly #receipts: DelayedReceipts
  readonly #mayPublish: DelayedPermission
  readonly #duties: DutyClient
  readonly #duty: Duty
  readonly #quota: QuotaGuard | undefined
  /** Ids of the messages being published or cancelled here. */
  readonly #inFlight = new Set<number>()
  #limits: DelayedLimits
  /** Messages received but not yet committed. */
  #arriving = 0
  #pendingBytes = 0
  #stopped = false

  constructor(
    { delayed: meta, duties }: Pick<MetaClient, 'delayed' | 'duties'>,
    submit: SubmitMessage,
    store: Pick<ShardStore, 'release'>,
    { clock, probe }: Pick<Ports, 'clock' | 'probe'>,
    logger: Logger,
    limits: DelayedLimits,
    mayPublish: DelayedPermission,
    quota: QuotaGuard | undefined,
  ) {
    this.#quota = quota
    quota?.countStored('delayed', () => this.count)
    quota?.storage.countMetadata(() => this.#pendingBytes)
    this.#meta = meta
    this.#submit = submit
    this.#store = store
    this.#clock = clock
    this.#probe = probe
    this.#logger = logger
    this.#limits = limits
    this.#mayPublish = mayPublish
    this.#receipts = new DelayedReceipts(meta, clock)
    this.#duties = duties
    this.#duty = new Duty(clock, duties.clock, {
      version: () => duties.delayedMessages.version(),
      rows: duties.rowsOf('delayed'),
      pass: (nowMs) => this.#publishDue(nowMs),
    })
  }

  /** Number of pending messages. */
  get count(): number {
    return this.#meta.count() + this.#arriving
  }

  /** Bytes received but not yet committed, used for backpressure on publishers. */
  get pendingBytes(): number {
    return this.#pendingBytes
  }

  /** Applies to new messages only. */
  setLimits(limits: DelayedLimits): void {
    this.#limits = limits
  }

  /** Publishes overdue messages. Call before any session is ended, so that interrupted publishes finish first. */
  start(): Promise<void> {
    this.#receipts.start()
    return this.#duty.start()
  }

  /** Pending messages remain stored. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#receipts.stop()
    await this.#duty.stop()
  }

  /** The config key of the limit that a new message would exceed, if any. */
  limitReached(delaySeconds: number): string | undefined {
    if (delaySeconds * 1000 > this.#limits.delayedMax) return 'mqtt.delayed_max'
    if (this.#quota?.admits('delayed') === false) return TENANT_QUOTA
    return this.count >= this.#limits.delayedMessagesMax ? 'mqtt.delayed_messages_max' : undefined
  }

  /** Stores a message and reports the outcome to `owner` under `tag`, always asynchronously. */
  accept(message: DelayedPublish, owner: PublishOwner | undefined, tag: number): void {
    void this.schedule(message).then((outcome) => owner?.published(tag, outcome.kind === 'scheduled' ? APPENDED : outcome))
  }

  /** Releases a QoS 2 packet id for reuse. */
  release(publisher: number, packetId: number): Promise<void> {
    return this.#meta.release({ publisher, packetId })
  }

  /** Packet ids of a publisher that are stored and not released. */
  async unreleased(publisher: number): Promise<readonly number[]> {
    const packetIds = await this.#meta.receiptsOf(publisher)
    if (packetIds.length > 0) this.#receipts.add(publisher)
    return packetIds
  }

  /** Cleans up after ended sessions. `forgetSequences` runs while none of their messages is being published here. */
  forget(publishers: readonly number[], forgetSequences?: () => Promise<void>): Promise<void> {
    return this.#receipts.forget(publishers, forgetSequences)
  }

  /** Pages through pending messages by due time. */
  list(after: DelayedKey | undefined, count: number): Promise<readonly DelayedEntry[]> {
    return this.#meta.entries(after, count)
  }

  /** Returns false if the message is already published or being published. */
  async cancel(key: DelayedKey): Promise<boolean> {
    if (this.#inFlight.has(key.id)) return false
    // Prevents publishing, however long the removal takes.
    this.#inFlight.add(key.id)
    try {
      const [wasPending] = await this.#meta.take([key])
      if (wasPending === true) this.#receipts.finish(key.id)
      return wasPending === true
    } finally {
      this.#inFlight.delete(key.id)
    }
  }

  /** Stores a message. Its key allows it to be cancelled. */
  async schedule(message: DelayedPublish): Promise<ScheduleOutcome> {
    const { delaySeconds, packetId, epoch, publisher, headers, payload } = message
    const sizeBytes = headers.length + payload.length
    if (this.#stopped) return rejected('stopping')
    const limit = this.limitReached(delaySeconds)
    if (limit === TENANT_QUOTA) this.#quota?.refuse('delayed')
    if (limit !== undefined) return rejected('limit')
    this.#arriving++
    this.#pendingBytes += sizeBytes
    try {
      const { clock } = this.#duties
      const key = await this.#meta.put(message, clock.now() + clock.acrossHold(Math.round(delaySeconds * 1000)), packetId, epoch)
      if (packetId !== undefined) this.#receipts.add(publisher)
      return { kind: 'scheduled', key }
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.outcomeUnknown)) return UNKNOWN
      if (isPlatformError(error)) return rejected(isPlatformError(error, ERROR_CODES.stopping) ? 'stopping' : 'busy')
      throw error
    } finally {
      this.#arriving--
      this.#pendingBytes -= sizeBytes
    }
  }

  /** Returns the next due time. */
  async #publishDue(nowMs: number): Promise<number> {
    const queue = this.#duties.delayedMessages
    for await (const page of queue.due(nowMs)) {
      for (const batch of batchesOf(page)) if (!this.#stopped) await this.#tryPublish(batch)
      if (this.#stopped) break
    }
    return queue.nextAfter(nowMs)
  }

  async #tryPublish(due: readonly DelayedKey[]): Promise<void> {
    const batch = due.filter(({ id }) => !this.#inFlight.has(id))
    // A cancellation may fail.
    if (batch.length < due.length) this.#duty.retryLater()
    for (const { id } of batch) this.#inFlight.add(id)
    try {
      await this.#publish(batch)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#logger.log('warn', 'delayed messages are due and could not be published, trying again', {
        messages: batch.length,
        error: error.message,
      })
      this.#duty.retryLater()
    }
    for (const { id } of batch) this.#inFlight.delete(id)
  }

  async #publish(batch: readonly DelayedKey[]): Promise<void> {
    const found = await this.#meta.messages(batch)
    const messages = batch.flatMap((key, at) => {
      const message = found[at]
      return message === undefined ? [] : [{ key, message }]
    })
    // ACL rules do not cover internal topics: their protocol has authorized the message.
    const verdicts = await Promise.all(messages.map(({ message }) => isInternalTopic(message.topic) || this.#mayPublish(message)))
    const allowed = messages.filter((_, at) => verdicts[at] === true)
    if (verdicts.includes('later')) this.#duty.retryLater()
    if (verdicts.includes(false)) await this.#drop(messages.filter((_, at) => !verdicts[at]))
    const atMostOnce = allowed.filter(({ message }) => message.qos === 0)
    const exactlyOnce = allowed.filter(({ message }) => message.qos > 0)
    const taken = atMostOnce.length === 0 ? [] : await this.#meta.take(atMostOnce.map(({ key }) => key))
    const isCancelled = new Set(atMostOnce.filter((_, at) => taken[at] !== true))
    const publishers = new Set(exactlyOnce.map(({ message }) => message.publisher))
    for (let end = this.#receipts.pendingForget(publishers); end !== undefined; end = this.#receipts.pendingForget(publishers)) await end
    for (const { key, message } of exactlyOnce) this.#receipts.begin(message.publisher, key)
    const logs = await this.#appendAll(allowed.filter((message) => !isCancelled.has(message)))
    if (exactlyOnce.length === 0) return
    if (this.#probe.fault('broker.delayed.removal')) throw new PlatformError(ERROR_CODES.proposalDropped, 'a fault at the removal')
    await this.#meta.take(exactlyOnce.map(({ key }) => key))
    for (const { key } of exactlyOnce) this.#receipts.finish(key.id)
    await Promise.all(
      exactlyOnce.map(({ key, message }, at) => this.#store.release(message.publisher, sequenceOf(key), must(logs[at], 'each has a log'))),
    )
  }

  /** Drops messages whose author is no longer authorized. */
  async #drop(refused: readonly { readonly key: DelayedKey; readonly message: DelayedMessage }[]): Promise<void> {
    await this.#meta.take(refused.map(({ key }) => key))
    // An earlier attempt may have started publishing them.
    for (const { key } of refused) this.#receipts.finish(key.id)
  }

  /** Appends in due order, regardless of QoS. Resolves with the log of each QoS 1 or 2 message once all of those are committed. */
  #appendAll(due: readonly { readonly key: DelayedKey; readonly message: DelayedMessage }[]): Promise<readonly LogId[]> {
    return new Promise((resolve, reject) => {
      const logs: LogId[] = []
      const exactlyOnce = due.filter(({ message }) => message.qos > 0)
      let left = exactlyOnce.length
      const published = (tag: number, outcome: AppendOutcome): void => {
        const message = must(exactlyOnce[tag], 'the tag is an index into the list').message
        if (outcome.kind === 'appended' || (outcome.kind === 'rejected' && outcome.reason === 'invalid')) left--
        else if (outcome.kind === 'rejected' && outcome.reason === 'too-large') {
          this.#logger.log('error', 'dropped a delayed message that exceeds the size limit of its log', { topic: message.topic })
          left--
        } else {
          const code = outcome.kind === 'unknown' ? ERROR_CODES.outcomeUnknown : ERROR_CODES.proposalDropped
          reject(new PlatformError(code, `the delayed message on '${message.topic}' was not stored: ${outcome.kind}`))
        }
        if (left === 0) resolve(logs)
      }
      for (const { key, message } of due) {
        if (message.qos === 0) this.#append(message, -1, undefined, 0)
        else logs.push(this.#append(message, sequenceOf(key), { published }, logs.length))
      }
      if (left === 0) resolve(logs)
    })
  }

  #append(message: DelayedMessage, sequence: number, owner: PublishOwner | undefined, tag: number): LogId {
    const { topic, qos, retain, publisher, clientId, messageExpirySeconds, headers, payload } = message
    const author = { clientId, address: '', ...message.author }
    // The Message Expiry Interval starts now.
    const expiryMs = messageExpirySeconds === undefined ? 0 : this.#clock.realtime() + messageExpirySeconds * 1000
    return this.#submit({ topic, qos, qosFloor: 0, retain, publisher, expiryMs, sequence, headers, payload, author }, owner, tag)
  }
}

const sequenceOf = ({ id }: DelayedKey): number => SEQUENCE_FIRST + (id % (RETIRED_SEQUENCE - SEQUENCE_FIRST))

/** Splits a page so that about BATCH_BYTES of payloads are in memory at a time. */
function* batchesOf(page: readonly DelayedEntry[]): Generator<readonly DelayedEntry[], void> {
  let from = 0
  let bytes = 0
  for (const [at, { sizeBytes }] of page.entries()) {
    bytes += sizeBytes
    if (bytes < BATCH_BYTES && at < page.length - 1) continue
    yield page.slice(from, at + 1)
    from = at + 1
    bytes = 0
  }
}
