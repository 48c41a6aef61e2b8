// SPDX-License-Identifier: Apache-2.0
// Sends a heartbeat to the metadata leader every second and tracks whether the leader is reachable. If it is not, peers can be probed
// to distinguish a partition of this node from a cluster-wide outage.
import { withTimeout } from '#base/async/deadline'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcClient } from '#contract/client/cluster/rpc'
import type { BrokerIdentity } from '#contract/record/session'
import { type FailureDetector, HEARTBEAT_INTERVAL_MS } from './failure-detector.ts'
import { decodeContact, EMPTY_MESSAGE, encodeHeartbeat, HEARTBEAT_METHOD, HEARTBEAT_SERVICE } from './heartbeat-wire.ts'

/** Contact counts as lost after this long without a reply, one second before the leader may fence this broker. */
const LOST_MS = 5_000
const RPC_TIMEOUT_MS = 1_000

export interface ContactView {
  readonly self: NodeId
  /** The metadata leader; 0 if unknown. */
  leader(): NodeId
  others(): readonly NodeId[]
  /** Whether this node's disk hangs while others work. It then sends no heartbeats, so that its clients and duties fail over. */
  isHung(): boolean
}

export class HeartbeatSender {
  readonly #clock: Clock
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #view: ContactView
  readonly #detector: Pick<FailureDetector, 'onHeartbeat'>
  /** When the current run of failed heartbeats started. */
  #failingSinceMs: number | undefined
  #isCalling = false
  #unansweredTicks = 0
  #lastTickMs = 0

  constructor(clock: Clock, client: Pick<RpcClient, 'unary'>, view: ContactView, detector: Pick<FailureDetector, 'onHeartbeat'>) {
    this.#clock = clock
    this.#client = client
    this.#view = view
    this.#detector = detector
  }

  get isLost(): boolean {
    return this.#failingSinceMs !== undefined && this.#clock.monotonic() - this.#failingSinceMs >= LOST_MS
  }

  /** Whether the last heartbeat succeeded. */
  get isHealthy(): boolean {
    return this.#failingSinceMs === undefined
  }

  /** Ticks since the last successful heartbeat. Late ticks do not count: a local stall says nothing about the network. */
  get unansweredTicks(): number {
    return this.#unansweredTicks
  }

  /** As `isLost`, and not just because this process was stalled. */
  get isCutOff(): boolean {
    return this.isLost && this.#unansweredTicks * HEARTBEAT_INTERVAL_MS >= LOST_MS
  }

  /** Called every second, even if the previous call is still running. */
  async beat(incarnation: BrokerIdentity): Promise<void> {
    const startedMs = this.#clock.monotonic()
    if (startedMs - this.#lastTickMs <= 2 * HEARTBEAT_INTERVAL_MS) this.#unansweredTicks++
    this.#lastTickMs = startedMs
    if (this.#isCalling) return
    this.#isCalling = true
    try {
      await this.#send(incarnation)
      this.#failingSinceMs = undefined
      this.#unansweredTicks = 0
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#failingSinceMs ??= startedMs
    } finally {
      this.#isCalling = false
    }
  }

  /** Whether any other node reaches the metadata. */
  async peersReachLeader(): Promise<boolean> {
    const call = `${HEARTBEAT_SERVICE}/${HEARTBEAT_METHOD.contact}`
    const probe = async (node: NodeId): Promise<boolean> => {
      try {
        return decodeContact(await this.#client.unary(node, call, EMPTY_MESSAGE, RPC_TIMEOUT_MS))
      } catch (error) {
        if (!isPlatformError(error)) throw error
        return false
      }
    }
    return (await Promise.all(this.#view.others().map(probe))).includes(true)
  }

  async #send(incarnation: BrokerIdentity): Promise<void> {
    if (this.#view.isHung()) throw new PlatformError(ERROR_CODES.notReady, 'the disk of this node hangs or is full')
    const leader = this.#view.leader()
    if (leader === 0) throw new PlatformError(ERROR_CODES.notLeader, 'the metadata leader is unknown')
    if (leader === this.#view.self) return await this.#detector.onHeartbeat(incarnation)
    const sentMs = this.#clock.monotonic()
    const call = `${HEARTBEAT_SERVICE}/${HEARTBEAT_METHOD.beat}`
    const reply = this.#client.unary(leader, call, encodeHeartbeat(incarnation.bootEpoch), LOST_MS)
    await withTimeout(this.#clock, RPC_TIMEOUT_MS, reply, () => {
      reply.then(() => this.#onLateReply(sentMs), ignoreFailure)
      return new PlatformError(ERROR_CODES.unreachable, 'the metadata leader has not replied to a heartbeat')
    })
  }

  /**
   * A late reply still proves that the leader heard this broker at `sentMs` or later, so only the following heartbeats count as failed.
   * Otherwise an overloaded cluster would disconnect its clients, whose reconnects would add to the load.
   */
  #onLateReply(sentMs: number): void {
    if (this.#failingSinceMs === undefined) return
    this.#failingSinceMs = Math.max(this.#failingSinceMs, sentMs + HEARTBEAT_INTERVAL_MS)
    this.#unansweredTicks = Math.min(this.#unansweredTicks, Math.floor((this.#clock.monotonic() - sentMs) / HEARTBEAT_INTERVAL_MS))
  }
}
