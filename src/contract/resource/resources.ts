// SPDX-License-Identifier: Apache-2.0
// All declared resources, in dependency order: an item refers only to items of earlier resources.
import { ACL_RULES } from './acl-rules.ts'
import { BANS } from './bans.ts'
import type { Resource } from './resource.ts'

export const RESOURCES: readonly Resource[] = [
  // The cluster

  // Schemas and topics

  // Kafka and RocketMQ

  // AMQP

  // Access
  ACL_RULES,
  BANS,

  // Connectors
]
