// SPDX-License-Identifier: Apache-2.0
// Reads the topics that a log caches when it opens: all of them if they fit the budget, otherwise only those with stale rows.
import { corruptLog, type StoredState } from '../store/key-layout.ts'
import type { StoredLog } from '../store/stored-log.ts'
import type { TopicRow } from './topic.ts'
import type { TopicBudget } from './topic-budget.ts'
import { CachedTopic, cachedBytesOf } from './topic-cache.ts'

export interface LoadedTopics {
  /** The number of topics, cached or not. */
  readonly count: number
  readonly cached: readonly CachedTopic[]
  /** The runs written since last positions were saved. */
  readonly unsavedRuns: number
}

/** Rejects with dataDamaged. */
export async function loadTopics(log: StoredLog, state: StoredState, budget: TopicBudget): Promise<LoadedTopics> {
  const count = state.topicCount ?? (await log.topics.buildIndex(state))
  const chunks = await log.chunksFrom(state.topicsSavedUpTo)
  const unsavedIds = chunks.flatMap(({ topicIds }) => topicIds)
  const rows = (await allIfFitting(log, count, budget)) ?? (await rowsOf(log, new Set(unsavedIds)))
  // A saved last position can be ahead of the stored records, which are then replayed.
  const topics = new Map(rows.map(({ id, name, last }) => [id, new CachedTopic(id, name, Math.min(last, state.end - 1), last)]))
  for (const { base, end, topicIds } of chunks)
    for (const id of topicIds) {
      const topic = topics.get(id)
      if (topic !== undefined) topic.last = Math.max(topic.last, end - 1)
      else if (end > state.start) throw corruptLog(`log ${log.log}: chunk ${base} has topic ${id}, which is unknown`)
    }
  return { count, cached: [...topics.values()], unsavedRuns: unsavedIds.length }
}

async function rowsOf({ topics }: StoredLog, ids: ReadonlySet<number>): Promise<readonly TopicRow[]> {
  return await topics.byNames((await topics.byIds(ids)).map(({ name }) => name))
}

/** The rows are charged to the budget while they are read, because logs open concurrently. */
async function allIfFitting(log: StoredLog, count: number, budget: TopicBudget): Promise<readonly TopicRow[] | undefined> {
  const fixedBytes = cachedBytesOf('')
  let charged = count * fixedBytes
  if (charged > budget.freeBytes) return undefined
  budget.charge(charged)
  try {
    const rows: TopicRow[] = []
    for await (const page of log.topics.pages()) {
      const nameBytes = page.reduce((sum, { name }) => sum + cachedBytesOf(name) - fixedBytes, 0)
      if (nameBytes > budget.freeBytes) return undefined
      budget.charge(nameBytes)
      charged += nameBytes
      rows.push(...page)
    }
    return rows
  } finally {
    budget.charge(-charged)
  }
}
