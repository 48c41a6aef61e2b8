// SPDX-License-Identifier: Apache-2.0
// All declared resources, in dependency order: an item refers only to items of earlier resources.
import { ACL_RULES } from './acl-rules.ts'
import { BINDINGS } from './amqp-bindings.ts'
import { BANS } from './bans.ts'
import { CONNECTORS } from './connectors.ts'
import { EXCHANGES } from './exchanges.ts'
import { KAFKA_ACLS } from './kafka-acls.ts'
import { KAFKA_GROUP_SETTINGS } from './kafka-group-settings.ts'
import { KAFKA_QUOTAS } from './kafka-quotas.ts'
import { KAFKA_TOPICS } from './kafka-topics.ts'
import { PERMISSIONS, RESTRICTIONS, TOPIC_PERMISSIONS } from './permissions.ts'
import { POLICIES } from './policies.ts'
import { QUEUES } from './queues.ts'
import type { Resource } from './resource.ts'
import { ROCKETMQ_GROUPS } from './rocketmq-groups.ts'
import { RUNTIME_SETTINGS } from './runtime-settings.ts'
import { SCHEMA_REGISTRY, SCHEMAS } from './schemas.ts'
import { TENANTS } from './tenants.ts'
import { TOPIC_SETTINGS } from './topic-settings.ts'
import { ANONYMOUS_ACCESS, USERS } from './users.ts'
import { VHOSTS } from './vhosts.ts'
import { KAFKA_VIEWS, ROCKETMQ_TOPICS } from './views.ts'

export const RESOURCES: readonly Resource[] = [
  // The cluster
  RUNTIME_SETTINGS,
  TENANTS,

  // Schemas and topics
  SCHEMA_REGISTRY,
  SCHEMAS,
  TOPIC_SETTINGS,

  // Kafka and RocketMQ
  KAFKA_TOPICS,
  KAFKA_VIEWS,
  KAFKA_GROUP_SETTINGS,
  KAFKA_QUOTAS,
  ROCKETMQ_TOPICS,
  ROCKETMQ_GROUPS,

  // AMQP
  VHOSTS,
  EXCHANGES,
  POLICIES,
  QUEUES,
  BINDINGS,

  // Access. What limits a client comes before what admits it, so that an interrupted file leaves nobody with too much access (D-4621).
  RESTRICTIONS,
  TOPIC_PERMISSIONS,
  PERMISSIONS,
  KAFKA_ACLS,
  ACL_RULES,
  BANS,
  USERS,
  ANONYMOUS_ACCESS,

  // Connectors
  CONNECTORS,
]
