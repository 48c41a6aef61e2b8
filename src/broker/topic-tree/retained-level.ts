// SPDX-License-Identifier: Apache-2.0
// Lists one level of the retained messages. They are sorted level by level, so one seek skips a child's subtree.
import { childOf, type LevelRange, lastMessageOf, type TopicChild } from '#contract/client/directory/topic-level'
import type { MetaClient, RetainedValue } from '#contract/client/meta-client'

/** Pages grow until one ends deep inside a subtree. */
const PAGE_VALUES = { min: 2, max: 128 } as const
const LAST_CHARACTER = '\u{10ffff}'

/** May return more children than the range asks for. */
export async function retainedLevel(
  meta: Pick<MetaClient, 'retained' | 'retainedReader'>,
  { parent, from, count }: LevelRange,
  nowMs: number,
): Promise<readonly TopicChild[]> {
  const found = new Map<string, TopicChild>()
  const add = ({ topic, storedAtMs, qos, payload }: RetainedValue): void => {
    const child = childOf(parent, topic)
    const own = child.hasChildren ? found.get(child.name) : { isRetained: true, last: lastMessageOf(storedAtMs, qos, payload) }
    found.set(child.name, { ...own, ...child })
  }
  let after = parent + from
  // The reader starts after a topic, but the range includes it.
  if (after !== '') for (const value of await meta.retained(after, undefined, 1, nowMs)) add(value)
  const read = await meta.retainedReader(`${parent}#`)
  // A child is complete only once the next one has been seen.
  for (let limit: number = PAGE_VALUES.min; found.size <= count; ) {
    const { values, isLast } = await read(after, limit, nowMs)
    for (const value of values) add(value)
    if (isLast) break
    const { topic } = values.at(-1) as RetainedValue
    const subtree = `${parent}${childOf(parent, topic).name}/`
    const isLargeSubtree = (values[(values.length - 1) >> 1] as RetainedValue).topic.startsWith(subtree)
    limit = isLargeSubtree ? PAGE_VALUES.min : Math.min(2 * limit, PAGE_VALUES.max)
    after = topic.startsWith(subtree) && !topic.startsWith(subtree + LAST_CHARACTER) ? subtree + LAST_CHARACTER : topic
  }
  return [...found.values()]
}
