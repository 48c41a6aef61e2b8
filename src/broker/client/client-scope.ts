// SPDX-License-Identifier: Apache-2.0
// One client's identity, permissions and limits, and the only way for its messages to enter. The scope decides, and the protocol
// translates the verdict or pause into its own reply (D-1780). Calls are synchronous, and `admit` and `publish` allocate nothing for a
// valid message.

import { must } from '#base/assert'
import { sleep } from '#base/async/sleep'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { RefusedTopics } from '#contract/client/log-intake'
import { sizeOfWill, type Will } from '#contract/record/session'
import { Draft, type Messaging, type OnInvalid, type OutgoingMessage, type PayloadGuard, type PublishOwner, type Shard } from '#messaging'
import type { ClientHistory } from '../metric/client-history.ts'
import type { RefusalLog } from '../metric/refusal-log.ts'
import type { DeadlineWheel, Expiring } from '../network/deadline-wheel.ts'
import { QUOTA_REASONS } from '../quota/quota-keys.ts'
import type { RateAccounts, TenantQuota } from '../quota/tenant-quota.ts'
import type { Access } from '../security/access.ts'
import type { Principal } from '../security/access-rule.ts'
import type { AccountStatus, Security } from '../security/security.ts'
import type { MessageSpans } from '../telemetry/message-spans.ts'
import type { EntryPoint } from './entry-point.ts'
import { type FlowClient, FlowControl, type FlowDeps, type Pause, RECHECK_MS } from './flow-control.ts'
import { PermissionCache, type ResourceKind } from './permission-cache.ts'

/**
 * The schema's action for an invalid payload. After 'dead-letter', the draft is the dead letter, and the caller publishes it.
 * 'unavailable': the schema cannot be used, or the topic's unread messages fill a disk. The publisher should try again.
 */
export type PayloadVerdict = 'accept' | 'too-large' | 'unavailable' | Exclude<OnInvalid, 'count'>

/** After 'quota', the draft has lost its retain flag and may still be published. 'full': the tenant has used up its `stored_bytes`. */
export type Verdict = PayloadVerdict | 'denied' | 'quota' | 'full'

/** What a scope needs from the connection that it serves. */
export interface ScopeClient extends FlowClient {
  /** The client's token has expired. Repeated every second until the scope is closed or renewed. */
  reauthorize(): void
  /** Reports time spent on schema validation, so that the connection can yield to others. */
  chargeValidation?(elapsedMs: number): void
}

export interface ScopeDeps extends FlowDeps, Pick<Messaging, 'router' | 'publisher'> {
  readonly retainedQuota: Pick<Messaging['retainedQuota'], 'admits'> & Partial<Pick<Messaging['retainedQuota'], 'lookUp'>>
  readonly security: Security
  readonly refusals: RefusalLog
  readonly history: ClientHistory
  readonly deadlines: DeadlineWheel
  readonly spans: MessageSpans | undefined
}

interface Submission {
  readonly message: OutgoingMessage
  readonly target: Shard
  readonly draft: Draft
  readonly verdict: Verdict
}

const retriable = ({ problem }: Draft): AppendOutcome => ({ kind: 'rejected', reason: 'busy', problem })

const DROPPED: AppendOutcome = Object.freeze({ kind: 'appended', basePosition: 0 })
const BUSY: AppendOutcome = Object.freeze({ kind: 'rejected', reason: 'busy' })
/** The outcome of a message with `mustRetain` at a limit on retained messages. */
export const NOT_RETAINED: AppendOutcome = Object.freeze({ kind: 'rejected', reason: 'limit' })

const REFUSALS: Readonly<Partial<Record<Pause, string>>> = Object.freeze({
  disk: 'the broker is low on disk space',
  memory: 'the broker is low on memory',
  quota: QUOTA_REASONS.storedBytes,
  rate: 'the client exceeds limits.client_message_rate or limits.client_byte_rate',
})

const UNREAD_FILLS_DISK = 'unread messages of the topic fill the disk (robustmq ctl unread list)'

/** A will message up to this size is part of its login, which `connect_rate` limits. */
const FREE_WILL_BYTES = 1024

/** A message that deletes a retained one frees storage. */
const takesStorage = (target: Shard, draft: Draft): boolean =>
  draft.retain ? draft.end > draft.start : draft.logIn(target) !== target.transient

export class ClientScope implements Expiring {
  /** Totals since the login. Bytes are packets for MQTT, batches for Kafka, and payloads otherwise. */
  messagesIn = 0
  bytesIn = 0
  messagesOut = 0
  bytesOut = 0
  /** How the tenant's `connections` count the client. `ClientScopes` sets 'connected'. */
  countsAs: 'connected' | 'draining' | undefined
  readonly #deps: ScopeDeps
  readonly #entry: EntryPoint
  readonly #client: ScopeClient
  readonly #flow: FlowControl
  /** Undefined for `default`, and for messages that were acknowledged earlier. */
  readonly #quota: TenantQuota | undefined
  readonly #accounts: RateAccounts | undefined
  /** Undefined for messages that were acknowledged earlier. */
  readonly #refused: RefusedTopics | undefined
  /** Undefined for operators, connectors and deferred messages, to which client ACLs do not apply. */
  #access: Access | undefined
  #permissions: PermissionCache | undefined
  #isClosed = false

  constructor(deps: ScopeDeps, entry: EntryPoint, client: ScopeClient, access?: Access) {
    this.#deps = deps
    this.#entry = entry
    this.#client = client
    this.#quota = entry.kind === 'deferred' ? undefined : deps.quota
    this.#refused = entry.kind === 'deferred' ? undefined : deps.publisher.refusedTopics
    this.#accounts = this.#quota?.openAccounts(access && `${entry.name} ${access.principal.userName ?? ''}`)
    this.#flow = new FlowControl(deps, client, this.#accounts)
    this.#access = access
    if (Number.isFinite(this.expiresAtMs)) deps.deadlines.add(this)
  }

  // ---- identity and permissions

  get access(): Access {
    return must(this.#access, 'only the scope of a client is asked for permissions')
  }

  get principal(): Principal {
    return this.access.principal
  }

  /** When the client must reauthenticate, in ms since 1970; Infinity for never. */
  get expiresAtMs(): number {
    return this.#access?.account?.outside?.expiresAtMs ?? Number.POSITIVE_INFINITY
  }

  get isExpired(): boolean {
    return this.#deps.clock.realtime() >= this.expiresAtMs
  }

  /** Computed on every read, because the wall clock may be adjusted. */
  get deadlineMs(): number {
    const { clock } = this.#deps
    return clock.monotonic() + this.expiresAtMs - clock.realtime()
  }

  onDeadline(): void {
    this.#client.reauthorize()
    this.#watchExpiry()
  }

  /** The client has reauthenticated. Its totals and its debt to the rate limits carry over. */
  renew(access: Access): void {
    this.#access = access
    this.#permissions = undefined
    this.#watchExpiry()
  }

  /** Checks the account against the current users, bans and time. The caller disconnects the client unless the result is 'good'. */
  review(): AccountStatus {
    const status = this.#deps.security.review(this.access)
    if (status !== 'good') this.countDenial('session')
    return status
  }

  may<Action extends string>(action: Action, kind: ResourceKind<Action>, name: string, qualifier?: string): boolean {
    this.#permissions ??= new PermissionCache(this.#deps.security, this.access)
    return this.#permissions.may(action, kind, name, qualifier)
  }

  countDenial(action: keyof Security['metrics']['denied']): void {
    this.#deps.security.metrics.denied[action].add(1)
  }

  /** `what` must be a constant, by which the log limits its rate. */
  logRefusal(what: string, topic?: string): void {
    const client = this.#access?.principal ?? { clientId: undefined, userName: undefined, address: this.#entry.name }
    this.#deps.refusals.refused(client, what, { user: client.userName, topic })
  }

  /** `reason` is kept for diagnosis. An MQTT session reports its own end, as an event. */
  close(reason?: string): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#flow.close()
    this.#closeAccounts()
    if (this.countsAs === 'connected') this.#quota?.disconnect()
    else if (this.countsAs === 'draining') this.#quota?.endDrain()
    this.#watchExpiry()
    const { clientId, isIdLabel } = this.principal
    if (isIdLabel === true && clientId !== '')
      this.#deps.history.ended(this.#deps.clock.realtime(), clientId, false, reason, this.#entry.name)
  }

  /** The client has left while its messages wait. It stops counting towards the tenant's `connections`, unless too many do so. */
  drain(): void {
    if (this.countsAs !== 'connected' || this.#isClosed) return
    this.#closeAccounts()
    if (this.#quota?.beginDrain() === true) this.countsAs = 'draining'
  }

  /** The connection has ended with input that a pause held back. */
  reportLostInput(): void {
    this.#deps.limits.unread_input.add(1)
    this.logRefusal('unacknowledged messages may be lost: the connection of a throttled client ended before they were read')
  }

  // ---- messages

  /** The stored topic behind one of the client's topic names. The result may be cached. */
  target(topic: string): Shard {
    return this.#deps.router.shard(topic)
  }

  /** Applies the ACL, the size limit, the schema and the quotas. `delayedName` is the '$delayed/…' name of a delayed publish. */
  admit(target: Shard, draft: Draft, delayedName?: string): Verdict {
    if (this.#access?.mayPublish(target.topic, draft.qos, draft.retain, delayedName) === false)
      return this.#deny(this.#access, target, draft, delayedName)
    if (this.#refused?.hasAny === true && this.#isRefused(target, draft)) return 'unavailable'
    const isPlain = !draft.retain && delayedName === undefined && this.#quota?.storage.isFull !== true
    return isPlain ? this.validate(target, draft) : this.#admitWithQuotas(target, draft, delayedName)
  }

  /**
   * At a limit, a retained message may only replace another. Resolves when `admit` knows whether the topic has one; undefined
   * if there is nothing to wait for.
   */
  prepareRetained(target: Shard, payloadBytes: number): Promise<void> | undefined {
    return this.#deps.retainedQuota.lookUp?.(target, payloadBytes)
  }

  /** Applies the tenant's quotas to a will message, which cannot be refused once it is due. Returns the reason for a refusal. */
  admitWill(topic: string, will: Will): string | undefined {
    const quota = this.#quota
    if (quota?.countsAllBytes !== true) return undefined
    const [target, bytes] = [this.target(topic), sizeOfWill(will)]
    // Asking for the log may create it, so that is left to the only case that needs it.
    const isStored = will.retain || will.delaySeconds > 0 || will.qos > 0 || (quota.storage.isFull && target.logFor(0) !== target.transient)
    const isCharged = bytes > FREE_WILL_BYTES
    if (isCharged && this.#accounts?.byteRate.inheritedWaitMs !== 0) return quota.refuse('byteRate')
    if (isStored && !quota.storage.admitsSessionState(bytes)) return quota.refuse('storedBytes')
    if (isCharged) this.#take('byteRate', bytes)
    return undefined
  }

  /** The part of `admit` that reads the payload, for a protocol that authorizes a whole batch with `may`. */
  validate(target: Shard, draft: Draft): PayloadVerdict {
    return this.#validate(target, draft, draft.isAcknowledged ? target.guard?.forAcknowledged : target.guard)
  }

  /** `validate` for a message that is addressed to several topics, and stored in the first. Each schema runs once, and the first refusal counts. */
  validateAll(targets: readonly Shard[], draft: Draft): PayloadVerdict {
    if (this.#refused?.hasAny === true && this.#isRefused(targets[0] as Shard, draft)) return 'unavailable'
    const applied = new Set<PayloadGuard | undefined>()
    for (const target of targets) {
      const verdict = applied.has(target.guard) ? 'accept' : this.validate(target, draft)
      if (verdict !== 'accept') return verdict
      applied.add(target.guard)
    }
    return 'accept'
  }

  /** Whether `validate` can refuse anything. If not, a batch need not be unpacked. */
  inspectsPayloads(target: Shard): boolean {
    return this.#entry.payloadBytesMax > 0 || target.guard !== undefined
  }

  /** Why the topic refuses messages for now, for a caller that holds them back or answers before they are validated. */
  obstacleTo(topic: string): string | undefined {
    return this.#refused?.has(topic, false) === true ? UNREAD_FILLS_DISK : this.target(topic).guard?.obstacle
  }

  /** Whether the partitions of a Kafka topic may store nothing more for now. */
  refusesPartitions(topic: string): boolean {
    return this.#refused?.has(topic, true) === true
  }

  /** The part of `validate` that also applies to a message without a topic. Returns the problem, if any. */
  checkSize(payloadBytes: number, topic?: string): string | undefined {
    const { payloadBytesMax } = this.#entry
    return payloadBytesMax === 0 || payloadBytes <= payloadBytesMax ? undefined : this.#refuseSize(topic)
  }

  /** Appends an admitted message with at most its topic's `max_qos`, and returns its log. `owner` receives the outcome under `tag`. */
  publish(target: Shard, draft: Draft, owner: PublishOwner | undefined, tag: number): LogId {
    const { publisher, spans } = this.#deps
    const shard = draft.deadLetterShard ?? target
    if (draft.qos > draft.qosFloor && shard === target) draft.qos = Math.max(Math.min(draft.qos, shard.maxQos), draft.qosFloor)
    const isTraced = spans !== undefined && this.#entry.kind !== 'deferred'
    const log = publisher.append(shard, draft, isTraced ? spans.trace(this.#entry.name, shard.topic, draft, owner) : owner, tag)
    // A scope without a client serves many topics, and its callers bound their own backlog.
    const intake = this.#access && publisher.intakeOf(log)
    if (intake !== undefined) this.#flow.noteExternal(intake)
    return log
  }

  /**
   * `admit` and `publish` in one step, off the hot path. A refusal becomes the outcome 'invalid'. A message for a failing external store
   * is 'busy' at once, because the caller may have work for other topics behind it.
   */
  submit(message: OutgoingMessage, owner: PublishOwner | undefined, tag: number): LogId {
    return this.#submit(this.#admitMessage(message), owner, tag)
  }

  #admitMessage(message: OutgoingMessage): Submission {
    const target = this.target(message.topic)
    const draft = Draft.of(message)
    draft.isAcknowledged ||= this.#entry.kind === 'deferred'
    return { message, target, draft, verdict: this.admit(target, draft) }
  }

  #submit({ message, target, draft, verdict }: Submission, owner: PublishOwner | undefined, tag: number): LogId {
    const isAdmitted = verdict === 'accept' || verdict === 'dead-letter' || (verdict === 'quota' && message.mustRetain !== true)
    if (isAdmitted && !this.#deps.publisher.isStoreFailing(draft.deadLetterShard ?? target, draft))
      return this.publish(target, draft, owner, tag)
    const invalid: AppendOutcome = this.#reports(verdict) ? { kind: 'rejected', reason: 'invalid', problem: draft.problem } : DROPPED
    const refusal = verdict === 'quota' ? NOT_RETAINED : verdict === 'unavailable' ? retriable(draft) : invalid
    const outcome = isAdmitted || verdict === 'full' ? BUSY : refusal
    queueMicrotask(() => owner?.published(tag, outcome))
    return target.transient
  }

  /** `submit` for messages that each log must store all or none of. Resolves with their outcomes. */
  submitAll(messages: readonly OutgoingMessage[]): Promise<readonly AppendOutcome[]> {
    const submissions = messages.map((message) => this.#admitMessage(message))
    const waiting = submissions.find(({ verdict }) => verdict === 'unavailable')
    if (waiting !== undefined) return Promise.resolve(messages.map(() => retriable(waiting.draft)))
    return new Promise((resolve) => {
      const outcomes = new Array<AppendOutcome>(messages.length)
      let left = messages.length
      const published: PublishOwner['published'] = (tag, outcome) => {
        outcomes[tag] = outcome
        if (--left === 0) resolve(outcomes)
      }
      const owner = { published }
      if (left === 0) resolve(outcomes)
      this.#deps.publisher.together(() => {
        for (const [tag, submission] of submissions.entries()) this.#submit(submission, owner, tag)
      })
    })
  }

  /** Why `submit` would refuse the payload for good, for a publisher that must be answered before its message is submitted. */
  precheck(message: OutgoingMessage): string | undefined {
    const target = this.target(message.topic)
    const draft = Draft.of(message)
    const { guard } = target
    const verdict = this.#validate(target, draft, guard && this.#reports(guard.onInvalid) ? guard : undefined)
    return verdict === 'accept' || verdict === 'unavailable' ? undefined : draft.problem
  }

  // ---- flow control

  /** The result of the last `charge` or `gate`. */
  get pause(): Pause {
    return this.#flow.pause
  }

  /** How much longer the rate limits pause the client. */
  get throttleMs(): number {
    return this.#flow.throttleMs
  }

  /** Whether the client's next message must wait for the tenant's rates. */
  get isInDebt(): boolean {
    return this.#flow.exceededRate !== undefined
  }

  /** Whether the client's first message must wait for what earlier connections of its user have published. */
  get hasInheritedDebt(): boolean {
    const accounts = this.#accounts
    return accounts !== undefined && accounts.messageRate.inheritedWaitMs + accounts.byteRate.inheritedWaitMs > 0
  }

  /** Resolves when the client is out of debt and has no other pause, or the scope is closed. */
  debtRepaid(): Promise<void> {
    this.#flow.gate()
    return this.#flow.resumed()
  }

  /** Whether this much input would exceed a rate of the tenant. A protocol that charges whole chunks then charges at once. */
  exceedsQuota(messages: number, bytes: number): boolean {
    const rates = this.#quota?.rates
    return rates !== undefined && (messages > rates.messageRate.credit || bytes > rates.byteRate.credit)
  }

  /**
   * Accounts for a chunk or request that has been received, and returns whether the next one must wait. The tenant's rates count only
   * `messageBytes`, the payloads with their headers, and hold back only messages: see `gate` and `isInDebt`.
   */
  charge(messages: number, bytes: number, messageBytes = bytes): Pause {
    if (this.#quota !== undefined && messages > 0) {
      this.#take('messageRate', messages)
      this.#take('byteRate', messageBytes)
    }
    this.messagesIn += messages
    this.bytesIn += bytes
    this.#entry.traffic.received(messages, bytes)
    if (this.#flow.take(this.#entry, messages, bytes))
      this.#deps.refusals.log(this.principal, 'a client is throttled by a limit on its message rate or byte rate')
    return this.#flow.check(messages > 0)
  }

  /** Whether a new message must wait. Only a publisher to queues passes `areQueuesFull`: whether they have used up their disk budget. */
  gate(areQueuesFull?: boolean): Pause {
    const isOverQuota = areQueuesFull === undefined ? this.#quota?.storage.isFull : this.#quota?.storage.isPinnedFull
    return this.#flow.gate(areQueuesFull === true ? 'disk' : isOverQuota === true ? 'quota' : undefined)
  }

  /** `gate` for a request that is refused instead of paused. Such a caller bounds its own backlog. Returns the reason, if any. */
  refusal(areQueuesFull?: boolean): string | undefined {
    // Each refused request counts as a limit reached.
    this.#flow.pause = 'none'
    const pause = this.gate(areQueuesFull)
    const rate = pause === 'rate' ? this.#flow.exceededRate : undefined
    return rate === undefined ? REFUSALS[pause] : QUOTA_REASONS[rate]
  }

  /** Why a retained, delayed or half message is refused, although "drop-oldest" admits others. */
  metadataRefusal(): string | undefined {
    return this.#quota?.storage.admitsMetadata() === false ? this.#quota.refuse('storedBytes') : undefined
  }

  /** Resolves when the pause has ended, or the scope is closed. */
  resumed(): Promise<void> {
    return this.#flow.resumed()
  }

  /** Accounts for deliveries to the client, like `charge`. Returns whether the next ones must wait for the tenant's delivery rate. */
  sent(messages: number, bytes: number, messageBytes = bytes): boolean {
    this.messagesOut += messages
    this.bytesOut += bytes
    this.#entry.traffic.sent(messages, bytes)
    if (this.#quota === undefined) return false
    this.#quota.messagesOut += messages
    return this.#take('deliveryByteRate', messageBytes)
  }

  /** Whether a read over HTTP keeps to the tenant's delivery rate. */
  get mayRead(): boolean {
    return this.#quota?.countsAllBytes !== true || this.deliveryWaitMs === 0
  }

  /** Throws quotaExceeded unless `mayRead`. */
  admitRead(): void {
    if (!this.mayRead) throw new PlatformError(ERROR_CODES.quotaExceeded, `${this.#quota?.refuse('deliveryByteRate')}; try again`)
  }

  /** Accounts for messages that an operator has read. */
  chargeRead(bytes: number): void {
    if (this.#quota?.countsAllBytes === true) this.#take('deliveryByteRate', bytes)
  }

  /** How much longer deliveries must wait. */
  get deliveryWaitMs(): number {
    return this.#accounts?.deliveryByteRate.waitMs() ?? 0
  }

  /** The most that one response should deliver: a second's worth of the tenant's rate. */
  get deliveryBytesMax(): number {
    return this.#quota?.limitOf('deliveryByteRate') ?? Number.POSITIVE_INFINITY
  }

  /** Resolves when the deliveries so far are within the rate, or the scope is closed. */
  async deliveriesResumed(): Promise<void> {
    const account = this.#accounts?.deliveryByteRate
    if (account === undefined) return
    const { taken } = account
    for (let waitMs = account.waitMs(taken); waitMs > 0 && !this.#isClosed; waitMs = account.waitMs(taken))
      await sleep(this.#deps.clock, Math.min(waitMs, RECHECK_MS))
  }

  #take(key: keyof RateAccounts, count: number): boolean {
    return this.#accounts !== undefined && this.#quota?.take(this.#accounts, key, count) === true
  }

  #closeAccounts(): void {
    if (this.#accounts !== undefined) for (const account of Object.values(this.#accounts)) account.close()
  }

  #isRefused(target: Shard, draft: Draft): boolean {
    if (this.#refused?.has(target.topic, false) !== true || !takesStorage(target, draft)) return false
    draft.problem = UNREAD_FILLS_DISK
    this.#deps.limits.disk_free.add(1)
    this.logRefusal(`a message is refused: ${UNREAD_FILLS_DISK}`, target.topic)
    return true
  }

  #refuseAsFull({ topic }: Shard, draft: Draft): Verdict {
    draft.problem = must(this.#quota, 'only a quota makes a scope full').refuse('storedBytes')
    this.logRefusal(`a message is refused: ${draft.problem}`, topic)
    return 'full'
  }

  #deny(access: Access, { topic }: Shard, draft: Draft, delayedName: string | undefined): Verdict {
    const { qos, retain } = draft
    draft.problem = 'the ACL rules do not let the client publish to its topic'
    this.countDenial('publish')
    const client = this.#deps.security.refusedBy(access, (current) => current.mayPublish(topic, qos, retain, delayedName))
    this.#deps.refusals.refused(client, `a message is refused: ${draft.problem}`, { user: access.principal.userName, topic })
    return 'denied'
  }

  #admitWithQuotas(target: Shard, draft: Draft, delayedName: string | undefined): Verdict {
    const storage = this.#quota?.storage
    const isFull = draft.retain || delayedName !== undefined ? storage?.admitsMetadata() === false : storage?.isFull === true
    if (isFull && (delayedName !== undefined || takesStorage(target, draft))) return this.#refuseAsFull(target, draft)
    // When a delayed message is due, it is counted if invalid, and checked against the quota.
    if (delayedName !== undefined) return this.#validate(target, draft, target.guard?.onInvalid === 'count' ? undefined : target.guard)
    const verdict = this.validate(target, draft)
    if (verdict !== 'accept' || !draft.retain || this.#deps.retainedQuota.admits(target, draft.end - draft.start)) return verdict
    draft.retain = false
    this.logRefusal('a message is not retained: a limit on retained messages (mqtt.retained_max_…, or a quota) is reached', target.topic)
    return 'quota'
  }

  #validate({ topic }: Shard, draft: Draft, guard: PayloadGuard | undefined): PayloadVerdict {
    draft.deadLetterShard = undefined
    if (this.#access !== undefined) draft.author = this.#access.principal
    const problem = this.checkSize(draft.end - draft.start, topic)
    if (problem === undefined) return guard === undefined ? 'accept' : this.#applySchema(topic, draft, guard)
    draft.problem = problem
    return 'too-large'
  }

  #refuseSize(topic: string | undefined): string {
    this.#deps.limits.payload_bytes.add(1)
    this.logRefusal('a message is refused: its payload exceeds limits.payload_bytes_max', topic)
    return `the payload has more than ${this.#entry.payloadBytesMax} bytes (limits.payload_bytes_max)`
  }

  #applySchema(topic: string, draft: Draft, guard: PayloadGuard): PayloadVerdict {
    const { clock } = this.#deps
    const startMs = clock.monotonic()
    const problem = guard.validate(topic, draft.retain, draft.bytes, draft.start, draft.end, draft.author)
    this.#client.chargeValidation?.(clock.monotonic() - startMs)
    if (problem === undefined || guard.onInvalid === 'count') return 'accept'
    draft.problem = typeof problem === 'string' ? problem : problem.obstacle
    if (typeof problem !== 'string') return 'unavailable'
    if (guard.onInvalid === 'dead-letter') {
      const { shard, headers } = guard.deadLetter(topic, draft.headers, problem, draft.author)
      // A dead letter has at least QoS 1, so that it is stored, and no expiry of its own.
      Object.assign(draft, { deadLetterShard: shard, headers, qos: Math.max(1, draft.qos), retain: false, expiryMs: 0, willEpoch: 0 })
    }
    return guard.onInvalid === 'drop' && this.#reports('drop') ? 'reject' : guard.onInvalid
  }

  /** Whether the publisher is told of a refusal. Only operators and connectors learn that a message was dropped. */
  #reports(verdict: Verdict | OnInvalid): boolean {
    return verdict === 'drop' ? this.#entry.kind === 'trusted' : verdict !== 'count' && verdict !== 'dead-letter'
  }

  #watchExpiry(): void {
    const { deadlines } = this.#deps
    deadlines.remove(this)
    if (!this.#isClosed && Number.isFinite(this.expiresAtMs)) deadlines.add(this)
  }
}
