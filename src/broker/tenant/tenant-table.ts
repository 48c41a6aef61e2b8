// SPDX-License-Identifier: Apache-2.0
// Stores the tenants in the root group. A deleted tenant's row moves to a key that is no valid name, so the name is free at once, and
// the row stays until the tenant's data is erased.
import { BatchedCall } from '#base/async/batched-call'
import type { Component } from '#base/component'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { isJsonObject, parseJsonObject } from '#base/text/json'
import { isBoolean, isCount, isString, objectOf } from '#base/text/json-shape'
import type { StoredValues } from '#contract/change/file-edit'
import type { ClusterTables, VersionedTable } from '#contract/client/cluster/cluster-table'
import type { Tenant, TenantDirectory, TenantSettings } from '#contract/client/tenant-directory'
import { DEFAULT_TENANT, DEFAULT_TENANT_NAME, TENANT_ID_MAX, type TenantId } from '#contract/record/tenant'

const STATES: readonly unknown[] = ['active', 'suspended', 'deleting'] satisfies readonly Tenant['state'][]
const isTenant = objectOf({
  id: isCount,
  name: isString,
  state: (state) => STATES.includes(state),
  isUsed: isBoolean,
  createdAtMs: isCount,
  settings: isJsonObject,
})

/** The key of the highest id that was ever assigned. */
const LAST_ID = '#last'
const deletedKey = (id: TenantId): string => `#${id}`
const READ_MS_MAX = 5_000
/** Keeps a commit within the limits of a metadata transaction. */
const WRITES_PER_COMMIT = 32

interface TenantWrite {
  readonly name: string
  readonly change: (current: Tenant | undefined) => { readonly settings: TenantSettings; readonly state?: 'active' | 'suspended' }
}

type WriteOutcome = Tenant | { readonly error: unknown }

/** These settings are stored beside the others. So is the `keepUnread` of release 0.4.0, which is kept for a rollback and not read. */
type StoredTenant = Tenant & Pick<TenantSettings, 'countAllBytes' | 'exactMaxBytes'>
type Entry = StoredTenant | TenantId

const toStored = ({ settings: { countAllBytes, exactMaxBytes, ...settings }, ...tenant }: Tenant): StoredTenant => ({
  ...tenant,
  settings,
  countAllBytes,
  exactMaxBytes,
})
const fromStored = ({ countAllBytes, exactMaxBytes, ...tenant }: StoredTenant): Tenant => ({
  ...tenant,
  settings: {
    ...tenant.settings,
    ...(countAllBytes !== undefined && { countAllBytes }),
    ...(exactMaxBytes !== undefined && { exactMaxBytes }),
  },
})

export const TENANTS_TABLE = 'tenants'

/** The names of the tenants among stored entries, without those that are being deleted. */
export function storedTenantNames(entries: readonly unknown[]): ReadonlyMap<TenantId, string> {
  const tenants = entries.filter(isTenant) as readonly StoredTenant[]
  return new Map(tenants.filter(({ state }) => state !== 'deleting').map(({ id, name }) => [id, name]))
}

/** The tenants by name, without those that are being deleted, for code that has no running table. */
export async function readStoredTenants(stored: StoredValues): Promise<ReadonlyMap<string, Tenant>> {
  const entries = Array.from((await stored(`table/${TENANTS_TABLE}/`)).values(), (value) => parseJsonObject(value)?.['entry'])
  const tenants = (entries.filter(isTenant) as readonly StoredTenant[]).filter(({ state }) => state !== 'deleting')
  return new Map(tenants.map((tenant) => [tenant.name, fromStored(tenant)]))
}

export const noSuchTenant = (name: string): PlatformError => new PlatformError(ERROR_CODES.notFound, `there is no tenant '${name}'`)

export function requireOtherThanDefault(name: string): void {
  if (name === DEFAULT_TENANT_NAME) throw new PlatformError(ERROR_CODES.invalid, "the tenant 'default' has no settings")
}

export class TenantTable implements TenantDirectory, Component {
  readonly name = 'tenant table'
  readonly #clock: Clock
  readonly #table: VersionedTable<Entry>
  readonly #byId = new Map<TenantId, Tenant>()
  /** As of the last update, to find the id of a row that is gone. */
  readonly #byKey = new Map<string, Tenant>()
  readonly #listeners: ((id: TenantId) => void)[] = []
  /** New tenants all write the last id, so their commits would make each other retry. */
  readonly #writes = new BatchedCall((writes: readonly TenantWrite[]) => this.#writeAll(writes))

  constructor(clock: Clock, tables: ClusterTables) {
    this.#clock = clock
    this.#table = tables.versionedTable(TENANTS_TABLE, (value) => (isCount(value) || isTenant(value) ? (value as Entry) : undefined))
  }

  start(): Promise<void> {
    return this.#table.watch((keys) => this.#index(keys))
  }

  async stop(): Promise<void> {}

  get size(): number {
    return this.#byId.size
  }

  /** Whether the cluster has ever had a tenant. */
  get isInUse(): boolean {
    return this.#table.entries.size > 0
  }

  named(name: string): Tenant | undefined {
    const tenant = this.#byKey.get(name)
    return tenant?.state === 'deleting' ? undefined : tenant
  }

  numbered(id: TenantId): Tenant | undefined {
    return this.#byId.get(id)
  }

  all(): Iterable<Tenant> {
    return this.#byId.values()
  }

  watch(changed: (id: TenantId) => void): void {
    this.#listeners.push(changed)
  }

  /** Resolves when this node knows every change that was committed before the call. */
  upToDate(): Promise<void> {
    return this.#table.upToDate(READ_MS_MAX)
  }

  /** Creates the tenant if necessary. `change` gets the current tenant, and may be called again after a conflict. */
  async set(name: string, change: TenantWrite['change']): Promise<Tenant> {
    const outcome = await this.#writes.add({ name, change })
    if ('error' in outcome) throw outcome.error
    return outcome
  }

  async #writeAll(writes: readonly TenantWrite[]): Promise<readonly WriteOutcome[]> {
    const outcomes: WriteOutcome[] = []
    while (outcomes.length < writes.length) {
      const changes = new Map<string, Entry>()
      const batch = writes.slice(outcomes.length, outcomes.length + WRITES_PER_COMMIT).map((write) => this.#stage(write, changes))
      if (changes.size === 0 || (await this.#commit(changes))) outcomes.push(...batch)
    }
    return outcomes
  }

  #stage({ name, change }: TenantWrite, changes: Map<string, Entry>): WriteOutcome {
    try {
      const current = (changes.get(name) as Tenant | undefined) ?? this.named(name)
      const { settings, state = current?.state ?? 'active' } = change(current)
      const knownArchives = [...new Set([...(current?.knownArchives ?? []), ...(settings.archives ?? [])])]
      const base = current ?? this.#newTenant(name, changes.get(LAST_ID) ?? this.#table.entries.get(LAST_ID))
      const tenant = { ...base, ...(knownArchives.length > 0 && { knownArchives }), state, settings }
      changes.set(name, tenant)
      if (current === undefined) changes.set(LAST_ID, tenant.id)
      return tenant
    } catch (error) {
      return { error }
    }
  }

  /** Replaces the tenant that `named` returns now. False if another node has changed it, which `named` then shows. */
  replace(tenant: Tenant): Promise<boolean> {
    return this.#commit(new Map([[tenant.name, tenant]]))
  }

  setSuspended(name: string, isSuspended: boolean): Promise<Tenant> {
    return this.#update(name, (tenant) => new Map([[name, { ...tenant, state: isSuspended ? 'suspended' : 'active' }]]))
  }

  /** Makes every node run the tenant, unless it is suspended. */
  async markUsed(name: string): Promise<void> {
    await this.#update(name, (tenant) => new Map(tenant.isUsed ? [] : [[name, { ...tenant, isUsed: true }]]))
  }

  /** Resolves with the tenant as it was. */
  beginDeletion(name: string, precondition?: (tenant: Tenant) => void): Promise<Tenant> {
    return this.#update(name, (tenant) => {
      precondition?.(tenant)
      return new Map<string, Tenant | undefined>([
        [name, undefined],
        [deletedKey(tenant.id), { ...tenant, state: 'deleting' }],
      ])
    })
  }

  /** Forgets a tenant whose data is erased. False if that must be repeated. */
  finishDeletion(id: TenantId): Promise<boolean> {
    return this.#commit(new Map([[deletedKey(id), undefined]]))
  }

  #newTenant(name: string, last: Entry | undefined): Omit<Tenant, 'settings'> {
    requireOtherThanDefault(name)
    const id = (typeof last === 'number' ? last : DEFAULT_TENANT) + 1
    if (id > TENANT_ID_MAX) throw new PlatformError(ERROR_CODES.quotaExceeded, `a cluster can create ${TENANT_ID_MAX} tenants in all`)
    return { id, name, state: 'active', isUsed: false, hasCurrentDefaults: true, createdAtMs: Math.floor(this.#clock.realtime()) }
  }

  async #update(name: string, changesOf: (tenant: Tenant) => ReadonlyMap<string, Tenant | undefined>): Promise<Tenant> {
    await this.upToDate()
    for (;;) {
      const tenant = this.named(name)
      if (tenant === undefined) throw noSuchTenant(name)
      const changes = changesOf(tenant)
      if (changes.size === 0 || (await this.#commit(changes))) return changes.get(name) ?? tenant
    }
  }

  /** Fails if one of the changed rows was stale. */
  #commit(changes: ReadonlyMap<string, Entry | undefined>): Promise<boolean> {
    const stored = new Map(Array.from(changes, ([key, entry]) => [key, typeof entry === 'object' ? toStored(entry) : entry]))
    return this.#table.commitIf(new Map([...changes.keys()].map((key) => [key, this.#table.revisionOf(key)])), stored)
  }

  #index(keys: readonly string[]): void {
    const changed = new Set<TenantId>()
    for (const key of keys) {
      const before = this.#byKey.get(key)
      if (before === undefined) continue
      this.#byKey.delete(key)
      if (this.#byId.get(before.id) === before) this.#byId.delete(before.id)
      changed.add(before.id)
    }
    for (const key of keys) {
      const entry = this.#table.entries.get(key)
      if (typeof entry !== 'object') continue
      const tenant = fromStored(entry)
      this.#byKey.set(key, tenant)
      this.#byId.set(tenant.id, tenant)
      changed.add(tenant.id)
    }
    for (const id of changed) for (const listener of this.#listeners) listener(id)
  }
}
