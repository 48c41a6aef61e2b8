// SPDX-License-Identifier: Apache-2.0
// Keeps the last attempts of one member apart across brokers. A consumer merges the responses of all its brokers, so a bad record from
// one would use up the last attempt of a good record from another (D-1641).
//
// A broker marks its session and then asks the others for theirs, so of two concurrent claims at least one sees the other.
import type { ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { KafkaContext } from '../context.ts'
import type { ShareSession, ShareSessions } from './share-sessions.ts'

type Context = Pick<KafkaContext, 'ports' | 'nodes'>
type Queries = { isHeld(groupId: string, memberId: string): Promise<boolean> }

/** A broker that takes longer is assumed to hold nothing. */
const REPLY_MS = 250

export class LastAttempts {
  readonly #context: Context
  readonly #nodes: ClusterQueryClient<Queries>

  constructor(context: Context, sessions: ShareSessions) {
    this.#context = context
    this.#nodes = context.nodes.share<Queries>('kafkaShareSessions', {
      isHeld: async (groupId, memberId) => (sessions.find(groupId, memberId)?.lastAttemptUntilMs ?? 0) > context.ports.clock.monotonic(),
    })
  }

  /** Returns false if the member has a last attempt from another broker. A claim ends with the member's acknowledgement or the lock. */
  async claim(session: ShareSession, leaseMs: number): Promise<boolean> {
    const { ports, nodes } = this.#context
    session.lastAttemptUntilMs = ports.clock.monotonic() + leaseMs
    const { answers } = await this.#nodes.all('isHeld', [session.groupId, session.memberId], { withinMs: REPLY_MS })
    return answers.every(({ node, value }) => node === nodes.self || !value)
  }
}
