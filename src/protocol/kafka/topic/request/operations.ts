// SPDX-License-Identifier: Apache-2.0
// Authorized operations (KIP-430): bit sets indexed by Kafka's ACL operation codes.
import type { KafkaPermissions } from '../../service.ts'

/** The client has not asked. */
export const OPERATIONS_OMITTED = -(2 ** 31)

const READ = 1 << 3
const WRITE = 1 << 4
const CREATE = 1 << 5
const DELETE = 1 << 6
const ALTER = 1 << 7
const DESCRIBE = 1 << 8
const DESCRIBE_CONFIGS = 1 << 10
const ALTER_CONFIGS = 1 << 11
const IDEMPOTENT_WRITE = 1 << 12

/** Granted to every client. Topic creation is authorized by name, and broker configs are read-only. */
export const CLUSTER_OPERATIONS = CREATE | DESCRIBE | DESCRIBE_CONFIGS | IDEMPOTENT_WRITE

/** Granted on any group that the client may use. */
export const GROUP_OPERATIONS = READ | DELETE | DESCRIBE

/** Operations on a topic that the client may describe, whether or not it exists. */
export function topicOperations(
  permissions: KafkaPermissions,
  { name, filter }: { readonly name: string; readonly filter?: string | undefined },
): number {
  const { read, write } = permissions.grants(name, filter)
  const managing = read && write ? DELETE | ALTER | ALTER_CONFIGS : 0
  return DESCRIBE | DESCRIBE_CONFIGS | (read ? READ : 0) | (write ? WRITE | CREATE : 0) | managing
}
