// SPDX-License-Identifier: Apache-2.0
// Runs on the metadata leader and fences brokers that have sent no heartbeat for six seconds. The timeout restarts when this node
// becomes leader or recovers from a stall, because it could not have received heartbeats before.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { BrokerIdentity } from '#contract/record/session'
import type { FencedIncarnations } from './fenced-incarnations.ts'

const HEARTBEAT_TIMEOUT_MS = 6_000
/** A gap of more than two intervals between ticks means that this process was stalled. */
export const HEARTBEAT_INTERVAL_MS = 1_000

/** This node's view of the root metadata group. */
export interface MetadataView {
  leads(): boolean
  /** Resolves when a quorum has confirmed the leader. */
  confirm(): Promise<void>
  /** The latest incarnation of every node that has ever registered. */
  incarnations(): Promise<readonly BrokerIdentity[]>
}

interface Heartbeat {
  readonly bootEpoch: number
  readonly atMs: number
}

export class FailureDetector {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #metadata: MetadataView
  readonly #fenced: Pick<FencedIncarnations, 'covers' | 'add'>
  readonly #heartbeats = new Map<number, Heartbeat>()
  /** Start of the current period of leadership without a stall. */
  #listeningSinceMs = 0
  #lastTickMs = Number.NEGATIVE_INFINITY
  #isFencing = false

  constructor(clock: Clock, logger: Logger, metadata: MetadataView, fenced: Pick<FencedIncarnations, 'covers' | 'add'>) {
    this.#clock = clock
    this.#logger = logger
    this.#metadata = metadata
    this.#fenced = fenced
  }

  /** Records a heartbeat and resolves once a quorum has confirmed this leader. Rejects with `notLeader` on other nodes. */
  async onHeartbeat({ node, bootEpoch }: BrokerIdentity): Promise<void> {
    if (!this.#metadata.leads()) throw new PlatformError(ERROR_CODES.notLeader, 'this node is not the metadata leader')
    const known = this.#heartbeats.get(node)
    if (known === undefined || known.bootEpoch <= bootEpoch) this.#heartbeats.set(node, { bootEpoch, atMs: this.#clock.monotonic() })
    await this.#metadata.confirm()
  }

  /** Called every second, even if the previous call is still running. */
  async tick(): Promise<void> {
    const nowMs = this.#clock.monotonic()
    const wasStalled = nowMs - this.#lastTickMs > 2 * HEARTBEAT_INTERVAL_MS
    this.#lastTickMs = nowMs
    if (!this.#metadata.leads()) {
      this.#lastTickMs = Number.NEGATIVE_INFINITY
      return
    }
    if (wasStalled) this.#listeningSinceMs = nowMs
    if (this.#isFencing) return
    this.#isFencing = true
    try {
      await this.#fenceDead(nowMs)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#logger.log('debug', 'cannot fence dead brokers; retrying in a second', { reason: error.message })
    } finally {
      this.#isFencing = false
    }
  }

  async #fenceDead(nowMs: number): Promise<void> {
    const dead = (await this.#metadata.incarnations()).flatMap((incarnation) => this.#deadOf(incarnation, nowMs))
    if (dead.length === 0) return
    await this.#metadata.confirm()
    if (!this.#metadata.leads()) return
    for (const incarnation of dead) await this.#fenced.add(incarnation)
  }

  /** Returns the node's latest incarnation that is dead but not yet fenced, if any. */
  #deadOf(incarnation: BrokerIdentity, nowMs: number): readonly BrokerIdentity[] {
    if (this.#fenced.covers(incarnation)) return []
    const { node, bootEpoch } = incarnation
    const known = this.#heartbeats.get(node)
    const heartbeat = known !== undefined && known.bootEpoch >= bootEpoch ? known : { bootEpoch, atMs: nowMs }
    this.#heartbeats.set(node, heartbeat)
    const silentMs = nowMs - Math.max(heartbeat.atMs, this.#listeningSinceMs)
    if (silentMs >= HEARTBEAT_TIMEOUT_MS) {
      this.#logger.log('warn', 'broker heartbeat timed out: fencing it and closing its sessions', {
        node,
        boot: bootEpoch,
        silent_ms: Math.round(silentMs),
      })
      return [incarnation]
    }
    // A new registration implies that all earlier incarnations have ended.
    const before = { node, bootEpoch: bootEpoch - 1 }
    return this.#fenced.covers(before) ? [] : [before]
  }
}
