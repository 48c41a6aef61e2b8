// SPDX-License-Identifier: Apache-2.0
// Authorized operations (KIP-430): bit sets indexed by Kafka's ACL operation codes.
import { OPERATION } from '../../codec/acl-codes.ts'
import { CLUSTER_NAME, isRestricted, type KafkaPermissions } from '../../service.ts'
import { mayDescribeCluster } from '../refusal.ts'

/** The client has not asked. */
export const OPERATIONS_OMITTED = -(2 ** 31)

const OF_VIEW = ['read', 'describe', 'describeConfigs'] as const
const OF_TOPIC = [...OF_VIEW, 'write', 'create', 'delete', 'alter', 'alterConfigs'] as const
const OF_GROUP = ['read', 'delete', 'describe', 'describeConfigs', 'alterConfigs'] as const
const OF_CLUSTER = ['alter', 'describeConfigs', 'alterConfigs'] as const
/** Creating and writing are authorized per topic, so a client has these if no topic is closed to it. */
const OF_EVERY_TOPIC = ['create', 'idempotentWrite'] as const

const bitsOf = (operations: readonly (keyof typeof OPERATION)[]): number =>
  operations.reduce((bits, name) => bits | (1 << OPERATION[name]), 0)

export function clusterOperations(permissions: KafkaPermissions): number {
  if (!mayDescribeCluster(permissions)) return 0
  const granted = OF_CLUSTER.filter((operation) => permissions.can(operation, 'cluster', CLUSTER_NAME))
  return bitsOf(['describe', ...granted, ...(isRestricted(permissions) ? [] : OF_EVERY_TOPIC)])
}

export const groupOperations = (permissions: KafkaPermissions, groupId: string): number =>
  bitsOf(OF_GROUP.filter((operation) => permissions.can(operation, 'group', groupId)))

/** The topic need not exist. */
export const topicOperations = (
  permissions: KafkaPermissions,
  { name, filter }: { readonly name: string; readonly filter?: string | undefined },
): number => bitsOf((filter === undefined ? OF_TOPIC : OF_VIEW).filter((operation) => permissions.can(operation, 'topic', name, filter)))
