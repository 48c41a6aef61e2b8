// SPDX-License-Identifier: Apache-2.0
// Bounded concurrency for requests that address many groups.

import { sleep } from '#base/pace/sleep'
import { inTurns } from '#base/pace/turns'
import type { GroupSide } from './group-side.ts'

const AT_ONCE = 64

/** Returns results in request order. Duplicates are answered once, because a result can be vastly larger than a group id. */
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
