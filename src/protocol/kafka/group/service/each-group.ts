// SPDX-License-Identifier: Apache-2.0
// Requests that name many groups.

import { sleep } from '#base/pace/sleep'
import { inTurns } from '#base/pace/turns'
import type { GroupSide } from './group-side.ts'

/** Groups that are read from the store, or deleted, at the same time for one request. */
const AT_ONCE = 64

/** The answers for all groups, in their order. A group that is named twice is answered once: an answer may be a million times the size of a name. */
export async function forEachGroup<Asked extends string | { readonly groupId: string }, Answer>(
  { ports }: GroupSide,
  asked: readonly Asked[],
  answer: (group: Asked) => Answer | Promise<Answer>,
): Promise<readonly Answer[]> {
  const distinct = new Map<string, Asked>()
  await inTurns(ports.clock, asked, (group) => void distinct.set(typeof group === 'string' ? group : group.groupId, group))
  const groups = [...distinct.values()]
  const answers: Answer[] = []
  for (let at = 0; at < groups.length; at += AT_ONCE) {
    if (at > 0) await sleep(ports.clock, 0)
    answers.push(...(await Promise.all(groups.slice(at, at + AT_ONCE).map(answer))))
  }
  return answers
}
