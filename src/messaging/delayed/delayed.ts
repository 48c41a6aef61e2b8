// SPDX-License-Identifier: Apache-2.0
// Delayed publish: messages that are acknowledged now and published later. They lie in meta until then; here is when each is due, and nothing else.
//
// A message of QoS 1 or 2 is published once, as a will is: it is appended under a sequence that its log remembers, then taken out of meta, then
// the sequence is released. After a crash in between it is found again, and its second append is not stored. One of QoS 0 is taken first: it may be
// lost in a crash, and never comes twice.
//
// In a cluster every broker knows all that wait, and the node with the duties of their data group publishes them.
import { must } from '#base/assert'
import { Heap } from '#base/collection/heap'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { Probe } from '#base/port/probe'
import type { DelayedWatch, StateFollower } from '#contract/client/cluster/state-watch'
import type { DelayedClient, DelayedEntry, DelayedKey, DelayedMessage } from '#contract/client/delayed-client'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { ShardRouter } from '../directory/shard-router.ts'
import type { ShardStore } from '../directory/shard-store.ts'
import { Duty } from '../nodes/duty.ts'
import type { PublishOwner } from '../producer/batch-owners.ts'
import type { Publisher } from '../producer/publish.ts'
import { DelayedReceipts, type SessionPages } from './delayed-receipts.ts'

export interface DelayedLimits {
  /** Longest delay, in ms. */
  readonly delayedMax: number
  /** Most messages that wait. */
  readonly delayedMessagesMax: number
}

/** A message as a client hands it over; the buffers are not used again by the caller. */
export interface DelayedPublish extends DelayedMessage {
  readonly delaySeconds: number
  /** Of QoS 2, else undefined: the same id stores nothing more until it is released. */
  readonly packetId: number | undefined
  /** Of the connection that hands it over; 0 when no other node can have the session. */
  readonly epoch: number
}

/** Whether who gave a message may publish it now (Q22). */
export type DelayedPermission = (message: DelayedMessage) => boolean

/** Stands where the log of a message is named, for one that is in no log yet. */
export const DELAYED_LOG: LogId = -1

/** Above all packet ids, and above the sequences of wills, which count openings of sessions. */
const SEQUENCE_FIRST = 0x8000_0000
/** Published in one go. */
const BATCH_MESSAGES = 256
const BATCH_BYTES = 1 << 20
/** Timers are set at most this far ahead: they have a limit. */
const TIMER_MS_MAX = 60_000
const RETRY_MS = 1_000
const PAGE = 1_000

const APPENDED: AppendOutcome = Object.freeze({ kind: 'appended', basePosition: 0 })
const UNKNOWN: AppendOutcome = Object.freeze({ kind: 'unknown' })
const rejected = (reason: 'busy' | 'stopping' | 'limit'): AppendOutcome => ({ kind: 'rejected', reason })

/** A message that waits. */
interface Waiting {
  readonly key: DelayedKey
  readonly publisher: number
  readonly sizeBytes: number
  /** When it is tried, by the monotonic clock: when it is due, or later after a failure. */
  atMs: number
  /** It is out of meta, or being taken out. */
  cancelled: boolean
}

export class DelayedMessages implements StateFollower<DelayedKey, DelayedEntry> {
  readonly #meta: DelayedClient
  readonly #publisher: Publisher
  readonly #router: ShardRouter
  readonly #store: Pick<ShardStore, 'release'>
  readonly #clock: Clock
  readonly #probe: Probe
  readonly #logger: Logger
  readonly #receipts: DelayedReceipts
  readonly #mayPublish: DelayedPermission
  /** Undefined on a single node, which has taken all messages itself. */
  readonly #watch: DelayedWatch | undefined
  readonly #duty: Duty<Waiting> | undefined
  readonly #waiting = new Map<number, Waiting>()
  /** Those that are being published or cancelled here, by id. After a failure they wait again, unless they have left meta meanwhile. */
  readonly #inHand = new Map<number, DelayedKey>()
  readonly #due = new Heap<Waiting>((a, b) => a.atMs < b.atMs || (a.atMs === b.atMs && a.key.id < b.key.id))
  #limits: DelayedLimits
  /** Handed over, and not yet in meta. */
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
    const takeUp = (due: readonly Waiting[]): void => {
      for (const entry of due) if (this.#isLive(entry)) this.#due.push(entry)
      this.#arm()
    }
    this.#duty = new Duty(watch, clock, { isLive: (entry) => this.#isLive(entry), takeUp })
  }

  /** Messages that wait. */
  get count(): number {
    return this.#waiting.size + this.#arriving
  }

  /** Bytes handed over and not settled: the measure for back-pressure on publishers. */
  get pendingBytes(): number {
    return this.#pendingBytes
  }

  /** Holds for messages from now on. */
  setLimits(limits: DelayedLimits): void {
    this.#limits = limits
  }

  /** Takes up what waits, and publishes what has become due meanwhile. Before any session is ended: what was begun is finished first. */
  async start(sessions: SessionPages): Promise<void> {
    let after: DelayedKey | undefined
    for (;;) {
      const page = this.#watch === undefined ? await this.#meta.entries(after, PAGE) : []
      for (const entry of page) this.#found(entry)
      if (page.length < PAGE) break
      after = page[page.length - 1]
    }
    await this.#watch?.follow(this)
    try {
      await this.#receipts.load(sessions)
    } catch (error) {
      // In a cluster they are read when their client comes; what ended sessions have left stays until the next start.
      if (this.#watch === undefined || !isPlatformError(error)) throw error
    }
    this.#fire()
    await this.#publishing
  }

  /** A message of the cluster waits, or does so no more, whichever broker has done it. */
  changed({ id }: DelayedKey, entry: DelayedEntry | undefined): void {
    if (entry !== undefined) {
      this.#found(entry)
      this.#arm()
      return
    }
    const waiting = this.#waiting.get(id)
    if (waiting !== undefined) waiting.cancelled = true
    this.#waiting.delete(id)
    this.#inHand.delete(id)
    this.#receipts.finish(id)
  }

  complete(group: number, exists: (key: DelayedKey) => boolean): void {
    const review = (key: DelayedKey): void => {
      if (this.#watch?.groupOf(key) === group && !exists(key)) this.changed(key, undefined)
    }
    for (const { key } of this.#waiting.values()) review(key)
    for (const key of this.#inHand.values()) review(key)
  }

  /** What waits stays in meta. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#duty?.stop()
    this.#timer?.cancel()
    this.#receipts.stop()
    await this.#publishing
  }

  /** By which limit a message cannot be taken; undefined when it can. */
  limitReached(delaySeconds: number): string | undefined {
    if (delaySeconds * 1000 > this.#limits.delayedMax) return 'mqtt.delayed_max'
    return this.count >= this.#limits.delayedMessagesMax ? 'mqtt.delayed_messages_max' : undefined
  }

  /** Stores a message; `owner` is told under `tag` when it is committed, or not to be. Not before this returns. */
  accept(message: DelayedPublish, owner: PublishOwner | undefined, tag: number): void {
    void this.#accept(message).then((outcome) => owner?.published(tag, outcome))
  }

  /** The packet id of a stored message may stand for another one. */
  release(publisher: number, packetId: number): Promise<void> {
    return this.#receipts.release({ publisher, packetId })
  }

  /** Packet ids of a publisher that are stored and not released. */
  async unreleased(publisher: number): Promise<readonly number[]> {
    return this.#watch === undefined ? this.#receipts.of(publisher) : this.#receipts.ofAll(publisher)
  }

  /** The sessions of these publishers have ended. `forgetSequences` runs while no message of theirs is half published here. */
  forget(publishers: readonly number[], forgetSequences?: () => Promise<void>): Promise<void> {
    return this.#receipts.forget(publishers, forgetSequences)
  }

  /** What waits, in the order of its time, in pages. */
  list(after: DelayedKey | undefined, count: number): Promise<readonly DelayedEntry[]> {
    return this.#meta.entries(after, count)
  }

  /** False when it did not wait any more: it is published, or about to be. */
  async cancel(key: DelayedKey): Promise<boolean> {
    const entry = this.#waiting.get(key.id)
    if (entry === undefined) return false
    // From here on it is not begun, whatever time it takes to remove it.
    entry.cancelled = true
    this.#takeInHand(entry)
    try {
      const [waited] = await this.#meta.take([key])
      this.#receipts.finish(key.id)
      return waited === true
    } catch (error) {
      if (this.#inHand.has(key.id)) this.#add(entry.key, entry.publisher, entry.sizeBytes, entry.atMs)
      this.#arm()
      throw error
    } finally {
      this.#inHand.delete(key.id)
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
      // In a cluster it was told already, and may even be published.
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

  /** It waits since before this process, or since another broker took it: only the time of day can tell how long it has waited. */
  #found({ dueMs, id, publisher, sizeBytes }: DelayedEntry): void {
    this.#add({ dueMs, id }, publisher, sizeBytes, this.#clock.monotonic() + dueMs - this.#clock.realtime())
  }

  #isLive(entry: Waiting): boolean {
    return this.#waiting.get(entry.key.id) === entry
  }

  #add(key: DelayedKey, publisher: number, sizeBytes: number, atMs: number): void {
    if (this.#waiting.has(key.id)) return
    const entry: Waiting = { key, publisher, sizeBytes, atMs, cancelled: false }
    this.#waiting.set(key.id, entry)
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
      const batch = await this.#ownOf(due)
      try {
        await this.#publish(batch)
      } catch (error) {
        if (!isPlatformError(error)) throw error
        this.#logger.log('warn', 'delayed messages are due and could not be published, trying again', {
          messages: batch.length,
          error: error.message,
        })
        for (const entry of batch) this.#putBack(entry)
      }
      for (const { key } of batch) this.#inHand.delete(key.id)
    }
  }

  /** What is due, up to a bound. */
  #nextBatch(): readonly Waiting[] {
    const nowMs = this.#clock.monotonic()
    const batch: Waiting[] = []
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

  /** Those that this node is to publish: they wait no more. */
  async #ownOf(due: readonly Waiting[]): Promise<readonly Waiting[]> {
    const [watch, duty] = [this.#watch, this.#duty]
    const isHere = watch && duty && (await Promise.all(due.map((entry) => duty.isHere(watch.groupOf(entry.key), entry))))
    // One that was cancelled meanwhile is not among those that wait.
    const own = due.filter((entry, at) => isHere?.[at] !== false && this.#isLive(entry))
    for (const entry of own) this.#takeInHand(entry)
    return own
  }

  #takeInHand({ key }: Waiting): void {
    this.#waiting.delete(key.id)
    this.#inHand.set(key.id, key)
  }

  #putBack(entry: Waiting): void {
    if (!this.#inHand.has(entry.key.id)) {
      // It may have been begun here after the news of its removal.
      this.#receipts.finish(entry.key.id)
      return
    }
    entry.atMs = this.#clock.monotonic() + RETRY_MS
    this.#waiting.set(entry.key.id, entry)
    this.#due.push(entry)
  }

  async #publish(batch: readonly Waiting[]): Promise<void> {
    const found = await this.#meta.messages(batch.map(({ key }) => key))
    const messages = batch.flatMap(({ key }, at) => {
      const message = found[at]
      return message === undefined ? [] : [{ key, message }]
    })
    // An attempt before this one may have taken them out without learning of it.
    for (const [at, { key }] of batch.entries()) if (found[at] === undefined) this.#receipts.finish(key.id)
    const allowed = messages.filter(({ message }) => this.#mayPublish(message))
    if (allowed.length < messages.length) await this.#drop(messages.filter((message) => !allowed.includes(message)))
    const fleeting = allowed.filter(({ message }) => message.qos === 0)
    const lasting = allowed.filter(({ message }) => message.qos > 0)
    const taken = fleeting.length === 0 ? [] : await this.#meta.take(fleeting.map(({ key }) => key))
    const isCancelled = new Set(fleeting.filter((_, at) => taken[at] !== true))
    const publishers = new Set(lasting.map(({ message }) => message.publisher))
    for (let end = this.#receipts.forgetUnderWay(publishers); end !== undefined; end = this.#receipts.forgetUnderWay(publishers)) await end
    for (const { key, message } of lasting) this.#receipts.begin(message.publisher, key.id)
    const logs = await this.#appendAll(allowed.filter((message) => !isCancelled.has(message)))
    if (lasting.length === 0) return
    if (this.#probe.fault('broker.delayed.removal')) throw new PlatformError(ERROR_CODES.proposalDropped, 'a fault at the removal')
    await this.#meta.take(lasting.map(({ key }) => key))
    for (const { key } of lasting) this.#receipts.finish(key.id)
    await Promise.all(
      lasting.map(({ key, message }, at) => this.#store.release(message.publisher, sequenceOf(key), must(logs[at], 'each has a log'))),
    )
  }

  /** What was given by somebody who may not publish it any more. */
  async #drop(refused: readonly { readonly key: DelayedKey; readonly message: DelayedMessage }[]): Promise<void> {
    await this.#meta.take(refused.map(({ key }) => key))
    // An attempt before this one may have begun.
    for (const { key } of refused) this.#receipts.finish(key.id)
  }

  /** In the order in which they are due, whatever their levels. Resolves with the log of each that is not of QoS 0, when all of these are committed. */
  #appendAll(due: readonly { readonly key: DelayedKey; readonly message: DelayedMessage }[]): Promise<readonly LogId[]> {
    return new Promise((resolve, reject) => {
      const logs: LogId[] = []
      const lasting = due.filter(({ message }) => message.qos > 0)
      let left = lasting.length
      const published = (tag: number, outcome: AppendOutcome): void => {
        const message = must(lasting[tag], 'the tag is a place in the list').message
        if (outcome.kind === 'appended' || (outcome.kind === 'rejected' && outcome.reason === 'invalid')) left--
        else if (outcome.kind === 'rejected' && outcome.reason === 'too-large') {
          this.#logger.log('error', 'a delayed message is larger than its log takes, and is dropped', { topic: message.topic })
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
    // Its life begins now.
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
