// SPDX-License-Identifier: Apache-2.0
// Finds ACL rules that appear to protect something but can never match.
import type { RuleSettings } from './access-rule.ts'

/** Lists the topics that are impossible for their rule's action, with the rule's number. */
export const unmatchableRules = (acl: readonly RuleSettings[]): readonly string[] =>
  acl.flatMap(({ action, topics }, index) =>
    (topics ?? []).flatMap((topic) => (isUnmatchable(topic, action) ? `[[security.acl]] ${index + 1}: ${topic}` : [])),
  )

function isUnmatchable(topic: string, action: RuleSettings['action']): boolean {
  if (!topic.startsWith('$')) return false
  const [prefix, , filter] = topic.split('/', 3)
  if (prefix === '$delayed') return action === 'subscribe'
  if (prefix === '$exclusive') return action === 'publish'
  // A group name must come between '$share' and the filter.
  return prefix === '$share' && (action === 'publish' || (filter === undefined && !topic.endsWith('#')))
}
