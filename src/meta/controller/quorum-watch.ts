// SPDX-License-Identifier: Apache-2.0
// Distinguishes a lost quorum from an election or a slow leader, during which a quorum of the voters still responds (D-081).
import { isPlatformError } from '#base/error'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcClient } from '#contract/client/cluster/rpc'
import { EMPTY_MESSAGE, HEARTBEAT_METHOD, HEARTBEAT_SERVICE } from './heartbeat-wire.ts'

/** As long as the leader waits before it fences a silent broker and closes its sessions anyway. */
const SILENT_TICKS_MAX = 6
/** Generous, so that a late answer from an overloaded voter still counts. */
const POLL_MS = 5_000

export interface QuorumView {
  readonly self: NodeId
  /** The voters of the metadata group. */
  voters(): readonly NodeId[]
}

export class QuorumWatch {
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #view: QuorumView
  /** Ticks since a quorum last responded. */
  #silentTicks = 0

  constructor(client: Pick<RpcClient, 'unary'>, view: QuorumView) {
    this.#client = client
    this.#view = view
  }

  get isLost(): boolean {
    return this.#silentTicks >= SILENT_TICKS_MAX
  }

  /** Called every second with the ticks since the leader last confirmed a quorum. Polls the voters after a missed heartbeat. */
  async tick(unansweredTicks: number): Promise<void> {
    this.#silentTicks = Math.min(this.#silentTicks + 1, unansweredTicks)
    if (unansweredTicks <= 1) return
    const voters = this.#view.voters()
    const quorum = Math.floor(voters.length / 2) + 1
    let answers = 0
    const poll = async (voter: NodeId): Promise<void> => {
      if ((await this.#answers(voter)) && ++answers === quorum) this.#silentTicks = 0
    }
    await Promise.all(voters.map(poll))
  }

  async #answers(voter: NodeId): Promise<boolean> {
    if (voter === this.#view.self) return true
    try {
      await this.#client.unary(voter, `${HEARTBEAT_SERVICE}/${HEARTBEAT_METHOD.contact}`, EMPTY_MESSAGE, POLL_MS)
      return true
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return false
    }
  }
}
