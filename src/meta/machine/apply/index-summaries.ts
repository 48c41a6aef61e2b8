// SPDX-License-Identifier: Apache-2.0
// The summaries of a data group's index, one for each tenant. A batch writes that of `default`, and those that it has changed.

import { scanPages } from '#base/collection/kv-pages'
import type { Kv, KvOperation } from '#base/port/kv'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { decodeCount, encodeCount } from '../../codec/count-codec.ts'
import {
  decodeHeader,
  decodeSummary,
  decodeTenantSummary,
  emptySummary,
  encodeHeader,
  encodeSummary,
  encodeTenantSummary,
  type IndexKeys,
  type IndexSummary,
  tenantOfSummary,
} from '../../codec/index-codec.ts'

export class IndexSummaries {
  readonly #keys: IndexKeys
  #default = emptySummary(0)
  readonly #others = new Map<TenantId, IndexSummary>()
  /** The changed summaries, with the keys under which they are stored so far. */
  readonly #changed = new Map<TenantId, Buffer | undefined>()
  #builtAt = 0
  #tenantsChangedAt = 0

  constructor(keys: IndexKeys) {
    this.#keys = keys
  }

  /** Returns false, and starts from nothing, if the stored index is not that of the state at `applied`. */
  async load(kv: Kv, applied: number): Promise<boolean> {
    const [headerBytes, summaryBytes, sizedAt] = await kv.getMany([this.#keys.header, this.#keys.summary, this.#keys.sizedAt])
    const header = decodeHeader(headerBytes)
    const summary = decodeSummary(summaryBytes, header)
    const isValid = header.applied === applied && summary.applied === applied && decodeCount(sizedAt) === header.tenantsChangedAt
    this.#others.clear()
    this.#default = isValid ? summary : emptySummary(applied)
    this.#builtAt = isValid ? header.builtAt : applied
    this.#tenantsChangedAt = isValid ? header.tenantsChangedAt : 0
    if (!isValid) return false
    for await (const page of scanPages(kv, this.#keys.tenantSummariesFrom(0)))
      for (const { key, value } of page) this.#others.set(tenantOfSummary(key), decodeTenantSummary(value))
    return true
  }

  beginEntry(index: number): void {
    this.#default.applied = index
  }

  /** A summary that the current entry is about to change. Its `applied` is the index of that entry. */
  edit(tenant: TenantId): IndexSummary {
    if (tenant === DEFAULT_TENANT) return this.#default
    const known = this.#others.get(tenant)
    if (!this.#changed.has(tenant)) this.#changed.set(tenant, known && this.#keys.tenantSummary(tenant, known.applied))
    const summary = known ?? emptySummary(this.#builtAt)
    this.#others.set(tenant, summary)
    summary.applied = this.#default.applied
    this.#tenantsChangedAt = summary.applied
    return summary
  }

  /** Ends with the header and the summary of `default`. `IndexedGroup` relies on that order. */
  addWritesTo(writes: KvOperation[]): void {
    const keys = this.#keys
    if (this.#changed.size > 0) writes.push({ key: keys.sizedAt, value: encodeCount(this.#tenantsChangedAt) })
    for (const [tenant, outdated] of this.#changed) {
      const summary = this.#others.get(tenant) as IndexSummary
      if (outdated !== undefined) writes.push({ key: outdated, value: undefined })
      writes.push({ key: keys.tenantSummary(tenant, summary.applied), value: encodeTenantSummary(summary) })
    }
    this.#changed.clear()
    const { applied, subscriptions } = this.#default
    const header = encodeHeader({ applied, builtAt: this.#builtAt, tenantsChangedAt: this.#tenantsChangedAt, subscriptions })
    writes.push({ key: keys.header, value: header }, { key: keys.summary, value: encodeSummary(this.#default) })
  }
}
