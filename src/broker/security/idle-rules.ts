// SPDX-License-Identifier: Apache-2.0
// Finds ACL rules that appear to protect something but can never match.
import type { RuleSettings } from './access-rule.ts'

/** Lists the topics that are impossible for their rule's action, with the rule's number. */
export const idleRules = (acl: readonly RuleSettings[]): readonly string[] =>
  acl.flatMap(({ action, topics }, place) =>
    (topics ?? []).flatMap((topic) => (isIdle(topic, action) ? `[[security.acl]] ${place + 1}: ${topic}` : [])),
  )

function isIdle(topic: string, action: RuleSettings['action']): boolean {
  if (!topic.startsWith('$')) return false
  const [way, , filter] = topic.split('/', 3)
  if (way === '$delayed') return action === 'subscribe'
  if (way === '$exclusive') return action === 'publish'
  // A group name must come between '$share' and the filter.
  return way === '$share' && (action === 'publish' || (filter === undefined && !topic.endsWith('#')))
}
