// SPDX-License-Identifier: Apache-2.0
// Routes a clustered node's reads to its own replica or to a log's hosts. A replica can be dropped during a read, which then returns
// nothing, so such a result is never passed on.

import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isCorruptTable } from '#base/port/kv'
import type { KeyReadRequest, LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import type { LogTable } from '../catalogue/log-table.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import type { RemoteLog } from '../cluster/feed/remote-log.ts'
import type { LogReads } from '../cluster/remote-reads.ts'
import { FilterSet } from '../log/read/filter-set.ts'
import { RecordSelection } from '../log/read/record-selection.ts'
import type { Maintenance } from '../maintenance/maintenance.ts'

export type ClientReads = Omit<LogReads, 'readAll'>

const EVERYTHING = new FilterSet('all')

export class ClusterLogReader implements ClientReads {
  readonly #table: LogTable
  readonly #cluster: EngineCluster
  readonly #local: ClientReads
  readonly #maintenance: Pick<Maintenance, 'unblock'>
  readonly #selection = new RecordSelection()

  constructor(table: LogTable, cluster: EngineCluster, local: ClientReads, maintenance: Pick<Maintenance, 'unblock'>) {
    this.#table = table
    this.#cluster = cluster
    this.#local = local
    this.#maintenance = maintenance
  }

  read(request: ReadRequest): Promise<ReadResult> {
    return this.#readPage(request, (reads, log) => reads.read({ ...request, log }))
  }

  readKey(request: KeyReadRequest): Promise<ReadResult> {
    return this.#readPage(request, (reads, log) => reads.readKey({ ...request, log }))
  }

  fetch(log: LogId, positions: readonly Position[]): Promise<readonly RecordBatch[]> {
    return this.#table.acrossSwitches(log, (remote) =>
      remote === undefined
        ? this.#readHosted(log, (reads) => reads.fetch(log, positions))
        : this.#cluster.reads.fetch(remote.log, positions),
    )
  }

  positionAt(log: LogId, timeMs: number, filter?: string): Promise<Position> {
    return this.#table.acrossSwitches(log, async (remote) => {
      const position = await this.#readsOf(remote).positionAt(remote?.log ?? log, timeMs, filter)
      return remote === undefined ? position : Math.min(Math.max(position, remote.first), remote.stableEnd)
    })
  }

  #readsOf(remote: RemoteLog | undefined): ClientReads {
    return remote === undefined ? this.#local : this.#cluster.reads
  }

  async #readPage(
    { log, from, asStored, reader }: Pick<ReadRequest, 'log' | 'from' | 'asStored' | 'reader'>,
    read: (reads: ClientReads, log: LogId) => Promise<ReadResult>,
  ): Promise<ReadResult> {
    const end = (): Position => (asStored === true ? this.#table.offsetsOf(log) : this.#table.extent(log)).end
    const page = await this.#table.acrossSwitches(log, async (remote) => {
      if (remote === undefined) return await this.#readHosted(log, (reads) => read(reads, log), reader)
      if (from >= end()) return { batches: [], next: from, atEnd: true, from }
      this.#cluster.expectGrowth(remote.log)
      return await read(this.#cluster.reads, remote.log)
    })
    return this.#cutAt(page, end())
  }

  #readHosted<Result>(log: LogId, read: (reads: ClientReads) => Promise<Result>, reader?: string): Promise<Result> {
    return read(this.#local).catch(async (error: unknown) => {
      if (!this.#isCorruptReplica(log, error)) throw error
      const result = await read(this.#cluster.reads).catch(() => Promise.reject(error))
      this.#maintenance.unblock(reader, log)
      return result
    })
  }

  /** Whether another host should serve the read: it hit a corrupt table, or corruption in a partition that the scrubber repairs. */
  #isCorruptReplica(log: LogId, error: unknown): boolean {
    const isPartition = this.#table.describe(log)?.partition !== undefined
    const isCorrupt = isCorruptTable(error) || (isPartition && isPlatformError(error, ERROR_CODES.dataDamaged))
    return isCorrupt && this.#cluster.hostsOf(log).length > 0
  }

  /** A host can be ahead of the feed or of a partial replica, which will deliver the later records. */
  #cutAt(page: ReadResult, end: Position): ReadResult {
    if (page.next <= end) return { ...page, atEnd: page.next === end }
    const before = { filters: EVERYTHING, from: 0, to: end }
    const batches = page.batches.flatMap((batch) => this.#selection.select([batch], before, undefined) ?? [])
    return { ...page, batches, next: Math.max(page.from, end), atEnd: true }
  }
}

/** Serves peers from the replicas that serve this node throughout the read. Otherwise notReady sends the peer to another host. */
export function readsForPeers(table: LogTable, local: LogReads): LogReads {
  const hosted = <Result>(log: LogId, read: () => Promise<Result>): Promise<Result> =>
    table.acrossSwitches(log, async (remote) => {
      if (remote !== undefined) throw new PlatformError(ERROR_CODES.notReady, `this node does not host log ${log}`)
      return await read()
    })
  return {
    read: (request) => hosted(request.log, () => local.read(request)),
    readKey: (request) => hosted(request.log, () => local.readKey(request)),
    readAll: (log, from, bytesMax) => hosted(log, () => local.readAll(log, from, bytesMax)),
    fetch: (log, positions) => hosted(log, () => local.fetch(log, positions)),
    positionAt: (log, timeMs, filter?: string) => hosted(log, () => local.positionAt(log, timeMs, filter)),
  }
}
