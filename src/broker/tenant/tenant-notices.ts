// SPDX-License-Identifier: Apache-2.0
// Tells the operator what tenants lack: in the preview of a new tenant, and once in the log of a node that has any.
import type { Component } from '#base/component'
import type { Logger } from '#base/port/logger'
import type { Effect } from '#contract/change/effect'
import type { TenantTable } from './tenant-table.ts'

const NO_RESTORE = "only an operator of the cluster can get a tenant's messages back from a backup"

export class TenantNotices implements Component {
  readonly name = 'tenant notices'
  readonly effects: readonly Effect[] = [{ kind: 'notice', message: NO_RESTORE }]
  readonly #logger: Logger
  readonly #table: TenantTable
  #isLogged = false

  constructor(logger: Logger, table: TenantTable) {
    this.#logger = logger
    this.#table = table
  }

  async start(): Promise<void> {
    this.#table.watch(() => this.#log())
    this.#log()
  }

  async stop(): Promise<void> {}

  #log(): void {
    if (this.#isLogged || [...this.#table.all()].length === 0) return
    this.#isLogged = true
    this.#logger.log('info', NO_RESTORE)
  }
}
