// SPDX-License-Identifier: Apache-2.0
// RabbitMQ's permissions as the cluster stores them: one record per user, with the patterns as they were given.
import { arrayOf, isBoolean, isString, objectOf } from '#base/text/json-shape'

/** Regular expressions for the names of the queues and exchanges that a user may use in one virtual host. */
export interface VhostPermission {
  readonly vhost: string
  readonly configure: string
  readonly write: string
  readonly read: string
}

/** Regular expressions for the routing keys that a user may publish to, and bind from, one topic exchange. */
export interface TopicPermission {
  readonly vhost: string
  readonly exchange: string
  readonly write: string
  readonly read: string
}

/** A user who has a record, even an empty one, is restricted to what it grants. */
export interface PermissionRecord {
  readonly userName: string
  readonly permissions: readonly VhostPermission[]
  readonly topicPermissions: readonly TopicPermission[]
  /** The record grants nothing to clients on other machines, as RabbitMQ does for `guest`. */
  readonly isLoopbackOnly: boolean
}

export const emptyRecord = (userName: string): PermissionRecord => ({
  userName,
  permissions: [],
  topicPermissions: [],
  isLoopbackOnly: false,
})

const PATTERNS = { vhost: isString, write: isString, read: isString }
const isRecord = objectOf({
  userName: isString,
  permissions: arrayOf(objectOf({ ...PATTERNS, configure: isString })),
  topicPermissions: arrayOf(objectOf({ ...PATTERNS, exchange: isString })),
  isLoopbackOnly: isBoolean,
})

export const readPermissionRecord = (value: unknown): PermissionRecord | undefined =>
  isRecord(value) ? (value as PermissionRecord) : undefined

/** A stored ACL rule with such a name stands for imported permissions, and the next import converts it. */
const IMPORTED_RULE = /^rabbitmq-.*-[\da-f]{12}-(?:(?:allow|deny)-(?:publish|subscribe)|deny-all)$/

/** The ACL rules with a lower order can grant a restricted user more than its permissions do. */
export const PERMISSIONS_ORDER = -100

/** The user whose imported permissions an ACL rule stands for, if any. */
export function importedUserOf(ruleName: string, { users }: Readonly<Record<string, unknown>>): string | undefined {
  return IMPORTED_RULE.test(ruleName) && Array.isArray(users) && users.length === 1 ? String(users[0]) : undefined
}
