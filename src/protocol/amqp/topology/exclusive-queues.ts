// SPDX-License-Identifier: Apache-2.0
// Tracks the owners of exclusive queues. An owner is a connection of one broker incarnation.
import { ignoreFailure } from '#base/error'
import type { ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { AmqpContext } from '../context.ts'
import type { ConnectionId, ExclusiveOwner, Queue, TopologyListener, TopologyObject } from './model.ts'
import { MultiMap } from './multi-map.ts'

/** Includes the time for which a lost connection completes its requests. */
const CLEANUP_MS_MAX = 10_000

export class ExclusiveQueues implements TopologyListener {
  readonly #context: AmqpContext
  readonly #queues = new Set<Queue>()
  /** The queues of all incarnations of this node. */
  readonly #local = new MultiMap<ConnectionId, Queue>()
  /** The open connections that have declared an exclusive queue. */
  readonly #connections = new Set<ConnectionId>()
  /** The cleanups of the connections that are ending. */
  readonly #cleanups = new Map<ConnectionId, Promise<void>>()
  readonly #nodes: ClusterQueryClient<{ cleanedUp(connection: ConnectionId): Promise<void> }>

  constructor(context: AmqpContext) {
    this.#context = context
    this.#nodes = context.nodes.share('amqpExclusive', {
      cleanedUp: async (connection: ConnectionId) => await this.#cleanups.get(connection),
    })
  }

  /** `cleanup` ends with the deletion of the connection's queues. */
  noteCleanup(connection: ConnectionId, cleanup: Promise<void>): void {
    if (this.#cleanups.has(connection) || !this.#connections.has(connection)) return
    this.#cleanups.set(connection, cleanup)
    void cleanup.then(() => this.#cleanups.delete(connection))
  }

  /** Resolves when the queue is deleted if its owner is ending, on whichever node, and otherwise at once. */
  async whenCleanedUp({ owner }: Queue): Promise<void> {
    if (owner !== undefined) await this.#nodes.at(owner.node, 'cleanedUp', [owner.connection], CLEANUP_MS_MAX).catch(ignoreFailure)
  }

  onAdded(object: TopologyObject): void {
    if (object.kind !== 'queue' || object.owner === undefined) return
    this.#queues.add(object)
    if (this.isLocal(object)) this.#local.add(object.owner.connection, object)
  }

  onRemoved(object: TopologyObject): void {
    if (object.kind !== 'queue' || object.owner === undefined) return
    this.#queues.delete(object)
    this.#local.delete(object.owner.connection, object)
  }

  register(connection: ConnectionId): ExclusiveOwner {
    const { node, bootEpoch } = this.#context.shared.network.identity()
    this.#connections.add(connection)
    return { node, bootEpoch, connection }
  }

  /** Returns the queues to delete. */
  release(connection: ConnectionId): readonly Queue[] {
    this.#connections.delete(connection)
    return [...this.#local.get(connection)].filter((queue) => this.isAbandoned(queue))
  }

  isLocal({ owner }: Queue): boolean {
    return owner?.node === this.#context.nodes.self
  }

  mayAccess(queue: Queue, connection: ConnectionId | undefined): boolean {
    const { owner } = queue
    if (owner === undefined || connection === undefined) return true
    return this.isLocal(queue) && owner.bootEpoch === this.#context.shared.network.identity().bootEpoch && owner.connection === connection
  }

  /** Whether the queue is exclusive to a connection that is known to have ended. */
  isAbandoned(queue: Queue): boolean {
    const { owner } = queue
    if (owner === undefined) return false
    const { shared, cluster } = this.#context
    const { bootEpoch } = shared.network.identity()
    const isLocal = this.isLocal(queue)
    if (isLocal && owner.bootEpoch === bootEpoch) return !this.#connections.has(owner.connection)
    return cluster === undefined || cluster.liveness.isFenced(owner) || (isLocal && owner.bootEpoch < bootEpoch)
  }

  abandoned(): readonly Queue[] {
    return [...this.#queues].filter((queue) => this.isAbandoned(queue))
  }
}
