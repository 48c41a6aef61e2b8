// SPDX-License-Identifier: Apache-2.0
// Stores the [[tenant]] tables of the configuration file in the cluster, at startup and on reload. Removing a table deletes nothing: the
// tenant then belongs to the admin API.

import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { isSame } from '#base/config/same-value'
import type { Config } from '#base/config/schema'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import { type AuditRecorder, OUTCOME } from '#contract/client/audit'
import type { SettingsCheck } from './archive-grants.ts'
import { settingsOfRow, tableOfSettings } from './tenant-settings.ts'
import type { TenantTable } from './tenant-table.ts'

const RETRY_MS = 2_000
const BY_FILE = { api: 'node', action: 'configure tenant', actor: '', login: 'local', address: '', isRepair: true } as const

export class FileTenants implements Component {
  readonly name = 'configured tenants'
  /** Listed before this component, which then starts with the tables that the cluster has agreed on instead of the node's own. */
  readonly configuration: Component = {
    name: 'tenant tables',
    start: async () => {},
    stop: async () => {},
    reload: (config) => this.#reload(config),
  }
  readonly #table: TenantTable
  readonly #conflictOf: (name: string) => string | undefined
  readonly #checkSettings: SettingsCheck
  readonly #audit: AuditRecorder
  readonly #retries: PeriodicTask
  /** The tables that are not stored yet, with the reason. */
  readonly #pending = new Map<Config['tenant'][number], string>()
  #rows: Config['tenant']
  #isStarted = false

  constructor(
    { clock, crash }: Pick<Ports, 'clock' | 'crash'>,
    config: Config,
    table: TenantTable,
    conflictOf: (name: string) => string | undefined,
    checkSettings: SettingsCheck,
    audit: AuditRecorder,
  ) {
    this.#checkSettings = checkSettings
    this.#audit = audit
    this.#rows = config.tenant
    this.#table = table
    this.#conflictOf = conflictOf
    this.#retries = new PeriodicTask(clock, RETRY_MS, () => this.#store().catch(crash))
  }

  has(name: string): boolean {
    return this.#rows.some((row) => row.name === name)
  }

  async start(): Promise<void> {
    this.#isStarted = true
    this.#pending.clear()
    for (const row of this.#rows) this.#pending.set(row, 'in progress')
    await this.#store()
    if (this.#pending.size > 0 && !this.#retries.isRunning) this.#retries.start()
  }

  async #reload({ tenant: rows }: Config): Promise<void> {
    if (isSame(rows, this.#rows)) return
    this.#rows = rows
    if (this.#isStarted) await this.start()
  }

  async stop(): Promise<void> {
    this.#isStarted = false
    this.#retries.stop()
  }

  warnings(): readonly string[] {
    return [...this.#pending].map(([row, reason]) => `[[tenant]] ${this.#rows.indexOf(row) + 1} is not applied: ${reason}`)
  }

  async #store(): Promise<void> {
    for (const row of [...this.#pending.keys()]) {
      try {
        await this.#storeRow(row)
        this.#pending.delete(row)
      } catch (error) {
        if (!isPlatformError(error)) throw error
        if (this.#pending.has(row)) this.#pending.set(row, error.message)
      }
    }
    if (this.#pending.size === 0) this.#retries.stop()
  }

  async #storeRow(row: Config['tenant'][number]): Promise<void> {
    const { name } = row
    const [previous, settings] = [this.#table.named(name)?.settings, settingsOfRow(row)]
    if (isSame(previous, settings)) return
    this.#checkSettings(previous, settings)
    const [before, after] = [previous, settings].map((one) => one && { settings: tableOfSettings(one) })
    const change = await this.#audit.begin({ ...BY_FILE, tenant: name, target: `/tenants/${name}`, before, after })
    try {
      await this.#table.set(name, (current) => {
        const conflict = current === undefined ? this.#conflictOf(name) : undefined
        if (conflict !== undefined) throw new PlatformError(ERROR_CODES.conflict, conflict)
        return { settings }
      })
    } catch (error) {
      // A refused table is retried, which must not fill the log.
      if (!isPlatformError(error, ERROR_CODES.outcomeUnknown)) change.cancel()
      throw error
    }
    await change.finish(OUTCOME.done)
  }
}
