// SPDX-License-Identifier: Apache-2.0
// A data group with the latest known summaries of its index. A local replica reports each new summary; other nodes poll for them.
// A poll reads only the summaries that have changed, however many tenants there are.

import { CoalescedCall } from '#base/async/coalesced-call'
import { scanPages } from '#base/collection/kv-pages'
import type { KvOperation } from '#base/port/kv'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import {
  decodeHeader,
  decodeSummary,
  decodeTenantSummary,
  emptySummary,
  type IndexHeader,
  IndexKeys,
  type IndexSummary,
  isTenantSummary,
  tenantOfSummary,
} from '../../codec/index-codec.ts'
import type { GroupClient } from '../group-client.ts'
import { RowChanges, type Rows } from './row-changes.ts'

const EMPTY = emptySummary(0)

export class IndexedGroup {
  readonly client: GroupClient
  readonly keys: IndexKeys
  readonly hasDuties: () => boolean
  readonly stop: () => void
  readonly #summaries = new Map<TenantId, IndexSummary>()
  readonly #listeners = new Map<TenantId, Set<() => void>>()
  readonly #afterPoll = new Set<() => void>()
  readonly #rowChanges = new RowChanges()
  /** The header up to which the polls have read all summaries. */
  #polled = decodeHeader(undefined)
  /** The local replica's count of changes before the last poll. */
  #polledChanges: number | undefined
  readonly #polls = new CoalescedCall(() => this.#poll())
  readonly #catchUps = new CoalescedCall(() => this.client.barrier().then(() => this.refresh()))

  constructor(client: GroupClient, hasDuties: () => boolean) {
    this.client = client
    this.keys = new IndexKeys(client.keys)
    this.hasDuties = hasDuties
    this.stop = client.signal.observeWrites((writes) => this.#onWrites(writes))
  }

  /** False while a local replica has not changed since the last poll. */
  get needsPoll(): boolean {
    return this.client.isRemote || this.#polledChanges !== this.client.signal.changes || this.#afterPoll.size > 0
  }

  summaryOf(tenant: TenantId): Readonly<IndexSummary> {
    return this.#summaries.get(tenant) ?? EMPTY
  }

  get summaries(): Iterable<Readonly<IndexSummary>> {
    return this.#summaries.values()
  }

  /**
   * Changes after any of these rows has. A snapshot may change all rows. Without a replica, so may every entry that a poll finds
   * applied.
   */
  versionOf(rows: Rows, tenant: TenantId): string {
    const { isRemote, signal } = this.client
    return isRemote ? `@${this.summaryOf(DEFAULT_TENANT).applied}` : `${signal.replacements}.${this.#rowChanges.countOf(rows, tenant)}`
  }

  /** The listener is called after every update of the tenant's summary. Returns a function that unsubscribes. */
  listen(tenant: TenantId, listener: () => void): () => void {
    const listeners = this.#listeners.get(tenant) ?? new Set()
    this.#listeners.set(tenant, listeners.add(listener))
    return () => {
      if (listeners.delete(listener) && listeners.size === 0) this.#listeners.delete(tenant)
    }
  }

  /** Calls `retry` once, whether or not a summary changes. */
  afterNextPoll(retry: () => void): void {
    this.#afterPoll.add(retry)
  }

  /** Reads the summaries without a barrier. */
  refresh(): Promise<void> {
    return this.#polls.join()
  }

  /** Resolves when the summaries cover all that was committed before the call. */
  catchUp(): Promise<void> {
    return this.#catchUps.join()
  }

  async #poll(): Promise<void> {
    const changes = this.client.isRemote ? undefined : this.client.signal.changes
    const [headerBytes, summary] = await this.client.kv.getMany([this.keys.header, this.keys.summary])
    const header = decodeHeader(headerBytes)
    this.#update(DEFAULT_TENANT, decodeSummary(summary, header))
    if (header.builtAt !== this.#polled.builtAt) await this.#readAll(header)
    else if (header.tenantsChangedAt > this.#polled.applied) await this.#readFrom(this.#polled.applied + 1)
    this.#polled = header
    this.#polledChanges = changes
    const retries = [...this.#afterPoll]
    this.#afterPoll.clear()
    for (const retry of retries) retry()
  }

  /** An index that was built anew has no summary for a tenant without rows. */
  async #readAll({ builtAt, tenantsChangedAt }: IndexHeader): Promise<void> {
    if (tenantsChangedAt > 0) await this.#readFrom(0)
    for (const [tenant, { applied }] of this.#summaries) if (applied < builtAt) this.#update(tenant, emptySummary(builtAt))
  }

  /** A summary that changes during the scan moves towards its end, or is left to the next poll. */
  async #readFrom(index: number): Promise<void> {
    for await (const page of scanPages(this.client.kv, this.keys.tenantSummariesFrom(index)))
      for (const { key, value } of page) this.#update(tenantOfSummary(key), decodeTenantSummary(value))
  }

  /** The summaries are the last writes of the index. */
  #onWrites(writes: readonly KvOperation[]): void {
    this.#rowChanges.add(writes)
    const last = writes.findLastIndex(({ key }) => key.equals(this.keys.summary))
    if (last === -1) return
    this.#update(DEFAULT_TENANT, decodeSummary(writes[last]?.value, decodeHeader(writes[last - 1]?.value)))
    for (let at = last - 2; at >= 0; at--) {
      const { key, value } = writes[at] as KvOperation
      if (!isTenantSummary(key)) return
      if (value !== undefined) this.#update(tenantOfSummary(key), decodeTenantSummary(value))
    }
  }

  #update(tenant: TenantId, summary: IndexSummary): void {
    if (summary.applied >= this.summaryOf(tenant).applied) this.#summaries.set(tenant, summary)
    for (const listener of this.#listeners.get(tenant) ?? []) listener()
  }
}
