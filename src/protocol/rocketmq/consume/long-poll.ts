// SPDX-License-Identifier: Apache-2.0
// One ReceiveMessage call. It pulls from the topic's logs in turn until one yields messages, and sleeps while all are drained.
// A pull from a slow log may outlive the call, and the consumer's next one then delivers its messages (D-1263).
import { Sleeper, sleep } from '#base/async/sleep'
import { errorOf, ignoreFailure, isPlatformError, type PlatformError } from '#base/error'
import { IMPLIED_QOS } from '#broker'
import { isLastAttempt, type LeasedRange, type LeasePolicy, type Pull, type RangeQueueId } from '#contract/client/range-queue-client'
import type { Message, ReceiveMessageRequest } from '#contract/proto/generated/rocketmq'
import type { MessageInit } from '#contract/proto/message-codec'
import type { RequestPulls } from '#messaging'
import { queueOf, type Subscription } from '../group/group.ts'
import { fetchRecords } from '../group/leased-records.ts'
import type { Member } from '../group/members.ts'
import { isRetryTopic } from '../group/retry-topic.ts'
import { PROPERTY, type StoredRecord, toMessage } from '../message.ts'
import type { Caller } from '../method.ts'
import { StatusError, statusOf } from '../status.ts'
import { msOf, timeOf } from '../wire.ts'
import type { ConsumerDeps } from './consumer-deps.ts'
import type { PulledMessages, Source } from './pulled-messages.ts'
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
/** How soon a sleeping poll notices a new log. */
const RECHECK_MS = 1000

type Pulls = RequestPulls<PulledMessages>

const bytesOf = (records: PulledMessages['records']): number =>
  [...records.values()].reduce((sum, { headers, payload }) => sum + headers.length + payload.length, 0)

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
  /** Identifies the polls that may deliver each other's messages. */
  readonly #consumer: string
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
      reader: this.#reader,
    }
    this.#sleeper = new Sleeper(deps.ports.clock)
    this.#consumer = JSON.stringify([group, this.#subscription.topic.name, member?.owner, caller.clientId])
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
    await this.#claimTags()
    await this.#releaseLostResponse()
    const pulls = this.#deps.pulls.begin(this.#consumer, this.#leaseMs, this.#sleeper)
    try {
      await this.#poll(pulls, idleUntilMs, Math.max(idleUntilMs, clock.monotonic() + BUSY_MS), deadlineMs)
    } finally {
      pulls.end(this.#isAbandoned)
      this.#messages ??= []
    }
    const [failure] = this.#failures.values()
    if (failure !== undefined && this.#messages.length === 0) throw failure
    return this.#messages
  }

  /** A poll also ends when its consumer's telemetry stream opens or closes, because that changes the owner of the leases. */
  get #isAbandoned(): boolean {
    return this.#caller.isClosed || this.#findMember() !== this.#member
  }

  get #isOpen(): boolean {
    return this.#messages === undefined && !this.#isAbandoned
  }

  get #policy(): LeasePolicy {
    return { ...POLICY, leaseMs: this.#leaseMs, attemptsMax: this.#deps.store.get(this.#subscription.group).attemptsMax }
  }

  /** Clients that share an id may differ in their permissions. */
  get #reader(): string {
    const { clientId, access } = this.#caller
    return `${access.principal.userName ?? ''}@${access.principal.address} ${clientId}`
  }

  /** Whether the push consumer is processing a last attempt, and gets nothing else meanwhile. */
  get #isPaused(): boolean {
    return this.#member?.lastAttempt.isHeld === true
  }

  /** Also for a simple consumer, whose leases do not belong to its member. */
  #claimTags(): Promise<void> | undefined {
    const { members } = this.#deps
    const { group, topic } = this.#subscription
    const member = members.find(group, this.#caller.clientId)
    return member && members.tags.claim(member, topic.name, this.#pull.tags)
  }

  #findMember(): Member | undefined {
    return this.#request.autoRenew ? this.#deps.members.find(this.#subscription.group, this.#caller.clientId) : undefined
  }

  #authorize(): Subscription {
    const { group, messageQueue } = this.#request
    return subscriptionOf(this.#deps, this.#caller, { group, topic: messageQueue.topic })
  }

  /** The deadlines are monotonic. Starting at a random log keeps one backlog from starving the others. */
  async #poll(pulls: Pulls, idleUntilMs: number, busyUntilMs: number, deadlineMs: number): Promise<void> {
    const { clock, random } = this.#deps.ports
    const { filter } = this.#subscription.topic
    let isAdmitted = false
    while (this.#isOpen && this.#authorize().topic.filter === filter) {
      const sources = this.#sources()
      const throttleMs = this.#caller.scope.deliveryWaitMs
      isAdmitted ||= throttleMs === 0
      const [pulled] = isAdmitted ? pulls.results((result) => this.#fits(result, sources)) : []
      if (pulled !== undefined) {
        this.#deliver(pulls, pulled)
        continue
      }
      const ready = this.#isPaused || throttleMs > 0 ? [] : sources.filter((source) => this.#isReady(pulls, source))
      const isBusy = ready.length > 0 || pulls.isPulling
      const leftMs = Math.ceil((isBusy ? busyUntilMs : idleUntilMs) - clock.monotonic())
      if (leftMs <= 0 || (!isBusy && this.#failures.size > 0)) return
      if (ready.length === 0) await this.#sleep(sources, Math.min(leftMs, RECHECK_MS, throttleMs || RECHECK_MS))
      else await this.#pullFrom(pulls, ready[random.range(0, ready.length - 1)] as Source, deadlineMs)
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

  #isReady(pulls: Pulls, source: Source): boolean {
    if (!pulls.mayStart(source.key) || this.#failures.has(source.key)) return false
    return this.#deps.engine.rangeQueues.mayBeReady(source, this.#policy, this.#pull.reader)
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

  #pullFrom(pulls: Pulls, queue: Source, deadlineMs: number): Promise<void> {
    const { engine, store, pulls: scheduler } = this.#deps
    const { key, subscription, log } = queue
    const pull = { ...this.#pull, count: Math.min(this.#pull.count, pulls.countMax(key)) }
    this.#member?.queues.set(key, { queue, cancelPulls: scheduler.cancel.bind(scheduler, this.#consumer, key) })
    const run = async (offer: (pulled: PulledMessages) => void): Promise<void> => {
      const ranges = await engine.rangeQueues.acquire(queue, this.#policy, pull)
      if (ranges !== 'deleted') await this.#dispatch(queue, ranges, offer)
      // A slow log may answer only after another has filled the response.
      else if (this.#isOpen || this.#messages?.[0] !== undefined) await store.openQueue(subscription, log)
    }
    const onFailure = (error: unknown): void => {
      if (!(isPlatformError(error) || error instanceof StatusError)) throw error
      this.#failures.set(key, error)
    }
    return pulls.run([{ key, run, onFailure }], deadlineMs)
  }

  /** Each range is one message. */
  async #dispatch(queue: Source, ranges: readonly LeasedRange[], offer: (pulled: PulledMessages) => void): Promise<void> {
    const { attemptsMax } = this.#policy
    const exhausted = ranges.filter(({ attempt }) => attempt > attemptsMax)
    const deliverable = ranges.filter(({ attempt }) => attempt <= attemptsMax)
    await Promise.all([
      deliverable.length > 0 && this.#load(queue, deliverable, offer),
      exhausted.length > 0 && this.#deadLetter(queue, exhausted),
    ])
  }

  async #load(queue: Source, leased: readonly LeasedRange[], offer: (pulled: PulledMessages) => void): Promise<void> {
    const pull = this.#pull
    const records = await this.#read(queue, leased).catch(async (error: unknown) => {
      await this.#revoke(queue, pull.owner, leased)
      throw error
    })
    const ranges = leased.filter(({ from }) => records.has(from))
    const missing = leased.filter(({ from }) => !records.has(from))
    const release = (): Promise<void> => this.#revoke(queue, pull.owner, ranges)
    if (ranges.length > 0)
      offer({ queue, pull, leaseMs: this.#leaseMs, ranges, records, count: ranges.length, bytes: bytesOf(records), release })
    if (missing.length > 0) await this.#settle(queue, pull.owner, missing, 'skip')
  }

  /** Whether this poll could have made the pull itself, apart from the number of messages. */
  #fits({ queue, pull, leaseMs, bytes }: PulledMessages, sources: readonly Source[]): boolean {
    const { tags, bytesMax } = this.#pull
    if (this.#isPaused || leaseMs !== this.#leaseMs || Math.min(bytes, pull.bytesMax) > bytesMax) return false
    return pull.tags?.join('|') === tags?.join('|') && sources.some(({ key }) => key === queue.key)
  }

  /** A message group has one leased message at most, so returning a part of the messages reorders none. */
  #deliver(pulls: Pulls, pulled: PulledMessages): void {
    const { queue, pull, ranges, records } = pulled
    const { access } = this.#caller
    const recordOf = ({ from }: LeasedRange): StoredRecord => records.get(from) as StoredRecord
    const mayRead = (range: LeasedRange): boolean => access.mayReadCopy(recordOf(range).topic, recordOf(range).headers, IMPLIED_QOS)
    if (this.#caller.isOverBudget) pulls.release(pulled)
    this.#checkBudget()
    pulls.take(pulled)
    const found: LeasedRange[] = []
    const withheld: LeasedRange[] = []
    for (const range of ranges) (mayRead(range) ? found : withheld).push(range)
    if (withheld.length > 0) this.#deps.engine.rangeQueues.decline(queue, this.#policy, this.#reader, withheld)
    const returned = [...withheld, ...found.splice(this.#pull.count)]
    if (returned.length > 0) this.#revoke(queue, pull.owner, returned).catch((error: unknown) => this.#deps.ports.crash(errorOf(error)))
    if (found.length === 0) return
    this.#messages = found.map((range) => this.#messageOf(recordOf(range), this.#handleOf(queue, pull.owner, range)))
    this.#member?.lastResponses.set(this.#subscription.topic.name, { attemptId: this.#request.attemptId, queue, ranges: found })
    const last = found.find((range) => isLastAttempt(range, this.#policy))
    if (last !== undefined) this.#member?.lastAttempt.hold(queue.log, last.from, this.#leaseMs)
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
      if (bytesOf(records) > LARGE_RESPONSE_BYTES) {
        await largeResponses.enter()
        this.#checkBudget()
      }
      return records
    })
  }

  #checkBudget(): void {
    if (this.#caller.isOverBudget) throw new StatusError('TOO_MANY_REQUESTS', 'too many bytes of responses are unread')
  }

  /** A failure does not concern this consumer, and a later poll repeats the move. */
  async #deadLetter(queue: Source, ranges: readonly LeasedRange[]): Promise<void> {
    const { deadLetters } = this.#deps
    try {
      await Promise.all(ranges.map((range) => deadLetters.move(this.#subscription, this.#handleOf(queue, this.#pull.owner, range))))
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
    await this.#settle(last.queue, this.#pull.owner, last.ranges, 'release')
    for (const { from } of last.ranges) this.#member?.lastAttempt.release(last.queue.log, from)
  }

  /** A read can outlast its leases, and the consumer's next poll may have leased the same messages again. */
  async #revoke(queue: RangeQueueId, owner: string, ranges: readonly LeasedRange[]): Promise<void> {
    await this.#deps.engine.rangeQueues.revoke(queue, owner, ranges).catch(ignoreFailure)
  }

  /** After a failure, the leases run until their deadline. */
  async #settle(queue: RangeQueueId, owner: string, ranges: readonly LeasedRange[], action: 'release' | 'skip'): Promise<void> {
    const settlements = ranges.map(({ from, to }) => ({ from, to, action }))
    await this.#deps.engine.rangeQueues.settle(queue, this.#policy, owner, settlements).catch(ignoreFailure)
  }

  #messageOf(record: StoredRecord, handle: Handle): MessageInit<Message> {
    return toMessage(this.#deps.ports.hashing, this.#subscription.topic.name, record, {
      receiptHandle: formatHandle(handle),
      deliveryAttempt: handle.attempt,
      invisibleDuration: timeOf(this.#leaseMs),
    })
  }

  #handleOf({ log, subscription }: Source, owner: string, { from, attempt }: LeasedRange): Handle {
    const isRetry = isRetryTopic(subscription.topic.filter)
    return { log, position: from, attempt, owner, isPush: this.#request.autoRenew, isRetry }
  }
}
