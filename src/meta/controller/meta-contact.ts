// SPDX-License-Identifier: Apache-2.0
// Sends a heartbeat to the metadata leader every second and tracks whether the leader is reachable. If it is not, peers can be probed
// to distinguish a partition of this node from a cluster-wide outage.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcClient } from '#contract/client/cluster/rpc'
import type { BrokerIdentity } from '#contract/record/session'
import { ALIVE_METHOD, ALIVE_SERVICE, decodeContact, EMPTY_MESSAGE, encodeBeat } from './alive-wire.ts'
import { type BootJudge, JUDGE_INTERVAL_MS } from './boot-judge.ts'

/** Contact counts as lost after this long without a reply, one second before the leader may fence this broker. */
const LOST_MS = 5_000
const CALL_MS = 1_000

export interface ContactView {
  readonly self: NodeId
  /** The metadata leader; 0 if unknown. */
  leader(): NodeId
  others(): readonly NodeId[]
}

export class MetaContact {
  readonly #clock: Clock
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #view: ContactView
  readonly #judge: Pick<BootJudge, 'hear'>
  /** When the current run of failed heartbeats started. */
  #failingSinceMs: number | undefined
  #isCalling = false
  #unansweredTurns = 0
  #lastTurnMs = 0

  constructor(clock: Clock, client: Pick<RpcClient, 'unary'>, view: ContactView, judge: Pick<BootJudge, 'hear'>) {
    this.#clock = clock
    this.#client = client
    this.#view = view
    this.#judge = judge
  }

  get isLost(): boolean {
    return this.#failingSinceMs !== undefined && this.#clock.monotonic() - this.#failingSinceMs >= LOST_MS
  }

  /** Whether the last heartbeat succeeded. */
  get isSound(): boolean {
    return this.#failingSinceMs === undefined
  }

  /** Ticks since the last successful heartbeat. Late ticks do not count: a local stall says nothing about the network. */
  get unansweredTurns(): number {
    return this.#unansweredTurns
  }

  /** As `isLost`, and not just because this process was stalled. */
  get isCutOff(): boolean {
    return this.isLost && this.#unansweredTurns * JUDGE_INTERVAL_MS >= LOST_MS
  }

  /** Called every second, even if the previous call is still running. */
  async beat(life: BrokerIdentity): Promise<void> {
    const beganMs = this.#clock.monotonic()
    if (beganMs - this.#lastTurnMs <= 2 * JUDGE_INTERVAL_MS) this.#unansweredTurns++
    this.#lastTurnMs = beganMs
    if (this.#isCalling) return
    this.#isCalling = true
    try {
      await this.#tell(life)
      this.#failingSinceMs = undefined
      this.#unansweredTurns = 0
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#failingSinceMs ??= beganMs
    } finally {
      this.#isCalling = false
    }
  }

  /** Whether any other node reaches the metadata. */
  async othersReachIt(): Promise<boolean> {
    const call = `${ALIVE_SERVICE}/${ALIVE_METHOD.contact}`
    const ask = async (node: NodeId): Promise<boolean> => {
      try {
        return decodeContact(await this.#client.unary(node, call, EMPTY_MESSAGE, CALL_MS))
      } catch (error) {
        if (!isPlatformError(error)) throw error
        return false
      }
    }
    return (await Promise.all(this.#view.others().map(ask))).includes(true)
  }

  async #tell(life: BrokerIdentity): Promise<void> {
    const leader = this.#view.leader()
    if (leader === 0) throw new PlatformError(ERROR_CODES.notLeader, 'the metadata leader is unknown')
    if (leader === this.#view.self) await this.#judge.hear(life)
    else await this.#client.unary(leader, `${ALIVE_SERVICE}/${ALIVE_METHOD.beat}`, encodeBeat(life.bootEpoch), CALL_MS)
  }
}
