// SPDX-License-Identifier: Apache-2.0
// Finds what decides a request. It repeats the real check with parts of the settings alone, against the opposite default, so it needs no
// knowledge of how a protocol combines rules, Kafka ACLs and RabbitMQ permissions.
import type { Access } from './access.ts'
import type { AccessPolicy } from './access-policy.ts'
import type { Principal } from './access-rule.ts'
import type { AclBinding } from './acl-bindings.ts'
import type { SecuritySettings } from './security-settings.ts'

export type Decider =
  /** The index among all active rules. */
  | { readonly kind: 'rule'; readonly place: number }
  /** Without `binding`, the resource has Kafka ACLs, and none of them is for this client. */
  | { readonly kind: 'binding'; readonly binding?: AclBinding }
  | { readonly kind: 'permissions' | 'superuser' | 'default' }
  /** No rule could decide otherwise. */
  | { readonly kind: 'fixed' }

export interface AccessDecision {
  readonly allows: boolean
  readonly decider: Decider
}

type Check = (policy: AccessPolicy, access: Access) => boolean
type Part = Partial<Pick<SecuritySettings, 'acl' | 'bindings' | 'permissions'>>

export function decideAccess(policy: AccessPolicy, principal: Principal, check: Check): AccessDecision {
  const access = policy.accessOf(principal)
  const allows = check(policy, access)
  const bare = { acl: [], bindings: [], permissions: [], overridingCount: 0, protectKafkaTopics: policy.protectsKafkaTopics }
  const suffices = (part: Part): boolean => {
    const reduced = policy.with({ ...bare, aclDefault: allows ? 'deny' : 'allow', ...part })
    return check(reduced, reduced.accessOf(principal)) === allows
  }
  if (suffices({})) return { allows, decider: { kind: allows && access.account?.superuser ? 'superuser' : 'fixed' } }
  const permissions = policy.settings.permissions?.filter(({ userName }) => userName === principal.userName) ?? []
  const byPermissions = (): Decider | undefined =>
    permissions.length > 0 && suffices({ permissions }) ? { kind: 'permissions' } : undefined
  // A grant takes the place of the allow rules, but a deny rule comes before it.
  const decider =
    (allows ? byPermissions() : undefined) ??
    ruleOf(policy, access.principal, suffices) ??
    bindingOf(policy, allows, suffices) ??
    byPermissions()
  return { allows, decider: decider ?? { kind: 'default' } }
}

/** The last rule of the shortest start of the list that gives the verdict. */
function ruleOf({ list, settings }: AccessPolicy, principal: Principal, suffices: (part: Part) => boolean): Decider | undefined {
  const places = list.rulesFor(principal).map(({ place }) => place)
  const rows = places.flatMap((place) => settings.acl[place] ?? [])
  if (!suffices({ acl: rows })) return undefined
  let [tooFew, enough] = [0, rows.length]
  while (enough - tooFew > 1) {
    const count = (tooFew + enough) >> 1
    if (suffices({ acl: rows.slice(0, count) })) enough = count
    else tooFew = count
  }
  return { kind: 'rule', place: places[enough - 1] ?? 0 }
}

function bindingOf({ settings }: AccessPolicy, allows: boolean, suffices: (part: Part) => boolean): Decider | undefined {
  const { bindings = [] } = settings
  if (bindings.length === 0 || !suffices({ bindings })) return undefined
  const permission = allows ? 'allow' : 'deny'
  // Beside a binding that allows the client everything, another binding can only refuse it by a denial.
  const beside = (binding: AclBinding): readonly AclBinding[] =>
    allows ? [binding] : [binding, { ...binding, permission: 'allow', operation: 'all', user: '*', host: '*' }]
  const binding = bindings.find((one) => one.permission === permission && suffices({ bindings: beside(one) }))
  return { kind: 'binding', ...(binding && { binding }) }
}

/** A noun phrase. `nameOfRule` names the rule at an index. */
export function describeDecider(decider: Decider, { userName }: Principal, nameOfRule: (place: number) => string): string {
  switch (decider.kind) {
    case 'rule':
      return nameOfRule(decider.place)
    case 'binding': {
      if (decider.binding === undefined) return 'the Kafka ACLs of the resource'
      const { permission, user, operation, patternType, resourceType, name } = decider.binding
      return `the Kafka ACL (${permission} User:${user} ${operation} on ${patternType} ${resourceType} '${name}')`
    }
    case 'permissions':
      return `the RabbitMQ permissions of '${userName}'`
    case 'superuser':
      return `the role superuser of '${userName}'`
    case 'default':
      return 'security.acl_default'
    case 'fixed':
      return 'a built-in rule'
  }
}
