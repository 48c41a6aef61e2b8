// SPDX-License-Identifier: Apache-2.0
// Divides `engine.move_rate` among the nodes that send to one target. Only the target can count them, so each sender registers there
// about once a second, and learns their number from the reply (D-2162).
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { ignoreFailure } from '#base/error'
import { isBrokerNode } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { CatchUpLimit } from '#raft'

const REGISTER_MS = 1_000
/** A sender renews its registration only with a piece, and at the lowest rate those are seconds apart. */
const EXPIRY_MS = 5_000

interface Registration {
  sentMs: number
  /** Undefined until the target has replied. */
  senders: number | undefined
}

export class MoveRate implements CatchUpLimit, Component {
  readonly name = 'move rate'
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #self: NodeId
  readonly #targets: ClusterQueryClient<{ register: (sender: NodeId) => Promise<number> }>
  /** By target. */
  readonly #registrations = new Map<NodeId, Registration>()
  /** When each node that sends to this one last registered. */
  readonly #senders = new Map<NodeId, number>()
  #bytesPerSecond: number

  constructor(clock: Pick<Clock, 'monotonic'>, queries: Pick<ClusterQueries, 'self' | 'share'>, bytesPerSecond: number) {
    this.#clock = clock
    this.#self = queries.self
    this.#bytesPerSecond = bytesPerSecond
    this.#targets = queries.share('moveRate', { register: async (sender: NodeId) => this.#register(sender) })
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {}

  reload({ engine }: Config): void {
    this.#bytesPerSecond = engine.moveRate
  }

  get bytesPerSecond(): number {
    return this.#bytesPerSecond
  }

  /** The rate of a backfill, which this node pulls itself and which counts as one more sender. */
  backfillRate(): number {
    return this.#bytesPerSecond / this.#register(this.#self)
  }

  sendersTo(target: NodeId): number | undefined {
    if (isBrokerNode(target)) return undefined
    const nowMs = this.#clock.monotonic()
    const known = this.#registrations.get(target)
    if (known !== undefined && nowMs - known.sentMs < REGISTER_MS) return known.senders
    const registration = known !== undefined && nowMs - known.sentMs < EXPIRY_MS ? known : { sentMs: nowMs, senders: undefined }
    registration.sentMs = nowMs
    this.#registrations.set(target, registration)
    this.#targets.at(target, 'register', [this.#self]).then((senders) => {
      registration.senders = senders
    }, ignoreFailure)
    return registration.senders
  }

  #register(sender: NodeId): number {
    const nowMs = this.#clock.monotonic()
    this.#senders.set(sender, nowMs)
    for (const [node, registeredMs] of this.#senders) if (nowMs - registeredMs >= EXPIRY_MS) this.#senders.delete(node)
    return this.#senders.size
  }
}
