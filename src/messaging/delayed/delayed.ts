// SPDX-License-Identifier: Apache-2.0
// Delayed publish: messages are acknowledged now and published later. The meta service stores them; this module holds only the
// schedule.
//
// A QoS 1 or 2 message is published exactly once: it is appended under a deduplication sequence, removed from the meta service, and
// then the sequence is released. After a crash in between, the log discards the second append. A QoS 0 message is removed first, so a
// crash may lose it but never duplicates it.
//
// In a cluster every broker holds the full schedule, and the node with the duties of a message's data group publishes it.
import { must } from '#base/assert'
import { Heap } from '#base/collection/heap'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { Probe } from '#base/port/probe'
import type { DelayedWatch, StateListener } from '#contract/client/cluster/state-watch'
import type { DelayedClient, DelayedEntry, DelayedKey, DelayedMessage } from '#contract/client/delayed-client'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { ShardRouter } from '../directory/shard-router.ts'
import type { ShardStore } from '../directory/shard-store.ts'
import { Duty } from '../nodes/duty.ts'
import type { PublishOwner } from '../producer/batch-owners.ts'
import type { Publisher } from '../producer/publisher.ts'
import { DelayedReceipts, type SessionPages } from './delayed-receipts.ts'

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

/** Whether the author is still authorized to publish the message. */
export type DelayedPermission = (message: DelayedMessage) => boolean

/** Placeholder log id for a message that is not in a log yet. */
export const DELAYED_LOG: LogId = -1

/** Above all packet ids and all will message sequences, which are session epochs. */
const SEQUENCE_FIRST = 0x8000_0000
const BATCH_MESSAGES = 256
const BATCH_BYTES = 1 << 20
/** Caps the timer delay, because timers have a limited range. */
const TIMER_MS_MAX = 60_000
const RETRY_MS = 1_000
const PAGE = 1_000

const APPENDED: AppendOutcome = Object.freeze({ kind: 'appended', basePosition: 0 })
const UNKNOWN: AppendOutcome = Object.freeze({ kind: 'unknown' })
const rejected = (reason: 'busy' | 'stopping' | 'limit'): AppendOutcome => ({ kind: 'rejected', reason })

interface ScheduledMessage {
  readonly key: DelayedKey
  readonly publisher: number
  readonly sizeBytes: number
  /** Time of the next attempt on the monotonic clock. */
  atMs: number
  /** The message is removed, or being removed, from the meta service. */
  cancelled: boolean
}

export class DelayedMessages implements StateListener<DelayedKey, DelayedEntry> {
  readonly #meta: DelayedClient
  readonly #publisher: Publisher
  readonly #router: ShardRouter
  readonly #store: Pick<ShardStore, 'release'>
  readonly #clock: Clock
  readonly #probe: Probe
  readonly #logger: Logger
  readonly #receipts: DelayedReceipts
  readonly #mayPublish: DelayedPermission
  /** Undefined on a single node. */
  readonly #watch: DelayedWatch | undefined
  readonly #duty: Duty<ScheduledMessage> | undefined
  readonly #scheduled = new Map<number, ScheduledMessage>()
  /** Messages being published or cancelled here, by id. After a failure they are rescheduled unless they were removed meanwhile. */
  readonly #inFlight = new Map<number, DelayedKey>()
  readonly #due = new Heap<ScheduledMessage>((a, b) => a.atMs < b.atMs || (a.atMs === b.atMs && a.key.id < b.key.id))
  #limits: DelayedLimits
  /** Messages received but not yet committed. */
  #arriving = 0
  #pendingBytes = 0
  #timer: Timer | undefined
  #stopped = false
  #publishing: Promise<void> | undefined

  constructor(
    meta: DelayedClient,
    publisher: Publisher,
    router: ShardRouter,
    store: Pick<ShardStore, 'release'>,
    { clock, probe }: Pick<Ports, 'clock' | 'probe'>,
    logger: Logger,
    limits: DelayedLimits,
    mayPublish: DelayedPermission,
    watch?: DelayedWatch,
  ) {
    this.#meta = meta
    this.#publisher = publisher
    this.#router = router
    this.#store = store
    this.#clock = clock
    this.#probe = probe
    this.#logger = logger
    this.#limits = limits
    this.#mayPublish = mayPublish
    this.#receipts = new DelayedReceipts(meta)
    this.#watch = watch
    if (watch === undefined) return
    const resume = (due: readonly ScheduledMessage[]): void => {
      for (const entry of due) if (this.#isLive(entry)) this.#due.push(entry)
      this.#arm()
    }
    this.#duty = new Duty(watch, clock, { isLive: (entry) => this.#isLive(entry), resume })
  }

  /** Number of pending messages. */
  get count(): number {
    return this.#scheduled.size + this.#arriving
  }

  /** Bytes received but not yet committed, used for backpressure on publishers. */
  get pendingBytes(): number {
    return this.#pendingBytes
  }

  /** Applies to new messages only. */
  setLimits(limits: DelayedLimits): void {
    this.#limits = limits
  }

  /** Loads the schedule and publishes overdue messages. Call before any session is ended, so that interrupted publishes finish first. */
  async start(sessions: SessionPages): Promise<void> {
    let after: DelayedKey | undefined
    for (;;) {
      const page = this.#watch === undefined ? await this.#meta.entries(after, PAGE) : []
      for (const entry of page) this.#scheduleStored(entry)
      if (page.length < PAGE) break
      after = page[page.length - 1]
    }
    await this.#watch?.watch(this)
    try {
      await this.#receipts.load(sessions)
    } catch (error) {
      // In a cluster, receipts are also read on connect. Those of ended sessions remain until the next start.
      if (this.#watch === undefined || !isPlatformError(error)) throw error
    }
    this.#fire()
    await this.#publishing
  }

  /** Applies the addition or removal of a message by any broker. */
  changed({ id }: DelayedKey, entry: DelayedEntry | undefined): void {
    if (entry !== undefined) {
      this.#scheduleStored(entry)
      this.#arm()
      return
    }
    const scheduled = this.#scheduled.get(id)
    if (scheduled !== undefined) scheduled.cancelled = true
    this.#scheduled.delete(id)
    this.#inFlight.delete(id)
    this.#receipts.finish(id)
  }

  complete(group: number, exists: (key: DelayedKey) => boolean): void {
    const review = (key: DelayedKey): void => {
      if (this.#watch?.groupOf(key) === group && !exists(key)) this.changed(key, undefined)
    }
    for (const { key } of this.#scheduled.values()) review(key)
    for (const key of this.#inFlight.values()) review(key)
  }

  /** Pending messages remain stored. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#duty?.stop()
    this.#timer?.cancel()
    this.#receipts.stop()
    await this.#publishing
  }

  /** The config key of the limit that a new message would exceed, if any. */
  limitReached(delaySeconds: number): string | undefined {
    if (delaySeconds * 1000 > this.#limits.delayedMax) return 'mqtt.delayed_max'
    return this.count >= this.#limits.delayedMessagesMax ? 'mqtt.delayed_messages_max' : undefined
  }

  /** Stores a message and reports the outcome to `owner` under `tag`, always asynchronously. */
  accept(message: DelayedPublish, owner: PublishOwner | undefined, tag: number): void {
    void this.#accept(message).then((outcome) => owner?.published(tag, outcome))
  }

  /** Releases a QoS 2 packet id for reuse. */
  release(publisher: number, packetId: number): Promise<void> {
    return this.#receipts.release({ publisher, packetId })
  }

  /** Packet ids of a publisher that are stored and not released. */
  async unreleased(publisher: number): Promise<readonly number[]> {
    return this.#watch === undefined ? this.#receipts.of(publisher) : this.#receipts.ofAll(publisher)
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
    const entry = this.#scheduled.get(key.id)
    if (entry === undefined) return false
    // Prevents publishing, however long the removal takes.
    entry.cancelled = true
    this.#markInFlight(entry)
    try {
      const [wasPending] = await this.#meta.take([key])
      this.#receipts.finish(key.id)
      return wasPending === true
    } catch (error) {
      if (this.#inFlight.has(key.id)) this.#add(entry.key, entry.publisher, entry.sizeBytes, entry.atMs)
      this.#arm()
      throw error
    } finally {
      this.#inFlight.delete(key.id)
    }
  }

  async #accept(message: DelayedPublish): Promise<AppendOutcome> {
    const { delaySeconds, packetId, epoch, publisher, headers, payload } = message
    const sizeBytes = headers.length + payload.length
    if (this.#stopped) return rejected('stopping')
    if (this.limitReached(delaySeconds) !== undefined) return rejected('limit')
    const atMs = this.#clock.monotonic() + delaySeconds * 1000
    this.#arriving++
    this.#pendingBytes += sizeBytes
    try {
      const key = await this.#meta.put(message, this.#clock.realtime() + delaySeconds * 1000, packetId, epoch)
      if (packetId !== undefined) this.#receipts.add({ publisher, packetId })
      // In a cluster the watch has already scheduled the message, and it may even be published.
      if (this.#watch === undefined) {
        this.#add(key, publisher, sizeBytes, atMs)
        this.#arm()
      }
      return APPENDED
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.outcomeUnknown)) return UNKNOWN
      if (isPlatformError(error)) return rejected(isPlatformError(error, ERROR_CODES.stopping) ? 'stopping' : 'busy')
      throw error
    } finally {
      this.#arriving--
      this.#pendingBytes -= sizeBytes
    }
  }

  /** Schedules a message accepted by another process, converting its wall-clock due time to the monotonic clock. */
  #scheduleStored({ dueMs, id, publisher, sizeBytes }: DelayedEntry): void {
    this.#add({ dueMs, id }, publisher, sizeBytes, this.#clock.monotonic() + dueMs - this.#clock.realtime())
  }

  #isLive(entry: ScheduledMessage): boolean {
    return this.#scheduled.get(entry.key.id) === entry
  }

  #add(key: DelayedKey, publisher: number, sizeBytes: number, atMs: number): void {
    if (this.#scheduled.has(key.id)) return
    const entry: ScheduledMessage = { key, publisher, sizeBytes, atMs, cancelled: false }
    this.#scheduled.set(key.id, entry)
    this.#due.push(entry)
  }

  #arm(): void {
    this.#timer?.cancel()
    const first = this.#due.peek()
    if (first === undefined || this.#stopped || this.#publishing !== undefined) return
    const waitMs = Math.min(Math.max(first.atMs - this.#clock.monotonic(), 0), TIMER_MS_MAX)
    this.#timer = this.#clock.after(waitMs, this.#fire)
  }

  readonly #fire = (): void => {
    this.#publishing ??= this.#publishDue().then(() => {
      this.#publishing = undefined
      this.#arm()
    })
  }

  async #publishDue(): Promise<void> {
    while (!this.#stopped) {
      const due = this.#nextBatch()
      if (due.length === 0) break
      const batch = await this.#claimLocal(due)
      try {
        await this.#publish(batch)
      } catch (error) {
        if (!isPlatformError(error)) throw error
        this.#logger.log('warn', 'delayed messages are due and could not be published, trying again', {
          messages: batch.length,
          error: error.message,
        })
        for (const entry of batch) this.#reschedule(entry)
      }
      for (const { key } of batch) this.#inFlight.delete(key.id)
    }
  }

  #nextBatch(): readonly ScheduledMessage[] {
    const nowMs = this.#clock.monotonic()
    const batch: ScheduledMessage[] = []
    let bytes = 0
    for (let first = this.#due.peek(); first !== undefined && first.atMs <= nowMs; first = this.#due.peek()) {
      if (batch.length === BATCH_MESSAGES || bytes >= BATCH_BYTES) break
      this.#due.pop()
      if (first.cancelled) continue
      bytes += first.sizeBytes
      batch.push(first)
    }
    return batch
  }

  /** Claims the due messages that this node must publish. */
  async #claimLocal(due: readonly ScheduledMessage[]): Promise<readonly ScheduledMessage[]> {
    const [watch, duty] = [this.#watch, this.#duty]
    const isLocal = watch && duty && (await Promise.all(due.map((entry) => duty.shouldRun(watch.groupOf(entry.key), entry))))
    // Skip messages cancelled meanwhile.
    const own = due.filter((entry, at) => isLocal?.[at] !== false && this.#isLive(entry))
    for (const entry of own) this.#markInFlight(entry)
    return own
  }

  #markInFlight({ key }: ScheduledMessage): void {
    this.#scheduled.delete(key.id)
    this.#inFlight.set(key.id, key)
  }

  #reschedule(entry: ScheduledMessage): void {
    if (!this.#inFlight.has(entry.key.id)) {
      // Publishing may have started here after the removal was reported.
      this.#receipts.finish(entry.key.id)
      return
    }
    entry.atMs = this.#clock.monotonic() + RETRY_MS
    this.#scheduled.set(entry.key.id, entry)
    this.#due.push(entry)
  }

  async #publish(batch: readonly ScheduledMessage[]): Promise<void> {
    const found = await this.#meta.messages(batch.map(({ key }) => key))
    const messages = batch.flatMap(({ key }, at) => {
      const message = found[at]
      return message === undefined ? [] : [{ key, message }]
    })
    // An earlier attempt with an unknown outcome may have removed them.
    for (const [at, { key }] of batch.entries()) if (found[at] === undefined) this.#receipts.finish(key.id)
    const allowed = messages.filter(({ message }) => this.#mayPublish(message))
    if (allowed.length < messages.length) await this.#drop(messages.filter((message) => !allowed.includes(message)))
    const atMostOnce = allowed.filter(({ message }) => message.qos === 0)
    const exactlyOnce = allowed.filter(({ message }) => message.qos > 0)
    const taken = atMostOnce.length === 0 ? [] : await this.#meta.take(atMostOnce.map(({ key }) => key))
    const isCancelled = new Set(atMostOnce.filter((_, at) => taken[at] !== true))
    const publishers = new Set(exactlyOnce.map(({ message }) => message.publisher))
    for (let end = this.#receipts.pendingForget(publishers); end !== undefined; end = this.#receipts.pendingForget(publishers)) await end
    for (const { key, message } of exactlyOnce) this.#receipts.begin(message.publisher, key.id)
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
    return this.#publisher.publishMessage(
      this.#router.shard(topic),
      { topic, qos, retain, publisher, expiryMs, sequence, headers, payload, author },
      owner,
      tag,
    )
  }
}

const sequenceOf = ({ id }: DelayedKey): number => SEQUENCE_FIRST + (id % SEQUENCE_FIRST)
