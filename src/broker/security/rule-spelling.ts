// SPDX-License-Identifier: Apache-2.0
// Finds the parts of an ACL rule that are taken literally, although they look like patterns or lists. Such a rule usually matches nobody.
import type { RuleRow } from '#base/config/security-table'

/** Each is a test, and how to write what was probably meant. */
type Mistake = readonly [pattern: RegExp, advice: string]

const LIST: Mistake = [/,|^\s|\s$/, 'give each name separately, without commas or spaces']
const IN_NAMES: Readonly<Record<'users' | 'clientIds' | 'groups', readonly Mistake[]>> = {
  // The distinguished name of a certificate has commas.
  users: [
    [/^(?!.*=).*,|^\s|\s$/s, LIST[1]],
    [/\*|^\^|^#$/, 'leave users out to match all, or use user_regex in the configuration file'],
  ],
  clientIds: [LIST, [/\*|^\^|^#$/, 'leave client ids out to match all, or use client_id_regex in the configuration file']],
  groups: [[/\*/, 'name each group']],
}
const IN_TOPICS: readonly Mistake[] = [
  [/\*/, 'write "+" for one level, and "#" for all that follow'],
  [/\{[\w.]+\}|%[UC]/, 'write %u for the user name, and %c for the client id'],
  [/,|^\s|\s$/, 'give each filter separately, without commas or spaces'],
]

/** Each completes "the rule …". */
export function spellingProblems(rule: RuleRow): readonly string[] {
  const problemsIn = (what: string, texts: readonly string[] | undefined, mistakes: readonly Mistake[]): readonly string[] =>
    (texts ?? []).flatMap((text) => {
      const advice = mistakes.find(([pattern]) => pattern.test(text))?.[1]
      return advice === undefined ? [] : `takes the ${what} '${text}' literally, and may match nobody; ${advice}`
    })
  const impossible = (rule.topics ?? []).filter((topic) => isImpossible(topic, rule.action))
  return [
    ...problemsIn('user', rule.users, IN_NAMES.users),
    ...problemsIn('client id', rule.clientIds, IN_NAMES.clientIds),
    ...problemsIn('group', rule.groups, IN_NAMES.groups),
    ...problemsIn('topic', rule.topics, IN_TOPICS),
    ...impossible.map((topic) => `has the filter '${topic}', which can never match its action`),
  ]
}

function isImpossible(topic: string, action: RuleRow['action']): boolean {
  if (!topic.startsWith('$')) return false
  const [prefix, , filter] = topic.split('/', 3)
  if (prefix === '$delayed') return action === 'subscribe'
  if (prefix === '$exclusive' || prefix === '$replay') return action === 'publish'
  // A group name must come between '$share' and the filter.
  return prefix === '$share' && (action === 'publish' || (filter === undefined && !topic.endsWith('#')))
}
