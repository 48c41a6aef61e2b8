// SPDX-License-Identifier: Apache-2.0
// Keys that an earlier release had. Setting one is refused with its replacement. A stored runtime override of one is skipped, because a
// node must start before anyone can remove it.
import { canonicalName } from './text/normalize.ts'

const REPLACEMENTS: Readonly<Record<string, string>> = {
  'engine.retention.change_hold': 'a held change now waits for robustmq ctl changes confirm or undo',
  'kafka.validate_schemas': 'Kafka records are always validated; to exempt a topic, give it on_invalid = "count"',
  'security.acl_default_for_groups': 'security.acl_default always covers groups and transactional ids',
  'kafka.purge_on_low_disk': 'low disk space deletes Kafka messages only with unread = "delete", in engine.retention or topic settings',
  'tenant[].keep_unread': 'unread messages are kept without unread = "delete", in engine.retention or topic settings',
}

/** A key of a list's tables is known by its own name, because the admin API takes single tables. */
const spellingOf = (path: string): string => canonicalName(path.replace(/^.*\[\d*\]\./, ''))

const BY_SPELLING: ReadonlyMap<string, string> = new Map(Object.entries(REPLACEMENTS).map(([path, text]) => [spellingOf(path), text]))

/** Undefined unless the key was removed. */
export function removalOf(path: string): string | undefined {
  const replacement = BY_SPELLING.get(spellingOf(path))
  return replacement && `the key was removed: ${replacement}`
}
