// SPDX-License-Identifier: Apache-2.0
// How deleting Kafka ACLs widens access.
import { inTurns } from '#base/async/turns'
import type { Clock } from '#base/port/clock'
import { type AclBinding, type Security, sampleNameOf } from '#broker'
import type { Effect } from '#contract/change/effect'
import { listNames } from '#contract/change/name-list'

const ANYONE = Object.freeze({ clientId: '', userName: undefined, address: '' })

/** `security` has applied the deletion. */
export async function deletionEffects(clock: Clock, security: Security, deleted: readonly AclBinding[]): Promise<readonly Effect[]> {
  const [opened, undenied] = [new Set<string>(), new Set<string>()]
  await inTurns(clock, deleted, (binding) => {
    const { resourceType: type, permission } = binding
    const name = sampleNameOf(binding)
    const isOpenByDefault = type === 'topic' ? security.allowsByDefault : type !== 'cluster' && security.allowsGroupsByDefault
    if (isOpenByDefault && security.bindings.decide(ANYONE, 'read', type, name) === 'unbound') opened.add(`${type}:${name}`)
    else if (permission === 'deny') undenied.add(`${type}:${name}`)
  })
  const messages = [
    ...(opened.size > 0
      ? [`the last Kafka ACL on ${listNames([...opened])} is deleted, so every client has access unless a rule denies it`]
      : []),
    ...(undenied.size > 0 ? [`a Kafka ACL that denied access to ${listNames([...undenied])} is deleted`] : []),
  ]
  return messages.map((message) => ({ kind: 'access-widens', message }))
}
