// SPDX-License-Identifier: Apache-2.0
// Counts the writes of a data group's local replica by kind of row and tenant, so that a periodic job can tell whether its input has
// changed (D-3410).
import type { KvOperation } from '#base/port/kv'
import type { TenantRows } from '#contract/client/duty-client'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { isUidKey } from '../../codec/index-codec.ts'
import { isSharedSubscription, TABLE, tableOf, tenantOfRow } from '../../codec/key.ts'

/** What can leave garbage, in any tenant: the end of a session, a new claim of an exclusive subscription, a new delayed-message receipt. */
export type GarbageRows = 'endedSessions' | 'exclusiveClaims' | 'receipts'

export type Rows = TenantRows | GarbageRows

export class RowChanges {
  /** `GarbageRows` count for `default`. */
  readonly #counts = new Map<TenantId, Partial<Record<Rows, number>>>()

  countOf(rows: Rows, tenant: TenantId): number {
    return this.#counts.get(tenant)?.[rows] ?? 0
  }

  add(writes: readonly KvOperation[]): void {
    for (const { key, value } of writes) {
      const table = tableOf(key)
      if (table === TABLE.session || table === TABLE.subscription) {
        const tenant = tenantOfRow(key)
        this.#count('sessions', tenant)
        if (table === TABLE.subscription && isSharedSubscription(key)) this.#count('sharedMembers', tenant)
      } else if (value === undefined) {
        if (isUidKey(key)) this.#count('endedSessions', DEFAULT_TENANT)
      } else if (table === TABLE.exclusive) this.#count('exclusiveClaims', DEFAULT_TENANT)
      else if (table === TABLE.delayedReceipt) this.#count('receipts', DEFAULT_TENANT)
    }
  }

  #count(rows: Rows, tenant: TenantId): void {
    const counts = this.#counts.get(tenant) ?? {}
    counts[rows] = (counts[rows] ?? 0) + 1
    this.#counts.set(tenant, counts)
  }
}
