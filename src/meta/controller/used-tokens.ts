// SPDX-License-Identifier: Apache-2.0
// Records used join tokens until they expire, so that each token admits only one node across the whole cluster.
import type { Component } from '#base/component'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { ClaimedToken, JoinClaims } from '#contract/client/cluster/join-claims'

type Use = Omit<ClaimedToken, 'id'>

const ADVICE = 'create a new one with robustmq ctl cluster token'

export class UsedTokens implements Component, JoinClaims {
  readonly name = 'join tokens'
  readonly #clock: Clock
  readonly #table: ClusterTable<Use>
  #isStarted = false

  constructor(clock: Clock, tables: ClusterTables) {
    this.#clock = clock
    this.#table = tables.table('join-tokens', readUse)
  }

  async start(): Promise<void> {
    await this.#table.watch(() => undefined)
    this.#isStarted = true
  }

  async stop(): Promise<void> {}

  async claim({ id, endsMs, by }: ClaimedToken): Promise<void> {
    if (!this.#isStarted) throw new PlatformError(ERROR_CODES.notReady, 'the node is starting')
    const nowMs = this.#clock.realtime()
    if (endsMs <= nowMs) throw refused('the join token has expired')
    for (const [other, use] of this.#table.entries) if (use.endsMs <= nowMs) await this.#table.remove(other)
    if (await this.#table.add(id, { endsMs, by })) return
    if (this.#table.entries.get(id)?.by !== by) throw refused('another node has used the join token')
  }
}

const refused = (text: string): PlatformError => new PlatformError(ERROR_CODES.refusedByPeer, `${text}: ${ADVICE}`)

function readUse(value: unknown): Use | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  const { endsMs, by } = value as Partial<Record<keyof Use, unknown>>
  return typeof endsMs === 'number' && typeof by === 'string' ? { endsMs, by } : undefined
}
