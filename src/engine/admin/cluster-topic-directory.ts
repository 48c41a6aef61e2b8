// SPDX-License-Identifier: Apache-2.0
// Completes the topic directory of a node with partial replicas, which exist during an upgrade or a backfill. Those of a broker have no
// topics, so it forwards all queries to an engine; an engine forwards only those that read records. The messages of a memory topic are
// on the nodes of its publishers and subscribers, so all nodes are asked for those.

import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerNode } from '#base/node-kind'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { LocalTopics, MeasuredTopic, TopicDirectory } from '#contract/client/directory/topic-directory'
import type { LogId } from '#contract/client/engine-client'

/** Scanning the index of a large topic is slow. */
const CALL_TIMEOUT_MS = 10_000

type TopicQueries = {
  readonly [Name in keyof LocalTopics]: LocalTopics[Name]
}

/** `storageNodes` returns the other nodes that store records. */
export function clusterTopicDirectory(
  nodes: ClusterQueries,
  engine: { readonly topics: LocalTopics; partialLogs(): readonly LogId[] },
  storageNodes: () => readonly number[],
): TopicDirectory {
  const local = engine.topics
  const part: ClusterQueryClient<TopicQueries> = nodes.share('topics', {
    topicPage: (after, limit, filter) => local.topicPage(after, limit, filter),
    topicLevel: (range) => local.topicLevel(range),
    measureTopic: (topic) => local.measureTopic(topic),
    topicSizes: (filter) => local.topicSizes(filter),
    deleteTopic: (topic) => local.deleteTopic(topic),
    inMemory: (topic, deletes) => local.inMemory(topic, deletes),
  })
  /** Nodes hold copies of the same messages, so the one with the most answers for all. */
  const inMemory = async (topic: string, deletes: boolean): Promise<readonly MeasuredTopic[]> => {
    const { answers } = await part.all('inMemory', [topic, deletes])
    const countOf = (found: readonly MeasuredTopic[]): number => found.reduce((sum, { size }) => sum + size.messages, 0)
    return answers.map(({ value }) => value).toSorted((a, b) => countOf(b) - countOf(a))[0] ?? []
  }
  const forward = async <Reply>(query: (node: number) => Promise<Reply | undefined>): Promise<Reply> => {
    for (const node of storageNodes()) {
      try {
        const reply = await query(node)
        if (reply !== undefined) return reply
      } catch (error) {
        if (!isPlatformError(error) || error.code === ERROR_CODES.invalid || error.code === ERROR_CODES.conflict) throw error
      }
    }
    throw new PlatformError(ERROR_CODES.notReady, 'no node that keeps messages answers')
  }
  const remote: TopicDirectory = {
    topicPage: (after, limit, filter) => forward((node) => part.at(node, 'topicPage', [after, limit, filter], CALL_TIMEOUT_MS)),
    topicLevel: (range) => forward((node) => part.at(node, 'topicLevel', [range], CALL_TIMEOUT_MS)),
    measureTopic: (topic) => forward((node) => part.at(node, 'measureTopic', [topic], CALL_TIMEOUT_MS)),
    topicSizes: (filter) => forward((node) => part.at(node, 'topicSizes', [filter], CALL_TIMEOUT_MS)),
    deleteTopic: (topic) => forward((node) => part.at(node, 'deleteTopic', [topic], CALL_TIMEOUT_MS)),
  }
  const hasPartialReplicas = (): boolean => engine.partialLogs().length > 0
  const directory = (): TopicDirectory => (isBrokerNode(nodes.self) && hasPartialReplicas() ? remote : local)
  const withRecords = async <Reply>(query: (topics: TopicDirectory) => Promise<Reply>): Promise<Reply> => {
    const first = directory()
    try {
      return await query(first)
    } catch (error) {
      if (first === remote || !hasPartialReplicas() || !isPlatformError(error, ERROR_CODES.notReady)) throw error
      return await query(remote)
    }
  }
  return {
    topicPage: (after, limit, filter) => directory().topicPage(after, limit, filter),
    deleteTopic: async (topic) => {
      const wasStored = await directory().deleteTopic(topic)
      return (await inMemory(topic, true)).length > 0 || wasStored
    },
    topicLevel: (range) => withRecords((topics) => topics.topicLevel(range)),
    topicSizes: (filter) => withRecords((topics) => topics.topicSizes(filter)),
    measureTopic: async (topic) => {
      const stored = await withRecords((topics) => topics.measureTopic(topic))
      return stored.length > 0 ? stored : await inMemory(topic, false)
    },
  }
}
