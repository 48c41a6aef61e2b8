// SPDX-License-Identifier: Apache-2.0
// Collects the rollback risks of all tenants, running or not. A pass over many tenants may outlast the request that began it. It then
// continues, and a later request takes its results for the tenants that its own pass has not reached.
import { CoalescedCall } from '#base/async/coalesced-call'
import { waitAtMost } from '#base/async/deadline'
import { LoopShare } from '#base/async/loop-share'
import { notExamined, RISK_CHECK_MS, type RollbackRisk, riskOf } from '#base/compatibility/rollback-risk'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { messageOf } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Tenant, TenantDirectory } from '#contract/client/tenant-directory'

const WAIT_MS = RISK_CHECK_MS - 500
const CONCURRENT_TENANTS = 8
const NAMES_SHOWN = 5

type Examine = (tenant: Tenant, config: Config) => Promise<readonly RollbackRisk[]>

export class TenantRisks implements Component {
  readonly name = 'tenants'
  readonly #clock: Clock
  readonly #tenants: Pick<TenantDirectory, 'all'>
  readonly #examine: Examine
  readonly #share: LoopShare
  readonly #passes = new CoalescedCall(() => this.#pass())
  /** A tenant that has changed is another object. */
  #found = new WeakMap<Tenant, readonly RollbackRisk[]>()
  #config: Config
  #isStopped = false

  constructor(clock: Clock, config: Config, tenants: Pick<TenantDirectory, 'all'>, examine: Examine) {
    this.#clock = clock
    this.#config = config
    this.#tenants = tenants
    this.#examine = examine
    this.#share = new LoopShare(clock)
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#passes.join()
  }

  reload(config: Config): void {
    this.#config = config
    this.#found = new WeakMap()
  }

  async rollbackRisks(): Promise<readonly RollbackRisk[]> {
    await waitAtMost(this.#clock, WAIT_MS, this.#passes.join())
    const tenants = this.#existing()
    const risks = tenants.flatMap((tenant) => this.#found.get(tenant)?.map((risk) => riskOf(`tenant '${tenant.name}'`, risk)) ?? [])
    const left = tenants.filter((tenant) => !this.#found.has(tenant)).map(({ name }) => `'${name}'`)
    if (left.length === 0) return risks
    const others = left.length > NAMES_SHOWN ? ` and ${left.length - NAMES_SHOWN} more` : ''
    return [notExamined(`tenant ${left.slice(0, NAMES_SHOWN).join(', ')}${others}`, 'the check is still running; ask again'), ...risks]
  }

  #existing(): readonly Tenant[] {
    return [...this.#tenants.all()].filter(({ state }) => state !== 'deleting')
  }

  async #pass(): Promise<void> {
    const queue = this.#existing().values()
    const work = async (): Promise<void> => {
      for (const tenant of queue) {
        if (this.#isStopped) return
        await this.#share.enter()
        const found = this.#found
        found.set(tenant, await this.#examine(tenant, this.#config).catch((error: unknown) => [notExamined('its data', messageOf(error))]))
      }
    }
    await Promise.all(Array.from({ length: CONCURRENT_TENANTS }, work))
  }
}
