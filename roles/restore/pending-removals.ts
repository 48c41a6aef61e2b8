// SPDX-License-Identifier: Apache-2.0
// Has the engine of a restored recovery point repeat its removals at each start, until that has succeeded for all tenants (D-3962).
import type { Component } from '#base/component'
import type { Ports } from '#base/port/ports'
import type { TenantId } from '#contract/record/tenant'
import type { EngineService } from '#engine'
import type { MetaService } from '#meta'

/** An empty file in the data directory. */
export const REMOVALS_FILE = 'removals-pending'

/** Starts before the engine. */
export class PendingRemovals implements Component {
  readonly name = 'restored point'
  readonly #ports: Pick<Ports, 'disk' | 'crash'>
  readonly #removals: EngineService['removals']
  readonly #restoration: MetaService['restoration']
  #isStopped = false

  constructor(ports: Pick<Ports, 'disk' | 'crash'>, { removals }: EngineService, { restoration }: MetaService) {
    this.#ports = ports
    this.#removals = removals
    this.#restoration = restoration
  }

  async start(): Promise<void> {
    const { row } = this.#restoration
    if (row !== undefined && (await this.#ports.disk.exists(REMOVALS_FILE))) this.#removals.begin(row.takenAtMs)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
  }

  /** Part of a tenant's stack, after its retention holds. The tenant is not ready before the pass has ended. */
  of(tenant: TenantId): Component {
    let interrupt = (): void => {}
    const repeat = async (): Promise<void> => {
      if ((await this.#removals.repeat(tenant)) && !this.#isStopped) await this.#ports.disk.remove(REMOVALS_FILE)
    }
    const start = (): Promise<void> =>
      new Promise((resolve) => {
        interrupt = resolve
        repeat().then(resolve, this.#ports.crash)
      })
    return { name: 'repeated removals', start, interrupt: () => interrupt(), stop: async () => {} }
  }
}
