// SPDX-License-Identifier: Apache-2.0
// Share sessions: the partitions that a member fetches from this broker, and the order of its requests. A session ends with the
// connection that opened it, which releases the member's locks.
import { Sleeper } from '#base/async/sleep'
import { errorOf, ignoreFailure } from '#base/error'
import type { RangeQueueId } from '#contract/client/range-queue-client'
import type { Pulled, PullScheduler } from '#messaging'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import type { KafkaContext } from '../context.ts'
import { partitionKey } from '../group/core/partition-set.ts'
import type { Caller } from '../service.ts'
import { Refusal } from '../topic/refusal.ts'

export const SESSION_EPOCH = Object.freeze({ opening: 0, closing: -1, max: 0x7fff_ffff })

const CONNECTION_SESSIONS_MAX = 16
/** In all sessions of a node. */
const PARTITIONS_MAX = 1_000_000

export interface PartitionId {
  readonly topicId: string
  readonly index: number
}

export const keyOf = ({ topicId, index }: PartitionId): string => partitionKey(topicId, index)

export interface SessionPartition extends PartitionId {
  /** Whether the group is known to have state there. 'empty': the partition of a view had no log, so all its records are new. */
  state: 'unknown' | 'missing' | 'empty' | 'open'
  /** When the partition was last served, counted in acquisitions. */
  turn: number
  /** Its last grant was a last attempt, so the next one gets a response to itself. */
  isIsolated: boolean
  /** The failure of the last call, until a response reports it. */
  failure: Refusal | undefined
}

export interface ShareSession {
  /** Identifies the member, across its sessions. */
  readonly id: string
  readonly groupId: string
  readonly memberId: string
  readonly caller: Caller
  /** Both by `keyOf`. */
  readonly partitions: Map<string, SessionPartition>
  /** The queues in which the member may hold locks, including those of forgotten partitions. */
  readonly queues: Map<string, RangeQueueId>
  /** For a fetch that waits. */
  readonly sleeper: Sleeper
  readonly unwatch: () => void
  /** Monotonic. Until then the member may hold a last attempt from this broker. */
  lastAttemptUntilMs: number
  nextEpoch: number
  isClosed: boolean
}

const UNSERVED = { state: 'unknown', turn: 0, isIsolated: false, failure: undefined } as const

const idOf = (groupId: string, memberId: string): string => `${memberId.length} ${memberId}${groupId}`

export class ShareSessions {
  readonly #context: Pick<KafkaContext, 'ports' | 'config' | 'rangeQueues'>
  readonly #pulls: Pick<PullScheduler<Pulled>, 'cancel'>
  readonly #sessions = new Map<string, ShareSession>()
  readonly #counts = new WeakMap<Caller, number>()
  #partitionCount = 0

  constructor(context: Pick<KafkaContext, 'ports' | 'config' | 'rangeQueues'>, pulls: Pick<PullScheduler<Pulled>, 'cancel'>) {
    this.#context = context
    this.#pulls = pulls
    context.ports.metrics.gauge('robustmq_kafka_share_sessions', 'Share sessions on this node.', () => this.#sessions.size)
  }

  find(groupId: string, memberId: string): ShareSession | undefined {
    return this.#sessions.get(idOf(groupId, memberId))
  }

  /** Replaces the member's session, whose locks it takes over. */
  open(groupId: string, memberId: string, caller: Caller): ShareSession | Refusal {
    const { ports, config } = this.#context
    const id = idOf(groupId, memberId)
    const former = this.#sessions.get(id)
    if (former === undefined && this.#sessions.size >= config().kafka.shareSessionsMax)
      return limitReached(caller, 'this node has kafka.share_sessions_max of them')
    if (former?.caller !== caller && (this.#counts.get(caller) ?? 0) >= CONNECTION_SESSIONS_MAX)
      return limitReached(caller, `its connection has ${CONNECTION_SESSIONS_MAX} of them`)
    if (former !== undefined) this.#remove(former)
    const session: ShareSession = {
      id,
      groupId,
      memberId,
      caller,
      partitions: new Map(),
      queues: former?.queues ?? new Map(),
      sleeper: new Sleeper(ports.clock),
      unwatch: caller.whenClosed(() => void this.close(session).catch((error: unknown) => ports.crash(errorOf(error)))),
      lastAttemptUntilMs: 0,
      nextEpoch: 1,
      isClosed: false,
    }
    this.#sessions.set(id, session)
    this.#counts.set(caller, (this.#counts.get(caller) ?? 0) + 1)
    return session
  }

  /** Checks and advances the epoch. */
  resume(groupId: string, memberId: string, epoch: number): ShareSession | Refusal {
    if (epoch === SESSION_EPOCH.opening) return new Refusal(KAFKA_ERROR.invalidShareSessionEpoch, 'Only ShareFetch opens a share session.')
    const session = this.find(groupId, memberId)
    if (session === undefined) return new Refusal(KAFKA_ERROR.shareSessionNotFound, 'The member has no share session on this broker.')
    if (epoch === SESSION_EPOCH.closing) return session
    if (epoch !== session.nextEpoch)
      return new Refusal(KAFKA_ERROR.invalidShareSessionEpoch, `Expected share session epoch ${session.nextEpoch}, but got ${epoch}.`)
    session.nextEpoch = (epoch % SESSION_EPOCH.max) + 1
    return session
  }

  /** Changes nothing if it refuses. */
  update({ partitions, caller }: ShareSession, added: readonly PartitionId[], forgotten: readonly PartitionId[]): Refusal | undefined {
    const fresh = added.filter((partition) => !partitions.has(keyOf(partition)))
    // Twice the cluster's partitions leaves space for views and deleted topics.
    const sizeMax = Math.max(2 * this.#context.config().kafka.partitionsMax, 1000)
    if (partitions.size + fresh.length > sizeMax) return limitReached(caller, `it has more than ${sizeMax} partitions`)
    if (this.#partitionCount + fresh.length > PARTITIONS_MAX)
      return limitReached(caller, `the sessions of this node have ${PARTITIONS_MAX} partitions`)
    this.#partitionCount -= partitions.size
    for (const partition of fresh) partitions.set(keyOf(partition), { ...partition, ...UNSERVED })
    for (const partition of forgotten) partitions.delete(keyOf(partition))
    this.#partitionCount += partitions.size
    return undefined
  }

  /** Locks that cannot be released time out. Pulls first return their undelivered records, which then cost no attempt. */
  async close(session: ShareSession): Promise<void> {
    if (session.isClosed) return
    this.#remove(session)
    await Promise.all(
      Array.from(new Set([...session.queues.keys(), ...session.partitions.keys()]), async (key) => {
        const cancelled = this.#pulls.cancel(session.id, key)
        const queue = session.queues.get(key)
        if (queue === undefined) return
        await cancelled
        await this.#context.rangeQueues.releaseAll(queue, session.memberId).catch(ignoreFailure)
      }),
    )
  }

  #remove(session: ShareSession): void {
    session.isClosed = true
    session.unwatch()
    session.sleeper.wake()
    this.#sessions.delete(session.id)
    this.#counts.set(session.caller, (this.#counts.get(session.caller) ?? 0) - 1)
    this.#partitionCount -= session.partitions.size
  }
}

function limitReached(caller: Caller, reason: string): Refusal {
  const message = `a share session was refused: ${reason}`
  caller.refused(message)
  return new Refusal(KAFKA_ERROR.shareSessionLimitReached, message)
}
