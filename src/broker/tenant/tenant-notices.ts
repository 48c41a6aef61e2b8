// SPDX-License-Identifier: Apache-2.0
// Tells the operator what tenants lack: in the preview of a new tenant, and once in the log of a node that has any.
import { isLoopback } from '#base/address'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import type { Logger } from '#base/port/logger'
import type { Effect } from '#contract/change/effect'
import type { TenantTable } from './tenant-table.ts'

const NO_ARCHIVE = "a tenant's messages are never archived, and a backup restores them only together with the whole cluster"
const PUBLIC_METRICS = '/metrics names the tenants to anyone who reaches the admin port; set prometheus.require_login'

export class TenantNotices implements Component {
  readonly name = 'tenant notices'
  readonly effects: readonly Effect[]
  readonly #logger: Logger
  readonly #table: TenantTable
  #isLogged = false

  constructor(logger: Logger, { prometheus, httpHost, httpPort, admin }: Config, table: TenantTable) {
    const isReachable = httpPort !== 0 && (!isLoopback(httpHost) || admin.forwardedFor)
    const messages = isReachable && prometheus.enable && !prometheus.requireLogin ? [NO_ARCHIVE, PUBLIC_METRICS] : [NO_ARCHIVE]
    this.effects = messages.map((message) => ({ kind: 'notice', message }))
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
    for (const { message } of this.effects) this.#logger.log(message === PUBLIC_METRICS ? 'warn' : 'info', message)
  }
}
