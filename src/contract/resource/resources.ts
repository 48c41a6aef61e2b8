// SPDX-License-Identifier: Apache-2.0
// All declared resources, in dependency order: an item refers only to items of earlier resources.
import { ACL_RULES } from './acl-rules.ts'
import { BINDINGS } from './amqp-bindings.ts'
import { BANS } from './bans.ts'
import { EXCHANGES } from './exchanges.ts'
import { POLICIES } from './policies.ts'
import { QUEUES } from './queues.ts'
import type { Resource } from './resource.ts'
import { VHOSTS } from './vhosts.ts'

export const RESOURCES: readonly Resource[] = [
  // The cluster

  // Schemas and topics

  // Kafka and RocketMQ

  // AMQP
  VHOSTS,
  EXCHANGES,
  POLICIES,
  QUEUES,
  BINDINGS,

  // Access
  ACL_RULES,
  BANS,

  // Connectors
]
