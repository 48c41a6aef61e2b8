// SPDX-License-Identifier: Apache-2.0
// One ReceiveMessage call. It pulls from the topic's logs in turn until one yields messages, and sleeps while all are drained.
//
// A call to a log without a leader takes seconds to fail. The poll leaves such a pull running and tries the other logs. Leases that
// arrive too late for the response are revoked, which does not count as an attempt. For as long as a log is known to be slow, polls
// wait for it until the call's deadline. Otherwise it would starve, and under overload most leases would be taken only to be revoked.
import { waitAtMost } from '#base/async/deadline'
import { Sleeper, sleep } from '#base/async/sleep'
import { errorOf, ignoreFailure, isPlatformError, type PlatformError } from '#base/error'
import { IMPLIED_QOS } from '#broker'
import { isLastAttempt, type LeasedRange, type LeasePolicy, type Pull, type RangeQueueId } from '#contract/client/range-queue-client'
import type { Message, ReceiveMessageRequest } from '#contract/proto/generated/rocketmq'
import type { MessageInit } from '#contract/proto/message-codec'
import { queueOf, type Subscription } from '../group/group.ts'
import { fetchRecords } from '../group/leased-records.ts'
import type { Member } from '../group/members.ts'
import { isRetryTopic } from '../group/retry-topic.ts'
import { PROPERTY, type StoredRecord, toMessage } from '../message.ts'
import type { Caller } from '../method.ts'
import { StatusError, statusOf } from '../status.ts'
import { msOf, timeOf } from '../wire.ts'
import type { ConsumerDeps } from './consumer-deps.ts'
import { formatHandle, type Handle } from './receipt-handle.ts'
import { BATCH_SIZE_MAX, invisibleMsOf, subscriptionOf, tagsOf } from './request.ts'

const POLICY: Omit<LeasePolicy, 'leaseMs' | 'attemptsMax'> = {
  unsettledMax: 10_000,
  isReadCommitted: true,
  properties: { tag: PROPERTY.tag, orderingKey: PROPERTY.messageGroup },
}

const RESPONSE_BYTES_MAX = 1024 * 1024
/** Hashing and encoding this much takes a millisecond or more. */
const LARGE_RESPONSE_BYTES = 256 * 1024
const INVISIBLE_MS_MIN = 10
/** The lease of a push consumer that has no telemetry stream to this node. */
const DETACHED_PUSH_MS = 60_000
const WAIT_MS = { default: 20_000, max: 300_000 } as const
/** How long pulls may take even if the client asks for a shorter wait. */
const BUSY_MS = 2000
/** Left for the response to arrive before the call's deadline. */
const DEADLINE_MARGIN_MS = 500
/** How long the other logs wait for a slow one. */
const STRAGGLER_MS = 250
/** How soon a sleeping poll notices a new log. */
const RECHECK_MS = 1000

/** One of the queues that a poll pulls from: a log of the topic, or of the group's retry topic. */
interface Source extends RangeQueueId {
  readonly key: string
  readonly subscription: Subscription
}

export class LongPoll {
  readonly #deps: ConsumerDeps
  readonly #request: ReceiveMessageRequest
  readonly #caller: Caller
  readonly #subscription: Subscription
  /** Set for a push consumer with a telemetry stream to this node. */
  readonly #member: Member | undefined
  readonly #leaseMs: number
  readonly #pull: Pull
  readonly #sleeper: Sleeper
  readonly #pulling = new Set<string>()
  readonly #failures = new Map<string, PlatformError | StatusError>()
  /** Undefined until the response is decided. */
  #messages: readonly MessageInit<Message>[] | undefined

  constructor(deps: ConsumerDeps, request: ReceiveMessageRequest, caller: Caller) {
    const { autoRenew, batchSize } = request
    this.#deps = deps
    this.#request = request
    this.#caller = caller
    this.#subscription = this.#authorize()
    if (batchSize < 1) throw new StatusError('BAD_REQUEST', 'the batch size must be at least 1')
    const { group } = this.#subscription
    const member = this.#findMember()
    const pushMs = member === undefined ? DETACHED_PUSH_MS : deps.store.get(group).consumeTimeoutMs
    this.#member = member
    this.#leaseMs = autoRenew ? pushMs : invisibleMsOf(request.invisibleDuration, INVISIBLE_MS_MIN)
    this.#pull = {
      owner: member?.owner ?? deps.ports.random.uint32().toString(36),
      count: Math.min(batchSize, BATCH_SIZE_MAX),
      isBatchAligned: false,
      bytesMax: Math.min(RESPONSE_BYTES_MAX, caller.scope.deliveryBytesMax),
      tags: tagsOf(request.filterExpression),
      isDetached: member === undefined,
    }
    this.#sleeper = new Sleeper(deps.ports.clock)
  }

  async run(): Promise<readonly MessageInit<Message>[]> {
    const { clock } = this.#deps.ports
    const { longPollingTimeout } = this.#request
    const waitMs = longPollingTimeout === undefined ? WAIT_MS.default : msOf(longPollingTimeout)
    if (waitMs < 0) throw new StatusError('ILLEGAL_POLLING_TIME', 'the long polling timeout must not be negative')
    const limitMs = Math.min(WAIT_MS.max, this.#caller.deadlineMs - clock.realtime() - DEADLINE_MARGIN_MS)
    const idleUntilMs = clock.monotonic() + Math.min(waitMs, limitMs)
    const deadlineMs = clock.monotonic() + limitMs
    await this.#deps.store.subscribe(this.#subscription)
    await this.#releaseLostResponse()
    try {
      await this.#poll(idleUntilMs, Math.max(idleUntilMs, clock.monotonic() + BUSY_MS), deadlineMs)
    } finally {
      this.#messages ??= []
    }
    const [failure] = this.#failures.values()
    if (failure !== undefined && this.#messages.length === 0) throw failure
    return this.#messages
  }

  /** A poll also ends when its consumer's telemetry stream opens or closes, because that changes the owner of the leases. */
  get #isOpen(): boolean {
    return this.#messages === undefined && !this.#caller.isClosed && this.#findMember() === this.#member
  }

  get #policy(): LeasePolicy {
    return { ...POLICY, leaseMs: this.#leaseMs, attemptsMax: this.#deps.store.get(this.#subscription.group).attemptsMax }
  }

  /** Whether the push consumer is processing a last attempt, and gets nothing else meanwhile. */
  get #isPaused(): boolean {
    return this.#member?.lastAttempt.isHeld === true
  }

  #findMember(): Member | undefined {
    return this.#request.autoRenew ? this.#deps.members.find(this.#subscription.group, this.#caller.clientId) : undefined
  }

  #authorize(): Subscription {
    const { group, messageQueue } = this.#request
    return subscriptionOf(this.#deps, this.#caller, { group, topic: messageQueue.topic })
  }

  /** The deadlines are monotonic. Starting at a random log keeps one backlog from starving the others. */
  async #poll(idleUntilMs: number, busyUntilMs: number, deadlineMs: number): Promise<void> {
    const { clock, random, crash } = this.#deps.ports
    const { filter } = this.#subscription.topic
    while (this.#isOpen && this.#authorize().topic.filter === filter) {
      const sources = this.#sources()
      const throttleMs = this.#caller.scope.deliveryWaitMs
      const ready = this.#isPaused || throttleMs > 0 ? [] : sources.filter((source) => this.#isReady(source))
      const isBusy = ready.length > 0 || this.#pulling.size > 0
      const leftMs = Math.ceil((isBusy ? busyUntilMs : idleUntilMs) - clock.monotonic())
      if (leftMs <= 0 || (!isBusy && this.#failures.size > 0)) return
      if (ready.length === 0) await this.#sleep(sources, Math.min(leftMs, RECHECK_MS, throttleMs || RECHECK_MS))
      else {
        const source = ready[random.range(0, ready.length - 1)] as Source
        const slowMs = this.#deps.slowQueues.has(source.key) ? Math.ceil(deadlineMs - clock.monotonic()) : 0
        const pull = this.#pullFrom(source).catch((error: unknown) => crash(errorOf(error)))
        await waitAtMost(clock, Math.max(STRAGGLER_MS, slowMs), pull)
      }
    }
  }

  #sources(): readonly Source[] {
    const { store, engine } = this.#deps
    return store.withRetries(this.#subscription).flatMap((subscription) =>
      engine.rangeQueues.logsOf(subscription.topic.filter).map((log) => {
        const { name } = queueOf(subscription, log)
        return { log, name, key: `${log} ${name}`, subscription }
      }),
    )
  }

  #isReady(source: Source): boolean {
    if (this.#pulling.has(source.key) || this.#failures.has(source.key)) return false
    return this.#deps.engine.rangeQueues.mayBeReady(source, this.#policy)
  }

  async #sleep(sources: readonly Source[], delayMs: number): Promise<void> {
    const wake = (): void => this.#sleeper.wake()
    const { rangeQueues } = this.#deps.engine
    const stops = [this.#caller.whenClosed(wake), ...sources.map((source) => rangeQueues.watch(source, wake))]
    const stopWatching = this.#member?.lastAttempt.watch(wake)
    await this.#sleeper.sleep(delayMs)
    for (const stop of stops) stop()
    stopWatching?.()
  }

  async #pullFrom(queue: Source): Promise<void> {
    const { engine, store, slowQueues, ports } = this.#deps
    const { key, subscription, log } = queue
    const count = Math.min(this.#pull.count, slowQueues.get(key) ?? BATCH_SIZE_MAX)
    const startMs = ports.clock.monotonic()
    this.#pulling.add(key)
    this.#member?.queues.set(key, queue)
    try {
      const ranges = await engine.rangeQueues.acquire(queue, this.#policy, { ...this.#pull, count })
      if (ranges !== 'deleted') await this.#dispatch(queue, ranges)
      else if (this.#isOpen) await store.openQueue(subscription, log)
    } catch (error) {
      if (!(isPlatformError(error) || error instanceof StatusError)) throw error
      this.#failures.set(key, error)
    }
    if (this.#failures.has(key) || ports.clock.monotonic() - startMs < STRAGGLER_MS) slowQueues.delete(key)
    this.#pulling.delete(key)
    this.#sleeper.wake()
  }

  /** Each range is one message. */
  async #dispatch(queue: Source, ranges: readonly LeasedRange[]): Promise<void> {
    const { attemptsMax } = this.#policy
    const exhausted = ranges.filter(({ attempt }) => attempt > attemptsMax)
    const deliverable = ranges.filter(({ attempt }) => attempt <= attemptsMax)
    await Promise.all([
      deliverable.length > 0 && this.#deliver(queue, deliverable),
      exhausted.length > 0 && this.#deadLetter(queue, exhausted),
    ])
  }

  async #deliver(queue: Source, ranges: readonly LeasedRange[]): Promise<void> {
    const records = await this.#read(queue, ranges).catch(async (error: unknown) => {
      await this.#revoke(queue, ranges)
      throw error
    })
    this.#adaptBatchSize(queue, ranges.length)
    if (!this.#isOpen || this.#isPaused) return await this.#revoke(queue, ranges)
    const found = ranges.filter(({ from }) => records.has(from))
    const missing = ranges.filter(({ from }) => !records.has(from))
    if (found.length > 0) {
      this.#messages = found.map((range) => this.#messageOf(queue, records.get(range.from) as StoredRecord, range))
      this.#member?.lastResponses.set(this.#subscription.topic.name, { attemptId: this.#request.attemptId, queue, ranges: found })
      const last = found.find((range) => isLastAttempt(range, this.#policy))
      if (last !== undefined) this.#member?.lastAttempt.hold(queue.log, last.from, this.#leaseMs)
    }
    if (missing.length > 0) await this.#settle(queue, missing, 'skip')
  }

  /** Halves the batch after a pull that missed its response, and doubles it again after each that did not. */
  #adaptBatchSize({ key }: Source, pulled: number): void {
    const { slowQueues } = this.#deps
    const size = slowQueues.get(key)
    if (!this.#isOpen) slowQueues.set(key, Math.ceil(pulled / 2))
    else if (size !== undefined) slowQueues.set(key, Math.min(2 * size, BATCH_SIZE_MAX))
  }

  /** One message can wake many polls at once, long after their requests were admitted. */
  #read({ log }: RangeQueueId, ranges: readonly LeasedRange[]): ReturnType<typeof fetchRecords> {
    const positions = ranges.map(({ from }) => from)
    const { reads, largeResponses, ports } = this.#deps
    return reads.run(async () => {
      // Lets the preceding responses be written, and thus counted.
      if (reads.waitingCount > 0) await sleep(ports.clock, 0)
      this.#checkBudget()
      const records = await fetchRecords(this.#deps, log, positions)
      const bytes = [...records.values()].reduce((sum, { payload }) => sum + payload.length, 0)
      if (bytes > LARGE_RESPONSE_BYTES) {
        await largeResponses.enter()
        this.#checkBudget()
      }
      const { access } = this.#caller
      return new Map([...records].filter(([, { topic, headers }]) => access.mayReadCopy(topic, headers, IMPLIED_QOS)))
    })
  }

  #checkBudget(): void {
    if (this.#caller.isOverBudget) throw new StatusError('TOO_MANY_REQUESTS', 'too many bytes of responses are unread')
  }

  /** A failure does not concern this consumer, and a later poll repeats the move. */
  async #deadLetter(queue: Source, ranges: readonly LeasedRange[]): Promise<void> {
    const { deadLetters } = this.#deps
    try {
      await Promise.all(ranges.map((range) => deadLetters.move(this.#subscription, this.#handleOf(queue, range))))
    } catch (error) {
      deadLetters.reportFailure(this.#subscription, statusOf(error).message)
    }
  }

  /** Counts as an attempt: the client may have refused the response for its size, and would then get nothing else forever. */
  async #releaseLostResponse(): Promise<void> {
    const { name } = this.#subscription.topic
    const last = this.#member?.lastResponses.get(name)
    this.#member?.lastResponses.delete(name)
    if (last?.attemptId !== this.#request.attemptId || last.attemptId === '') return
    await this.#settle(last.queue, last.ranges, 'release')
    for (const { from } of last.ranges) this.#member?.lastAttempt.release(last.queue.log, from)
  }

  /** A read can outlast its leases, and the consumer's next poll may have leased the same messages again. */
  async #revoke(queue: RangeQueueId, ranges: readonly LeasedRange[]): Promise<void> {
    await this.#deps.engine.rangeQueues.revoke(queue, this.#pull.owner, ranges).catch(ignoreFailure)
  }

  /** After a failure, the leases run until their deadline. */
  async #settle(queue: RangeQueueId, ranges: readonly LeasedRange[], action: 'release' | 'skip'): Promise<void> {
    const settlements = ranges.map(({ from, to }) => ({ from, to, action }))
    await this.#deps.engine.rangeQueues.settle(queue, this.#policy, this.#pull.owner, settlements).catch(ignoreFailure)
  }

  #messageOf(queue: Source, record: StoredRecord, range: LeasedRange): MessageInit<Message> {
    return toMessage(this.#deps.ports.hashing, this.#subscription.topic.name, record, {
      receiptHandle: formatHandle(this.#handleOf(queue, range)),
      deliveryAttempt: range.attempt,
      invisibleDuration: timeOf(this.#leaseMs),
    })
  }

  #handleOf({ log, subscription }: Source, { from, attempt }: LeasedRange): Handle {
    const isRetry = isRetryTopic(subscription.topic.filter)
    return { log, position: from, attempt, owner: this.#pull.owner, isPush: this.#request.autoRenew, isRetry }
  }
}
