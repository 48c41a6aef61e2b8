// SPDX-License-Identifier: Apache-2.0
// How creating and deleting Kafka ACLs changes access.
import { inTurns } from '#base/async/turns'
import type { Clock } from '#base/port/clock'
import { type AclBinding, type Security, sampleNameOf } from '#broker'
import type { Effect } from '#contract/change/effect'
import { listNames } from '#contract/change/name-list'

const ANYONE = Object.freeze({ clientId: '', userName: undefined, address: '' })

type Policy = Pick<Security, 'bindings' | 'allowsByDefault'>

/** Whether the binding's resource has no ACLs under the policy, and is open for that reason. */
function isOpen(policy: Policy, binding: AclBinding): boolean {
  const { resourceType: type } = binding
  const isOpenByDefault = type !== 'cluster' && policy.allowsByDefault
  return isOpenByDefault && policy.bindings.decide(ANYONE, 'read', type, sampleNameOf(binding)) === 'unbound'
}

const resourceOf = (binding: AclBinding): string => `${binding.resourceType}:${sampleNameOf(binding)}`

const countText = ({ length }: readonly AclBinding[]): string => (length === 1 ? '1 Kafka ACL' : `${length} Kafka ACLs`)

const describe = (bindings: readonly AclBinding[]): string =>
  listNames(bindings.map((binding) => `${binding.permission} ${binding.user} ${binding.operation} ${resourceOf(binding)}`))

/** `security` does not have the `added` bindings yet. */
export function creationEffects(security: Policy, added: readonly AclBinding[]): readonly Effect[] {
  const closed = [...new Set(added.filter((binding) => isOpen(security, binding)).map(resourceOf))]
  const grants = added.filter(({ permission }) => permission === 'allow')
  const effects: Effect[] = []
  if (grants.length > 0) effects.push({ kind: 'access-widens', message: `access is granted by ${countText(grants)}: ${describe(grants)}` })
  if (closed.length > 0)
    effects.push({
      kind: 'access-narrows',
      message: `the first Kafka ACL on ${listNames(closed)} closes it to every client that no ACL or rule allows`,
    })
  return effects
}

/** Names the ACLs that a filter has selected, which the operator may not expect. */
export const revocationEffects = (deleted: readonly AclBinding[]): readonly Effect[] => [
  {
    kind: deleted.some(({ permission }) => permission === 'allow') ? 'access-narrows' : 'notice',
    message: `this deletes ${countText(deleted)}: ${describe(deleted)}`,
  },
]

/** `security` has applied the deletion. */
export async function deletionEffects(clock: Clock, security: Policy, deleted: readonly AclBinding[]): Promise<readonly Effect[]> {
  const [opened, undenied] = [new Set<string>(), new Set<string>()]
  await inTurns(clock, deleted, (binding) => {
    if (isOpen(security, binding)) opened.add(resourceOf(binding))
    else if (binding.permission === 'deny') undenied.add(resourceOf(binding))
  })
  const messages = [
    ...(opened.size > 0
      ? [`the last Kafka ACL on ${listNames([...opened])} is deleted, so every client has access unless a rule denies it`]
      : []),
    ...(undenied.size > 0 ? [`a Kafka ACL that denied access to ${listNames([...undenied])} is deleted`] : []),
  ]
  return messages.map((message) => ({ kind: 'access-widens', message }))
}
