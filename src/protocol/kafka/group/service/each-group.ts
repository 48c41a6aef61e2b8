// SPDX-License-Identifier: Apache-2.0
// Bounded concurrency for requests that address many groups.

import { sleep } from '#base/async/sleep'
import { inTurns } from '#base/async/turns'
import type { GroupDeps } from './group-deps.ts'

const CONCURRENCY = 64

/** Returns results in request order. Duplicates are answered once, because a result can be vastly larger than a group id. */
export async function forEachGroup<Requested extends string | { readonly groupId: string }, Answer>(
  { ports }: GroupDeps,
  requested: readonly Requested[],
  answer: (group: Requested) => Answer | Promise<Answer>,
): Promise<readonly Answer[]> {
  const distinct = new Map<string, Requested>()
  await inTurns(ports.clock, requested, (group) => void distinct.set(typeof group === 'string' ? group : group.groupId, group))
  const groups = [...distinct.values()]
  const answers: Answer[] = []
  for (let at = 0; at < groups.length; at += CONCURRENCY) {
    if (at > 0) await sleep(ports.clock, 0)
    answers.push(...(await Promise.all(groups.slice(at, at + CONCURRENCY).map(answer))))
  }
  return answers
}
