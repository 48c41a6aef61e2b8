// SPDX-License-Identifier: Apache-2.0
// Runs on the metadata leader and fences brokers that have sent no heartbeat for six seconds. The timeout restarts when this node
// becomes leader or recovers from a stall, because it could not have received heartbeats before.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { BrokerIdentity } from '#contract/record/session'
import type { FencedBoots } from './fenced-boots.ts'

const SILENCE_MS_MAX = 6_000
/** A gap of more than two intervals between ticks means that this process was stalled. */
export const JUDGE_INTERVAL_MS = 1_000

/** This node's view of the root metadata group. */
export interface MetadataView {
  leads(): boolean
  /** Resolves when a quorum has confirmed the leader. */
  confirm(): Promise<void>
  /** The latest incarnation of every node that has ever registered. */
  lives(): Promise<readonly BrokerIdentity[]>
}

interface Heard {
  readonly bootEpoch: number
  readonly atMs: number
}

export class BootJudge {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #metadata: MetadataView
  readonly #fenced: Pick<FencedBoots, 'covers' | 'add'>
  readonly #heard = new Map<number, Heard>()
  /** Start of the current period of leadership without a stall. */
  #listensSinceMs = 0
  #lastTurnMs = Number.NEGATIVE_INFINITY
  #isJudging = false

  constructor(clock: Clock, logger: Logger, metadata: MetadataView, fenced: Pick<FencedBoots, 'covers' | 'add'>) {
    this.#clock = clock
    this.#logger = logger
    this.#metadata = metadata
    this.#fenced = fenced
  }

  /** Records a heartbeat and resolves once a quorum has confirmed this leader. Rejects with `notLeader` on other nodes. */
  async hear({ node, bootEpoch }: BrokerIdentity): Promise<void> {
    if (!this.#metadata.leads()) throw new PlatformError(ERROR_CODES.notLeader, 'this node is not the metadata leader')
    const known = this.#heard.get(node)
    if (known === undefined || known.bootEpoch <= bootEpoch) this.#heard.set(node, { bootEpoch, atMs: this.#clock.monotonic() })
    await this.#metadata.confirm()
  }

  /** Called every second, even if the previous call is still running. */
  async judge(): Promise<void> {
    const nowMs = this.#clock.monotonic()
    const wasHeldUp = nowMs - this.#lastTurnMs > 2 * JUDGE_INTERVAL_MS
    this.#lastTurnMs = nowMs
    if (!this.#metadata.leads()) {
      this.#lastTurnMs = Number.NEGATIVE_INFINITY
      return
    }
    if (wasHeldUp) this.#listensSinceMs = nowMs
    if (this.#isJudging) return
    this.#isJudging = true
    try {
      await this.#fenceDead(nowMs)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#logger.log('debug', 'cannot fence dead brokers; retrying in a second', { reason: error.message })
    } finally {
      this.#isJudging = false
    }
  }

  async #fenceDead(nowMs: number): Promise<void> {
    const dead = (await this.#metadata.lives()).flatMap((life) => this.#deadOf(life, nowMs))
    if (dead.length === 0) return
    await this.#metadata.confirm()
    if (!this.#metadata.leads()) return
    for (const life of dead) await this.#fenced.add(life)
  }

  /** Returns the node's latest incarnation that is dead but not yet fenced, if any. */
  #deadOf(life: BrokerIdentity, nowMs: number): readonly BrokerIdentity[] {
    if (this.#fenced.covers(life)) return []
    const { node, bootEpoch } = life
    const known = this.#heard.get(node)
    const heard = known !== undefined && known.bootEpoch >= bootEpoch ? known : { bootEpoch, atMs: nowMs }
    this.#heard.set(node, heard)
    const silentMs = nowMs - Math.max(heard.atMs, this.#listensSinceMs)
    if (silentMs >= SILENCE_MS_MAX) {
      this.#logger.log('warn', 'broker heartbeat timed out: fencing it and closing its sessions', {
        node,
        boot: bootEpoch,
        silent_ms: Math.round(silentMs),
      })
      return [life]
    }
    // A new registration implies that all earlier incarnations have ended.
    const before = { node, bootEpoch: bootEpoch - 1 }
    return this.#fenced.covers(before) ? [] : [before]
  }
}
