// SPDX-License-Identifier: Apache-2.0
// A tenant's held changes, from all the components that hold any, and their alarm.

import { type Alarms, summarize } from '#base/alarms'
import type { Component } from '#base/component'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { qualifiedName, splitQualifiedName } from '#base/tenant-name'
import type { ChangeHolder, HeldChange } from '#contract/change/held-change'
import type { LossEstimator } from './loss-estimator.ts'

/** The held changes of the other tenants that run, by tenant name. Only `default` sees any. */
export type TenantChanges = () => Iterable<readonly [tenant: string, changes: HeldChanges]>

export class HeldChanges implements Component {
  readonly name = 'held changes'
  readonly estimator: LossEstimator
  readonly #holders: readonly ChangeHolder[]
  readonly #tenants: TenantChanges

  constructor(holders: readonly ChangeHolder[], estimator: LossEstimator, tenants: TenantChanges) {
    this.#holders = holders
    this.estimator = estimator
    this.#tenants = tenants
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {}

  /** The oldest first. */
  list(): readonly HeldChange[] {
    return this.#holders.flatMap((holder) => holder.heldChanges()).sort((a, b) => a.changedMs - b.changedMs)
  }

  /** The changes of the other tenants, with ids of the form TENANT+ID. */
  listOfTenants(): readonly (HeldChange & { readonly tenant: string })[] {
    return [...this.#tenants()].flatMap(([tenant, changes]) =>
      changes.list().map((change) => ({
        ...change,
        tenant,
        id: qualifiedName(tenant, change.id),
        summary: `in tenant '${tenant}', ${change.summary}`,
      })),
    )
  }

  /** Resolves an id of `list` or `listOfTenants`. */
  ownerOf(id: string): { readonly changes: HeldChanges; readonly id: string } {
    const { tenant, name = id } = splitQualifiedName(id) ?? {}
    const changes = [...this.#tenants()].find(([other]) => other === tenant)?.[1]
    return changes === undefined ? { changes: this, id } : { changes, id: name }
  }

  async catchUp(): Promise<void> {
    await Promise.all(this.#holders.map((holder) => holder.catchUp?.()))
  }

  /** Rejects with notFound. */
  async find(id: string): Promise<{ readonly holder: ChangeHolder; readonly change: HeldChange }> {
    await this.catchUp()
    for (const holder of this.#holders) {
      const change = holder.heldChanges().find((held) => held.id === id)
      if (change !== undefined) return { holder, change }
    }
    throw notHeld(id)
  }

  async rollbackRisks(): Promise<readonly string[]> {
    const ids = [...this.list(), ...this.listOfTenants()].map(({ id }) => id)
    const held = summarize(ids)
    return held === undefined ? [] : [`0.4.0 may confirm held changes by itself, a day after they were made: ${held}`]
  }

  reportAlarms(alarms: Alarms): void {
    const changes = [...this.list(), ...this.listOfTenants()]
    const problem = summarize(changes.map(({ id, summary }) => `${summary} (${id})`))
    alarms.report('held_change', problem && `messages are kept until you confirm or undo a change: ${problem}. See robustmq ctl changes`)
  }
}

export const notHeld = (id: string): PlatformError =>
  new PlatformError(ERROR_CODES.notFound, `there is no held change '${id}'; it may have been confirmed or undone`)
