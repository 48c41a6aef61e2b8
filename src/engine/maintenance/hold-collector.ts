// SPDX-License-Identifier: Apache-2.0
// Collects the retention holds of all tenants, again and again while space is short. Stored sessions are read only after a change, and an
// unchanged result keeps its identity, by which the purgers know that another scan would find nothing.

import { seededHash } from '#base/binary/seeded-hash'
import { isSameList } from '#base/collection/same-list'
import { isPlatformError } from '#base/error'
import type { LogId, Position } from '#contract/client/engine-client'
import type { CachingHoldSink, RetentionHoldSink, RetentionHoldSource } from '#contract/client/retention-holds'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { RetentionHoldTable } from '../interest/retention-hold-table.ts'
import type { RetentionHolds } from '../log/maintenance/log-purger.ts'

export interface HoldSources {
  /** The current sources of the tenants whose holds are known. All records of any other tenant count as needed. */
  readonly holdSources: () => ReadonlyMap<TenantId, RetentionHoldSource>
  readonly tenantOf: (log: LogId) => TenantId | undefined
  /** The ends of a tenant's local replicas. */
  readonly endsOf: (tenant: TenantId) => ReadonlyMap<LogId, Position>
}

type Reports = ReadonlyMap<TenantId | undefined, HoldReport>

export class HoldCollector {
  readonly #deps: HoldSources
  #last: { readonly reports: Reports; readonly holds: RetentionHolds } | undefined

  constructor(deps: HoldSources) {
    this.#deps = deps
  }

  async collect(): Promise<RetentionHolds> {
    const { holdSources, tenantOf, endsOf } = this.#deps
    const last = this.#last
    const reports = new Map<TenantId | undefined, HoldReport>()
    const sources = holdSources()
    for (const [tenant, source] of sources) {
      const report = new HoldReport(source, endsOf(tenant))
      try {
        await report.fill(last?.reports.get(tenant))
        reports.set(tenant, report)
      } catch (error) {
        // One tenant's failure must not stop the purging of the others.
        if (!isPlatformError(error) || tenant === DEFAULT_TENANT) throw error
      }
    }
    // A tenant that has stopped meanwhile may have reported only some of its holds.
    const current = holdSources()
    for (const [tenant, source] of sources) if (current.get(tenant) !== source) reports.delete(tenant)
    if (last?.reports.size === reports.size && [...reports].every(([tenant, report]) => last.reports.get(tenant)?.equals(report)))
      return last.holds
    this.#last = { reports, holds: holdsOf(reports, tenantOf) }
    return this.#last.holds
  }

  /** Frees the last result. */
  clear(): void {
    this.#last = undefined
  }
}

const holdsOf = (reports: Reports, tenantOf: HoldSources['tenantOf']): RetentionHolds => ({
  knownTo: (log) => reports.get(tenantOf(log))?.knownTo(log) ?? 0,
  heldFrom: (log, topic) => reports.get(tenantOf(log))?.heldFrom(log, topic) ?? 0,
  isInFlight: (log, from, to) => reports.get(tenantOf(log))?.isInFlight(log, from, to) ?? false,
})

interface CachedHolds {
  readonly inputs: readonly unknown[]
  readonly table: RetentionHoldTable
}

/** The holds of one tenant at one time. */
class HoldReport implements RetentionHolds {
  readonly #source: RetentionHoldSource
  readonly #ends: ReadonlyMap<LogId, Position>
  readonly #table: RetentionHoldTable
  readonly #cached: CachedHolds[] = []
  /** The sum of the hashes of the ends and of the holds in `#table`, which come in no fixed order. */
  readonly #digest = new Uint32Array(4)
  readonly #hash = new Uint32Array(4)

  constructor(source: RetentionHoldSource, ends: ReadonlyMap<LogId, Position>) {
    this.#source = source
    this.#ends = ends
    this.#table = new RetentionHoldTable(ends)
    this.#addToDigest(`ends ${[...ends]}`)
  }

  fill(previous: HoldReport | undefined): Promise<void> {
    const reusable = previous !== undefined && previous.#source === this.#source ? previous.#cached : []
    const sink: CachingHoldSink = {
      owe: (_reader, filter, reached) => sink.offline(filter, reached),
      oweRecord: (log, position) => sink.inFlight(log, position),
      owePartition: () => {},
      behind: (filter, log, from) => {
        this.#table.behind(filter, log, from)
        this.#addToDigest(`behind ${log} ${from} ${filter}`)
      },
      offline: (filter, reached) => {
        this.#table.offline(filter, reached)
        this.#addToDigest(`offline ${[...reached]} ${filter}`)
      },
      inFlight: (log, position) => {
        this.#table.inFlight(log, position)
        this.#addToDigest(`inFlight ${log} ${position}`)
      },
      cached: async (inputs, read) => {
        this.#cached.push(reusable.find((known) => isSameList(known.inputs, inputs)) ?? { inputs, table: await this.#read(read) })
      },
    }
    return this.#source(sink)
  }

  equals(other: HoldReport): boolean {
    return this.#digest.every((word, at) => word === other.#digest[at]) && isSameList(this.#cached, other.#cached)
  }

  knownTo(log: LogId): Position {
    return this.#table.knownTo(log)
  }

  heldFrom(log: LogId, topic: string): Position {
    return this.#cached.reduce((from, { table }) => Math.min(from, table.heldFrom(log, topic)), this.#table.heldFrom(log, topic))
  }

  isInFlight(log: LogId, from: Position, to: Position): boolean {
    return this.#table.isInFlight(log, from, to) || this.#cached.some(({ table }) => table.isInFlight(log, from, to))
  }

  async #read(read: (sink: RetentionHoldSink) => Promise<void>): Promise<RetentionHoldTable> {
    const table = new RetentionHoldTable(this.#ends)
    await read(table)
    return table
  }

  #addToDigest(text: string): void {
    const bytes = Buffer.from(text)
    seededHash(bytes, 0, bytes.length, 0, this.#hash)
    for (const [at, word] of this.#hash.entries()) this.#digest[at] = (this.#digest[at] as number) + word
  }
}
