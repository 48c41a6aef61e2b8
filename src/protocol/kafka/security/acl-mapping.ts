// SPDX-License-Identifier: Apache-2.0
// Converts between ACLs on the wire, stored bindings and ACL rules, and matches ACLs against filters.
import { KAFKA_TOPIC_NAME } from '#base/config/section/kafka-schema'
import type { RuleRow } from '#base/config/security-table'
import { parseIpNetwork } from '#base/ip-network'
import { type AclBinding, IMPLIED_QOS } from '#broker'
import { ANY, MATCH, nameOfCode, OPERATION, PATTERN_TYPE, PERMISSION, RESOURCE_TYPE } from '../codec/acl-codes.ts'
import { CLUSTER_NAME } from '../service.ts'
import { excerpt, type Refusal } from '../topic/refusal.ts'
import type { Acl, AclFilter } from './acl-api.ts'
import { RULE_PREFIX } from './acl-permissions.ts'
import { invalid } from './cluster-admin.ts'

export const USER_PREFIX = 'User:'
const OPERATION_OF_ACTION = Object.freeze({ all: 'all', publish: 'write', subscribe: 'read' })

/** Refuses a principal or host that no client can have, since the ACL would never apply. */
export function bindingOf(acl: Acl): AclBinding | Refusal {
  const { name, principal, host } = acl
  const resourceType = nameOfCode(RESOURCE_TYPE, acl.resourceType)
  const patternType = nameOfCode(PATTERN_TYPE, acl.patternType)
  const operation = nameOfCode(OPERATION, acl.operation)
  const permission = nameOfCode(PERMISSION, acl.permission)
  if (resourceType === undefined) return invalid('The resource must be a topic, a group, a transactional id or the cluster.')
  if (patternType === undefined) return invalid('The pattern type must be literal or prefixed.')
  if (operation === undefined) return invalid(`Operation ${acl.operation} cannot be used in an ACL.`)
  if (permission === undefined) return invalid('The permission must be allow or deny.')
  if (name === '') return invalid('The resource name must not be empty.')
  if (resourceType === 'cluster' && name !== CLUSTER_NAME) return invalid(`The name of the cluster resource must be '${CLUSTER_NAME}'.`)
  if (!principal.startsWith(USER_PREFIX) || principal === USER_PREFIX)
    return invalid(`The principal '${excerpt(principal)}' must have the form User:NAME.`)
  if (host !== '*' && parseIpNetwork(host) === undefined)
    return invalid(`The host '${excerpt(host)}' must be an IP address, a network or *.`)
  return { resourceType, name, patternType, user: principal.slice(USER_PREFIX.length), host, operation, permission }
}

export const aclOf = ({ resourceType, name, patternType, user, host, operation, permission }: AclBinding): Acl => ({
  resourceType: RESOURCE_TYPE[resourceType],
  name,
  patternType: PATTERN_TYPE[patternType],
  principal: USER_PREFIX + user,
  host,
  operation: OPERATION[operation],
  permission: PERMISSION[permission],
})

/** The key of a binding in its table, and so part of the stored format. */
export const keyOf = ({ resourceType, patternType, name, principal, host, operation, permission }: Acl): string =>
  JSON.stringify([resourceType, patternType, name, principal, host, operation, permission])

/** The ACL rules that Kafka's model can express. Rule order and rules with other conditions are omitted (D-1230). */
export function* bindingsOfRules(rules: readonly RuleRow[]): Generator<AclBinding> {
  for (const { permission, action, topics = ['#'], users = ['*'], ip = ['*'], qos, retain, ...other } of rules) {
    const { groups, clientIds, anonymous, listeners, userRegex, clientIdRegex, exactFilters } = other
    if ((groups ?? clientIds ?? anonymous ?? listeners ?? userRegex ?? clientIdRegex ?? exactFilters) !== undefined) continue
    if (qos?.includes(IMPLIED_QOS) === false || retain === true) continue
    const hosts = ip.filter((network) => !network.includes('/'))
    for (const resource of topics.flatMap((topic) => resourceOf(topic, action) ?? [])) {
      const common = { ...resource, patternType: 'literal', operation: OPERATION_OF_ACTION[action], permission } as const
      for (const user of users) for (const host of hosts) yield { ...common, user, host }
    }
  }
}

/** Undefined for a filter that is about MQTT topics only, or depends on the client. */
function resourceOf(filter: string, action: RuleRow['action']): Pick<AclBinding, 'resourceType' | 'name'> | undefined {
  const isGroup = filter.startsWith(RULE_PREFIX.group) && action !== 'publish'
  const resourceType = isGroup ? 'group' : 'topic'
  const rest = isGroup ? filter.slice(RULE_PREFIX.group.length) : filter
  // '#' includes the level above it.
  const name = rest.replace(/\/#$/, '')
  if (name === '#' || name === '+') return { resourceType, name: '*' }
  return (isGroup ? /^[^/%]+$/ : KAFKA_TOPIC_NAME).test(name) ? { resourceType, name } : undefined
}

export const matchesFilter = (acl: Acl, filter: AclFilter): boolean =>
  matchesPattern(acl, filter) &&
  (['resourceType', 'operation', 'permission'] as const).every((key) => filter[key] === ANY || filter[key] === acl[key]) &&
  (['principal', 'host'] as const).every((key) => filter[key] === null || filter[key] === acl[key])

function matchesPattern(acl: Acl, { name, patternType }: AclFilter): boolean {
  if (patternType !== ANY && patternType !== MATCH && patternType !== acl.patternType) return false
  if (name === null || name === acl.name) return true
  return patternType === MATCH && (acl.patternType === PATTERN_TYPE.prefixed ? name.startsWith(acl.name) : acl.name === '*')
}
