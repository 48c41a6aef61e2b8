// SPDX-License-Identifier: Apache-2.0
// The part of a shard store that is trivial without a cluster, splits, transactions and archives.
import { matches } from '#base/topic-filter'
import type { ConfirmedExtent, Extent, LogDescription, LogId, StripeLineage } from '#contract/client/engine-client'

export const NO_SPLITS: StripeLineage = {
  initialCount: 1,
  count: 1,
  originOf: () => undefined,
  boundaries: { version: 0, barrierIn: () => undefined, offsetOf: (_log, position) => position, positionOf: (_log, offset) => offset },
  pause: async () => {},
  beforeRouteChange: () => {},
  afterCountChange: () => {},
  addUnorderedReaders: () => {},
}

export abstract class LocalLogs {
  readonly lineage = NO_SPLITS

  abstract logs(): readonly LogDescription[]
  abstract extent(log: LogId): Extent

  logsOf(filter: string): readonly LogDescription[] {
    return this.logs().filter(({ topic }) => topic === undefined || matches(filter, topic))
  }

  async confirm(logs: readonly LogId[]): Promise<ReadonlyMap<LogId, ConfirmedExtent>> {
    const listed = new Set(this.logs().map(({ id }) => id))
    return new Map(logs.map((log) => [log, listed.has(log) ? { kind: 'current', ...this.extent(log) } : { kind: 'removed' }]))
  }

  heldBack(): number {
    return 0
  }

  isUnavailable(): boolean {
    return false
  }

  isExternal(): boolean {
    return false
  }

  onceGrown(): void {}

  async forgetOrigins(): Promise<void> {}
}
