// SPDX-License-Identifier: Apache-2.0
// Decides the requests of a Kafka client that is not connected.
import { KAFKA_TOPIC_NAME } from '#base/config/section/kafka-schema'
import type { AccessChecker, AccessRequest, AclResourceType } from '#broker'
import type { Operation } from '../service.ts'
import type { KafkaTopics } from '../topic/topic.ts'
import { decideCluster, GRANTED_BY_CLUSTER, MANAGE_PREFIX, RULE_PREFIX, resourceKindsOf } from './acl-permissions.ts'

const PROTECTION = `the lack of a Kafka ACL, or of a rule that allows subscribing to ${MANAGE_PREFIX}TOPIC`

const ACTIONS: Readonly<Record<string, readonly [Operation, AclResourceType, setting?: string]>> = {
  publish: ['write', 'topic'],
  subscribe: ['read', 'topic'],
  create: ['create', 'topic'],
  delete: ['delete', 'topic', PROTECTION],
  alter: ['alterConfigs', 'topic', PROTECTION],
  'use-group': ['read', 'group'],
  'use-transactional-id': ['write', 'transactionalId'],
  'alter-cluster': ['alter', 'cluster', 'kafka.cluster_admins'],
}

/** The actions to which the names under each prefix apply. */
const PREFIXES: readonly (readonly [prefix: string, actions: readonly string[]])[] = [
  [RULE_PREFIX.group, ['use-group']],
  [RULE_PREFIX.transactionalId, ['use-transactional-id']],
  [MANAGE_PREFIX, ['delete', 'alter']],
  ['', ['publish', 'subscribe', 'delete']],
]

export const kafkaAccess = (topics: Pick<KafkaTopics, 'byName'>): AccessChecker => ({
  actions: Object.fromEntries(Object.entries(ACTIONS).map(([action, [, , setting]]) => [action, setting])),

  decide(policy, access, { action, name }) {
    const [operation, type] = ACTIONS[action] as (typeof ACTIONS)[string]
    const deps = { security: policy, clusterAdmins: () => policy.settings.clusterAdmins }
    if (type === 'cluster') return decideCluster(deps, access, operation)
    const isGranted = type === 'topic' && GRANTED_BY_CLUSTER.has(operation) && decideCluster(deps, access, operation)
    const filter = type === 'topic' ? topics.byName(name)?.filter : undefined
    return resourceKindsOf(policy)[isGranted ? 'grantedTopic' : type].decide(access, operation, name, filter)
  },

  requestsOn(name): readonly AccessRequest[] {
    if (name === '$kafka/cluster') return [{ action: 'alter-cluster', name }]
    const [prefix = '', actions = []] = PREFIXES.find(([start]) => name.startsWith(start)) ?? []
    const own = name.slice(prefix.length)
    const isValid = prefix === '' ? KAFKA_TOPIC_NAME.test(own) : !/[/+#]/.test(own)
    return isValid ? actions.map((action) => ({ action, name: own })) : []
  },
})
