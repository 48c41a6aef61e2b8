// SPDX-License-Identifier: Apache-2.0
// Publishes each will message once. For a durable log it is appended with a sequence number, then removed from the session, and then
// the sequence is released; after a crash in between, the repeated append is deduplicated. An in-memory log cannot deduplicate across
// a crash, so there the message is removed first, and is delivered at most once.
//
// In a cluster, a will message takes the durable log even at QoS 0, and stays in its session until every node has delivered it. The
// client's next CONNACK waits for that, so its new messages cannot overtake the will message (D-3921). On a memory topic the message stays
// in its session too, and a claim lets only one node publish it (D-4192).

import { sleep } from '#base/async/sleep'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClientScope } from '#broker'
import { type AppendOutcome, type LogId, PROVISIONAL_LOGS } from '#contract/client/engine-client'
import type { TenantMeta } from '#contract/client/tenant-meta'
import { pendingWillsOf } from '#contract/record/pending-wills'
import { type Session, type SessionKey, type Will, willSequenceOf } from '#contract/record/session'
import type { LogSet, ShardStore } from '#messaging'

/** How long a first claim lets its node publish. Each further claim doubles that, so that slow metadata cannot starve the message. */
const CLAIM_MS = 1_000
/** The time for a published message to reach the other nodes. */
const DELIVERY_MS = 1_000
const CLAIM_POLL_MS = 50

type WillMeta = Pick<TenantMeta, 'takeWill' | 'claimWill' | 'sessionRecord' | 'compatibility'>

/** Checks the ACL again when a will message is published. */
export type WillPermission = (session: SessionKey, will: Will) => boolean | Promise<boolean>

export class WillPublisher {
  readonly #scope: Pick<ClientScope, 'target' | 'submit' | 'obstacleTo'>
  readonly #store: Pick<ShardStore, 'release'>
  readonly #durableLogs: LogSet
  readonly #meta: WillMeta
  readonly #clock: Clock
  readonly #mayFire: WillPermission
  /** Undefined on a standalone node. */
  readonly #cluster: Pick<ShardStore, 'whenDelivered'> | undefined

  constructor(
    scope: Pick<ClientScope, 'target' | 'submit' | 'obstacleTo'>,
    store: Pick<ShardStore, 'release'>,
    durableLogs: LogSet,
    meta: WillMeta,
    clock: Clock,
    mayFire: WillPermission,
    cluster?: Pick<ShardStore, 'whenDelivered'>,
  ) {
    this.#cluster = cluster
    this.#scope = scope
    this.#store = store
    this.#durableLogs = durableLogs
    this.#meta = meta
    this.#clock = clock
    this.#mayFire = mayFire
  }

  /** Publishes and removes the will message stored in `session`. Resolves when both are committed. */
  async publishHeld(session: Session, will: Will): Promise<void> {
    const obstacle = this.#scope.obstacleTo(will.topic)
    if (obstacle !== undefined) throw new PlatformError(ERROR_CODES.notReady, `the will on '${will.topic}' waits: ${obstacle}`)
    if (!(await this.#mayFire(session, will))) await this.#take(session)
    else if (this.#isDurable(will)) await this.#deliverAndTake(session, will)
    else if (this.#cluster !== undefined && this.#meta.compatibility.allows('willClaims')) await this.#publishClaimed(session, will)
    else if (await this.#take(session)) await this.#release(session, await this.#deliver(session, will))
  }

  /** Whether the will message of this epoch is still in the stored session. */
  async isHeld(session: Session): Promise<boolean> {
    const stored = await this.#meta.sessionRecord(session)
    const held = stored === undefined ? [] : [...pendingWillsOf(stored), stored]
    return held.some((one) => one.epoch === session.epoch && one.will !== undefined)
  }

  async #deliverAndTake(session: Session, will: Will): Promise<void> {
    const log = await this.#deliver(session, will)
    if (await this.#take(session)) await this.#release(session, log)
  }

  /**
   * A claim is a lease that its node times from before it asked, and every other node from after it learnt of it. A node that outwaits a
   * foreign claim cannot tell whether the message was published, so it only removes it.
   */
  async #publishClaimed(session: Session, will: Will): Promise<void> {
    const clock = this.#clock
    let isOwn = true
    for (let claims = 0; ; ) {
      const askedMs = clock.monotonic()
      const found = await this.#meta.claimWill(session, session.uid, session.epoch, claims)
      if (found === undefined) return
      if (found !== claims) {
        const endsMs = clock.monotonic() + leaseMsOf(found) + DELIVERY_MS
        for (; clock.monotonic() < endsMs; await sleep(clock, CLAIM_POLL_MS)) if (!(await this.isHeld(session))) return
        isOwn = false
        claims = found
      } else if (!isOwn) return void (await this.#take(session))
      else if (clock.monotonic() - askedMs < leaseMsOf(++claims)) return await this.#deliverAndTake(session, will)
    }
  }

  logOf({ topic, qos, retain }: Will): LogId {
    const shard = this.#scope.target(topic)
    return retain ? shard.retained : shard.logFor(Math.min(this.#cluster === undefined ? qos : 1, shard.maxQos))
  }

  /** Returns false if it was already removed. */
  async #take(session: Session): Promise<boolean> {
    return (await this.#meta.takeWill(session, session.uid, session.epoch)) !== undefined
  }

  #release(session: Session, log: LogId): Promise<unknown> {
    return this.#store.release(session.uid, sequenceOf(session), log)
  }

  #isDurable(will: Will): boolean {
    const log = this.logOf(will)
    // A log that is still being created has no description yet, but is always durable.
    return log >= PROVISIONAL_LOGS || this.#durableLogs.has(log)
  }

  /** Resolves with the log that stores the message. */
  async #deliver(session: Session, will: Will): Promise<LogId> {
    const log = await this.#append(session, will)
    await this.#cluster?.whenDelivered(will.topic, log >= PROVISIONAL_LOGS ? this.logOf(will) : log)
    return log
  }

  #append(session: Session, will: Will): Promise<LogId> {
    const { topic, qos, retain, headers, payload, messageExpirySeconds } = will
    const expiryMs = messageExpirySeconds === undefined ? 0 : this.#clock.realtime() + messageExpirySeconds * 1000
    return new Promise((resolve, reject) => {
      const published = (_tag: number, outcome: AppendOutcome): void => {
        const isInvalid = outcome.kind === 'rejected' && outcome.reason === 'invalid'
        if (outcome.kind === 'appended' || isInvalid) resolve(log)
        else reject(new Error(`the will on '${topic}' was not stored: ${outcome.kind}`))
      }
      const author = { clientId: session.clientId, address: '', ...will.author }
      const message = { topic, qos, retain, publisher: session.uid, expiryMs, sequence: sequenceOf(session), headers, payload, author }
      const log = this.#scope.submit({ ...message, qosFloor: 0, isAlwaysStored: this.#cluster !== undefined }, { published }, 0)
    })
  }
}

const leaseMsOf = (claims: number): number => CLAIM_MS * 2 ** (claims - 1)

const sequenceOf = ({ epoch }: Session): number => willSequenceOf(epoch)
