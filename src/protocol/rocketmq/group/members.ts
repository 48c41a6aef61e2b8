// SPDX-License-Identifier: Apache-2.0
// The consumers that have a telemetry stream to this node. A push consumer's leases last as long as that stream (D-1522).
import { errorOf, ignoreFailure } from '#base/error'
import { clipped } from '#broker'
import type { ClusterQueryClient, NodeResponses } from '#contract/client/cluster/cluster-queries'
import type { LeasedRange, RangeQueueId } from '#contract/client/range-queue-client'
import type { RocketmqContext } from '../context.ts'
import type { Caller } from '../method.ts'
import { StatusError } from '../status.ts'
import { TOPICS_MAX } from './group-store.ts'
import { LastAttempt } from './last-attempt.ts'
import { type Claimant, TagAgreement } from './tag-agreement.ts'

export interface MemberDescription {
  readonly group: string
  readonly clientId: string
  readonly type: 'push' | 'simple'
}

export interface Member extends MemberDescription, Claimant {
  /** The owner of the member's leases. */
  readonly owner: string
  /** The queues in which the member may have leases. `cancelPulls` revokes the undelivered ones, which then cost no attempt. */
  readonly queues: Map<string, { readonly queue: RangeQueueId; cancelPulls(): Promise<void> }>
  /** By topic. A client that repeats the attempt id has not received the response. */
  readonly lastResponses: Map<string, { readonly attemptId: string; readonly queue: RangeQueueId; readonly ranges: readonly LeasedRange[] }>
  readonly lastAttempt: LastAttempt
  /** By topic, as last declared or polled. Only operators read these. */
  readonly tagFilters: Map<string, string>
}

type Queries = { list(groups: readonly string[]): Promise<readonly MemberDescription[]> }

const FILTER_LENGTH_MAX = 100
const OWNER_BYTES = 6

const keyOf = (group: string, clientId: string): string => `${group}/${clientId}`

export class Members {
  readonly tags: TagAgreement
  readonly #context: RocketmqContext
  readonly #cluster: ClusterQueryClient<Queries>
  readonly #byStream = new WeakMap<Caller, Member>()
  readonly #byKey = new Map<string, Member>()

  constructor(context: RocketmqContext) {
    this.#context = context
    this.tags = new TagAgreement(context, () => this.#byKey.values())
    this.#cluster = context.nodes.share<Queries>('rocketmqConsumers', {
      list: async (groups) => {
        const wanted = new Set(groups)
        return [...this.#byKey.values()].flatMap(({ group, clientId, type }) => (wanted.has(group) ? { group, clientId, type } : []))
      },
    })
  }

  get size(): number {
    return this.#byKey.size
  }

  find(group: string, clientId: string): Member | undefined {
    return this.#byKey.get(keyOf(group, clientId))
  }

  ofClients(clientIds: readonly string[]): readonly Member[] {
    const wanted = new Set(clientIds)
    return [...this.#byKey.values()].filter(({ clientId }) => wanted.has(clientId))
  }

  /** A client may poll a new topic long before it declares it in its settings. */
  noteSubscription(group: string, clientId: string, topic: string, expression: string): void {
    const filters = this.find(group, clientId)?.tagFilters
    if (filters !== undefined && (filters.has(topic) || filters.size < TOPICS_MAX))
      filters.set(topic, clipped(expression, FILTER_LENGTH_MAX).trim() || '*')
  }

  inCluster(groups: readonly string[]): Promise<NodeResponses<readonly MemberDescription[]>> {
    return this.#cluster.all('list', [groups])
  }

  /** Clients repeat their settings periodically. */
  join(group: string, type: Member['type'], stream: Caller): void {
    const known = this.#byStream.get(stream)
    if (known !== undefined && known.group !== group)
      throw new StatusError('ILLEGAL_CONSUMER_GROUP', `this telemetry stream belongs to the group '${known.group}'`)
    if (known !== undefined || stream.isClosed) return
    const { clientId } = stream
    const owner = this.#context.ports.random.bytes(OWNER_BYTES).toString('base64url')
    const lastAttempt = new LastAttempt(this.#context.ports.clock)
    const member: Member = {
      group,
      clientId,
      type,
      owner,
      queues: new Map(),
      lastResponses: new Map(),
      lastAttempt,
      tagFilters: new Map(),
      tagClaims: new Map(),
    }
    this.#byStream.set(stream, member)
    this.#byKey.set(keyOf(group, clientId), member)
    stream.whenClosed(() => this.#leave(member))
  }

  #leave(member: Member): void {
    const { engine, ports } = this.#context
    const key = keyOf(member.group, member.clientId)
    if (this.#byKey.get(key) === member) this.#byKey.delete(key)
    for (const { queue, cancelPulls } of member.queues.values())
      cancelPulls()
        .then(() => engine.rangeQueues.releaseAll(queue, member.owner))
        .catch(ignoreFailure)
        .catch((error: unknown) => ports.crash(errorOf(error)))
  }
}
