// SPDX-License-Identifier: Apache-2.0
// The operators and API keys of tenants. They are in the root group, so that every node can authenticate them, but in tables of their
// own, so that no rule about the cluster's operators counts them. A row's key is 'ID/NAME': a new tenant of the same name has none.
import type { Component } from '#base/component'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { splitQualifiedName } from '#base/tenant-name'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import type { Tenant, TenantDirectory } from '#contract/client/tenant-directory'
import type { TenantId } from '#contract/record/tenant'
import { type ApiKey, type Operator, readApiKey, readOperator } from './operator.ts'

/** The operators or the API keys of the cluster, or of one tenant, by their names there. */
export type Accounts<Entry> = Pick<ClusterTable<Entry>, 'entries' | 'put' | 'add' | 'remove'>

/** Per tenant and table. Every node holds all rows in memory. */
const ACCOUNTS_MAX = 200

const keyOf = (id: TenantId, name: string): string => `${id}/${name}`

export class TenantAccountTable<Entry> {
  readonly table: ClusterTable<Entry>
  readonly #tenants: TenantDirectory
  readonly #plural: string

  constructor(table: ClusterTable<Entry>, tenants: TenantDirectory, plural: string) {
    this.table = table
    this.#tenants = tenants
    this.#plural = plural
  }

  /** Finds 'acme+bo', by default only while its tenant is active. */
  find(qualified: string, includesSuspended = false): { readonly entry: Entry; readonly tenant: string } | undefined {
    const split = splitQualifiedName(qualified)
    const tenant = split && this.#tenants.named(split.tenant)
    const entry =
      split && tenant && (includesSuspended || tenant.state === 'active') ? this.table.entries.get(keyOf(tenant.id, split.name)) : undefined
    return tenant && entry && { entry, tenant: tenant.name }
  }

  of({ id }: Tenant): Accounts<Entry> {
    const { table } = this
    const entries = (): ReadonlyMap<string, Entry> => this.#entriesOf(id)
    return {
      get entries() {
        return entries()
      },
      put: (name, entry) => table.put(keyOf(id, name), entry),
      add: async (name, entry) => {
        if (entries().size >= ACCOUNTS_MAX)
          throw new PlatformError(ERROR_CODES.quotaExceeded, `a tenant can have ${ACCOUNTS_MAX} ${this.#plural}`)
        return await table.add(keyOf(id, name), entry)
      },
      remove: (name) => table.remove(keyOf(id, name)),
    }
  }

  /** Resolves with whether the tenant had no rows. */
  async erase(id: TenantId): Promise<boolean> {
    const names = [...this.#entriesOf(id).keys()]
    await Promise.all(names.map((name) => this.table.remove(keyOf(id, name))))
    return names.length === 0
  }

  #entriesOf(id: TenantId): ReadonlyMap<string, Entry> {
    const prefix = keyOf(id, '')
    const entries = new Map<string, Entry>()
    for (const [key, entry] of this.table.entries) if (key.startsWith(prefix)) entries.set(key.slice(prefix.length), entry)
    return entries
  }
}

export class TenantAccounts implements Component {
  readonly name = 'operators of tenants'
  readonly tenants: TenantDirectory & { upToDate(): Promise<void> }
  readonly operators: TenantAccountTable<Operator>
  readonly apiKeys: TenantAccountTable<ApiKey>
  readonly #listeners: (() => void)[] = []

  constructor(tables: Pick<ClusterTables, 'table'>, tenants: TenantAccounts['tenants']) {
    this.tenants = tenants
    this.operators = new TenantAccountTable(tables.table('tenant-operators', readOperator), tenants, 'operators')
    this.apiKeys = new TenantAccountTable(tables.table('tenant-api-keys', readApiKey), tenants, 'API keys')
  }

  async start(): Promise<void> {
    const changed = (): void => {
      for (const listener of this.#listeners) listener()
    }
    this.tenants.watch(changed)
    await Promise.all([this.operators.table.watch(changed), this.apiKeys.table.watch(changed)])
  }

  async stop(): Promise<void> {}

  /** Reports each change of an account or a tenant. */
  watch(changed: () => void): void {
    this.#listeners.push(changed)
  }

  /** A step of erasing a deleted tenant. Resolves with whether nothing is left. */
  async erase(id: TenantId): Promise<boolean> {
    return (await Promise.all([this.operators.erase(id), this.apiKeys.erase(id)])).every(Boolean)
  }
}
