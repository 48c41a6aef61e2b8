// SPDX-License-Identifier: Apache-2.0
// DescribeAcls: shows superusers the ACL rules that Kafka's model can express. Rule order and rules with other conditions are omitted
// (D-855).

import { inTurns } from '#base/async/turns'
import { KAFKA_TOPIC_NAME } from '#base/config/section/kafka-schema'
import type { RuleRow } from '#base/config/security-table'
import type { Clock } from '#base/port/clock'
import { IMPLIED_QOS } from '#broker'
import { api, type RequestOf } from '../codec/api.ts'
import { int8, int16, int32, list, nullableString, string } from '../codec/field.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { ELEMENTS_MAX } from '../codec/wire-reader.ts'
import { type Service, serve } from '../service.ts'
import { CONSUMER_GROUP } from './acl-permissions.ts'

const ANY = 1
const RESOURCE = Object.freeze({ topic: 2, group: 3 })
const PATTERN = Object.freeze({ match: 2, literal: 3 })
const OPERATION = Object.freeze({ all: 2, publish: 4, subscribe: 3 })
const PERMISSION = Object.freeze({ deny: 2, allow: 3 })

export const DESCRIBE_ACLS = api(
  { name: 'DescribeAcls', key: 29, versions: [0, 3], flexibleFrom: 2 },
  {
    resourceType: int8,
    name: nullableString,
    patternType: int8.since(1, PATTERN.literal),
    principal: nullableString,
    host: nullableString,
    operation: int8,
    permission: int8,
  },
  {
    throttleMs: int32.or(0),
    error: int16,
    errorMessage: nullableString.or(null),
    resources: list({
      resourceType: int8,
      name: string,
      patternType: int8.since(1, PATTERN.literal),
      acls: list({ principal: string, host: string, operation: int8, permission: int8 }),
    }),
  },
)

interface Resource {
  readonly resourceType: number
  readonly name: string
}

interface Acl extends Resource {
  readonly principal: string
  readonly host: string
  readonly operation: number
  readonly permission: number
}

export const describeAcls = (clock: Clock, rules: () => readonly RuleRow[]): Service =>
  serve(DESCRIBE_ACLS, async (wanted, { caller }) => {
    if (rules().length === 0) return { error: KAFKA_ERROR.securityDisabled, errorMessage: 'there are no ACL rules', resources: [] }
    if (caller.isSuperuser !== true) {
      caller.refused('a Kafka request is refused: only superusers see the ACL rules')
      return { error: KAFKA_ERROR.clusterAuthorizationFailed, errorMessage: 'only superusers see the ACL rules', resources: [] }
    }
    const resources = new Map<string, Resource & { readonly acls: Acl[] }>()
    let count = 0
    await inTurns(clock, aclsOf(rules()), (acl) => {
      if (!isWanted(acl, wanted) || ++count > ELEMENTS_MAX) return
      const key = `${acl.resourceType} ${acl.name}`
      const resource = resources.get(key) ?? { resourceType: acl.resourceType, name: acl.name, acls: [] }
      resource.acls.push(acl)
      resources.set(key, resource)
    })
    if (count <= ELEMENTS_MAX) return { error: KAFKA_ERROR.none, resources: [...resources.values()] }
    return {
      error: KAFKA_ERROR.invalidRequest,
      errorMessage: `more than ${ELEMENTS_MAX} rules match: name a user or a topic`,
      resources: [],
    }
  })

function* aclsOf(rules: readonly RuleRow[]): Generator<Acl> {
  for (const { permission, action, topics = ['#'], users = ['*'], ip = ['*'], clientIds, qos, retain } of rules) {
    if (clientIds !== undefined || qos?.includes(IMPLIED_QOS) === false || retain === true) continue
    const hosts = ip.filter((network) => !network.includes('/'))
    for (const resource of topics.flatMap((topic) => resourceOf(topic, action) ?? [])) {
      const common = { ...resource, operation: OPERATION[action], permission: PERMISSION[permission] }
      for (const user of users) for (const host of hosts) yield { ...common, principal: `User:${user}`, host }
    }
  }
}

/** Undefined for a filter that is about MQTT topics only, or depends on the client. */
function resourceOf(filter: string, action: RuleRow['action']): Resource | undefined {
  const isGroup = filter.startsWith(CONSUMER_GROUP.prefix) && action !== 'publish'
  const resourceType = isGroup ? RESOURCE.group : RESOURCE.topic
  const rest = isGroup ? filter.slice(CONSUMER_GROUP.prefix.length) : filter
  // '#' includes the level above it.
  const name = rest.replace(/\/#$/, '')
  if (name === '#' || name === '+') return { resourceType, name: '*' }
  return (isGroup ? /^[^/%]+$/ : KAFKA_TOPIC_NAME).test(name) ? { resourceType, name } : undefined
}

function isWanted(acl: Acl, wanted: RequestOf<typeof DESCRIBE_ACLS>): boolean {
  const { name, patternType } = wanted
  const isNamed = name === null || name === acl.name || (patternType === PATTERN.match && acl.name === '*')
  return (
    isNamed &&
    [ANY, PATTERN.match, PATTERN.literal].includes(patternType) &&
    (['resourceType', 'operation', 'permission'] as const).every((key) => wanted[key] === ANY || wanted[key] === acl[key]) &&
    (['principal', 'host'] as const).every((key) => wanted[key] === null || wanted[key] === acl[key])
  )
}
