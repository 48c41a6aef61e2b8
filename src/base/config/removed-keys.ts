// SPDX-License-Identifier: Apache-2.0
// Keys that an earlier release had. Setting one is refused with its replacement. A stored runtime override of one is skipped, because a
// node must start before anyone can remove it.
import { canonicalName } from './text/normalize.ts'

const REPLACEMENTS: Readonly<Record<string, string>> = {
  'engine.retention.change_hold': 'a held change now waits for robustmq ctl changes confirm or undo',
  'kafka.validate_schemas': 'Kafka records are always validated; to exempt a topic, give it on_invalid = "count"',
  'security.acl_default_for_groups': 'security.acl_default always covers groups and transactional ids',
}

const BY_SPELLING: ReadonlyMap<string, string> = new Map(Object.entries(REPLACEMENTS).map(([path, text]) => [canonicalName(path), text]))

/** Undefined unless the key was removed. */
export function removalOf(path: string): string | undefined {
  const replacement = BY_SPELLING.get(canonicalName(path))
  return replacement && `the key was removed: ${replacement}`
}
