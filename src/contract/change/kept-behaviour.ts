// SPDX-License-Identifier: Apache-2.0
// Where a former behaviour still applies. Each component reports its own, and leaves out what an operator has chosen explicitly (D-3310).
import type { ListedBehaviour } from '#base/compatibility/listed-behaviours'
import type { Effect } from './effect.ts'

export interface KeptBehaviour {
  readonly behaviour: ListedBehaviour
  /** Such as "tenant 'acme'". Empty if the behaviour would only apply to objects that do not exist yet. */
  readonly objects: readonly string[]
  /** What the operator must do, if a command cannot change these particular objects. */
  readonly step?: string | undefined
  /** What adopting the current default would do to the objects. Rejects as `adopt` would. */
  readonly effects?: (isDryRun: boolean) => Promise<readonly Effect[]>
  /** Changes the objects. For a behaviour of the whole installation, it runs after the adoption is stored. */
  readonly adopt?: () => Promise<void>
}

/** A tenant's findings, as an operator of the cluster sees them. */
export const inTenant = (tenant: string, { objects, effects, ...kept }: KeptBehaviour): KeptBehaviour => ({
  ...kept,
  objects: objects.map((object) => `${object} in tenant '${tenant}'`),
  ...(effects && {
    effects: async (isDryRun) =>
      (await effects(isDryRun)).map((effect) => ({ ...effect, message: `in tenant '${tenant}', ${effect.message}` })),
  }),
})
