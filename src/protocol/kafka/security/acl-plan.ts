// SPDX-License-Identifier: Apache-2.0
// Validates, describes and writes changes of Kafka ACLs, for CreateAcls and DeleteAcls as well as for the admin API.
import { inTurns, mapInTurns } from '#base/async/turns'
import { type AclBinding, AclBindings, type BrokerServices } from '#broker'
import type { Effect } from '#contract/change/effect'
import { Refusal } from '../topic/refusal.ts'
import { creationEffects, deletionEffects, revocationEffects } from './acl-effects.ts'
import { aclOf, keyOf } from './acl-mapping.ts'
import { invalid, updateTable } from './cluster-admin.ts'

type Deps = Pick<BrokerServices, 'ports' | 'shared' | 'managedSecurity'>

export interface AclChange {
  readonly binding: AclBinding
  readonly isDeletion: boolean
}

/** An ACL has no settings that a concurrent write could lose, so the commit needs no precondition. */
export interface AclPlan {
  /** The first refusal. Kafka's requests commit the other changes anyway. */
  readonly refusal: Refusal | undefined
  effects(previews: BrokerServices['accessPreviews']): Promise<readonly Effect[]>
  /** Resolves with the outcome of each change. */
  commit(): Promise<readonly (Refusal | undefined)[]>
}

const keyIn = (binding: AclBinding): string => keyOf(aclOf(binding))

/** Many changes take several commits, between which every denial has to hold: denials are added first, and deleted last. */
const phaseOf = ({ binding, isDeletion }: AclChange): number => (binding.permission !== 'deny' ? 1 : isDeletion ? 2 : 0)

export async function planAcls(deps: Deps, given: readonly (AclChange | Refusal)[]): Promise<AclPlan> {
  const { clock } = deps.ports
  const changes = await mapInTurns(clock, given, (change) => {
    const problem =
      change instanceof Refusal || change.isDeletion ? undefined : deps.shared.scopes.security.unmatchableUser(change.binding.user)
    return problem === undefined ? change : invalid(problem)
  })
  const valid = changes.filter((change): change is AclChange => !(change instanceof Refusal))
  return {
    refusal: changes.find((change) => change instanceof Refusal),
    effects: (previews) => effectsOf(deps, previews, valid),
    commit: async () => {
      const ordered = valid.toSorted((a, b) => phaseOf(a) - phaseOf(b))
      const writes = await mapInTurns(clock, ordered, ({ binding, isDeletion }) => ({
        key: keyIn(binding),
        apply: () => (isDeletion ? undefined : binding),
      }))
      const outcomes = await updateTable(deps.managedSecurity.bindings, writes)
      const byChange = new Map(ordered.map((change, at) => [change, outcomes[at]]))
      return changes.map((change) => (change instanceof Refusal ? change : byChange.get(change)))
    },
  }
}

async function effectsOf(
  deps: Deps,
  previews: BrokerServices['accessPreviews'],
  changes: readonly AclChange[],
): Promise<readonly Effect[]> {
  const { clock } = deps.ports
  const { security } = deps.shared.scopes
  const after = new Map(deps.managedSecurity.bindings.entries)
  const [added, deleted]: [AclBinding[], AclBinding[]] = [[], []]
  await inTurns(clock, changes, ({ binding, isDeletion }) => {
    const key = keyIn(binding)
    if (isDeletion) deleted.push(binding)
    else if (!after.has(key)) added.push(binding)
    if (isDeletion) after.delete(key)
    else after.set(key, binding)
  })
  const effects = [...creationEffects(security, added)]
  if (deleted.length > 0) {
    const bindings = new AclBindings()
    await inTurns(clock, after.values(), (binding) => bindings.add(binding))
    effects.push(
      ...revocationEffects(deleted),
      ...(await deletionEffects(clock, { allowsByDefault: security.allowsByDefault, bindings }, deleted)),
    )
  }
  return [...effects, ...(await previews.setBindings(after))]
}
