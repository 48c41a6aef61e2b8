// SPDX-License-Identifier: Apache-2.0
// How a change of the configuration widens the access of clients. What the cluster stores, such as users and rules, is not considered.
import type { Config } from '#base/config/schema'
import type { Effect } from './effect.ts'
import { listNames, type RuleList, ruleEffects } from './rule-effects.ts'

/** Each is reported when its condition ceases to hold. */
const RESTRICTIONS: readonly (readonly [holds: (config: Config) => boolean, lifted: string])[] = [
  [({ security }) => !security.allowAnonymous, 'clients can connect without credentials (security.allow_anonymous)'],
  [({ security }) => security.aclDefault === 'deny', 'whatever no ACL rule denies is allowed (security.acl_default)'],
  [
    ({ security }) => security.aclDefault === 'deny' && security.aclDefaultForGroups,
    'any client can use the groups and transactional ids that no rule names (security.acl_default_for_groups)',
  ],
  [
    ({ security }) => security.protectKafkaTopics,
    'clients that can read and write a Kafka topic can delete it (security.protect_kafka_topics)',
  ],
  [({ security }) => security.kafkaAclScope !== 'kafka', 'Kafka ACLs close no topic to other protocols (security.kafka_acl_scope)'],
  [
    ({ security }) => security.kafkaAclScope === 'all',
    'on an upgraded installation, allow ACLs restrict only Kafka clients (security.kafka_acl_scope)',
  ],
  [({ security }) => security.linkAuthenticators !== 'any', 'links can use passwords on every listener (security.link_authenticators)'],
  [
    ({ security }) => security.linkAuthenticators === 'listener',
    "on an upgraded installation, links ignore a listener's authenticators (security.link_authenticators)",
  ],
  [({ security }) => !security.allowReplay, 'MQTT subscribers can replay stored messages (security.allow_replay)'],
  [({ security }) => security.bindSessions, "any client can take over another user's session (security.bind_sessions)"],
  [({ security }) => security.loginAttemptsMax > 0, 'password guessing is not throttled (security.login_attempts_max)'],
  [({ admin }) => admin.registryOpen === 'none', 'anyone can read the schema registry (admin.registry_open)'],
  [({ admin }) => admin.registryOpen !== 'register', 'anyone can register schemas (admin.registry_open)'],
]

/** Each is reported with the names that it gains. */
const PRIVILEGES: readonly (readonly [holders: (config: Config) => readonly string[], gained: string])[] = [
  [({ security }) => usersWith(security, 'superuser'), 'can bypass all ACL rules (superuser)'],
  [({ security }) => usersWith(security, 'link'), 'can link an edge to this cluster (link)'],
  [({ kafka }) => kafka.clusterAdmins, 'can change ACLs, users and quotas through Kafka (kafka.cluster_admins)'],
]

export function accessEffects(before: Config, after: Config): readonly Effect[] {
  const lifted = RESTRICTIONS.filter(([holds]) => holds(before) && !holds(after)).map(([, message]) => message)
  const granted = PRIVILEGES.flatMap(([holdersOf, gained]) => {
    const previous = new Set(holdersOf(before))
    const names = holdersOf(after).filter((name) => !previous.has(name))
    return names.length === 0 ? [] : `${listNames(names)} ${gained}`
  })
  const fallback = { mayAllow: after.security.aclDefault === 'allow', mayDeny: before.security.aclDefault === 'deny' }
  return [
    ...[...lifted, ...granted].map((message): Effect => ({ kind: 'access-widens', message })),
    ...ruleEffects(rulesOf(before, 'the previous '), rulesOf(after, ''), fallback),
  ]
}

const usersWith = ({ users }: Config['security'], flag: 'superuser' | 'link'): readonly string[] =>
  users.filter((user) => user[flag] === true).map(({ userName }) => userName)

const rulesOf = ({ security }: Config, prefix: string): RuleList => ({
  rules: security.acl,
  nameOf: (index) => `${prefix}[[security.acl]] ${index + 1}`,
})
