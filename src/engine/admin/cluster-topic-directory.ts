// SPDX-License-Identifier: Apache-2.0
// A topic directory that works on every node. Broker nodes forward all queries to a node that stores records; partial replicas forward
// size queries.

import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerNode } from '#base/node-kind'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { TopicDirectory } from '#contract/client/directory/topic-directory'

/** Scanning the index of a large topic is slow. */
const CALL_TIMEOUT_MS = 10_000

type TopicQueries = {
  readonly [Name in keyof TopicDirectory]: TopicDirectory[Name]
}

/** `storageNodes` returns the other nodes that store records. */
export function clusterTopicDirectory(nodes: ClusterQueries, local: TopicDirectory, storageNodes: () => readonly number[]): TopicDirectory {
  const part: ClusterQueryClient<TopicQueries> = nodes.share('topics', {
    topicPage: (after, limit, filter) => local.topicPage(after, limit, filter),
    measureTopic: (topic) => local.measureTopic(topic),
    deleteTopic: (topic) => local.deleteTopic(topic),
  })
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
  const measure = (topic: string): ReturnType<TopicDirectory['measureTopic']> =>
    forward((node) => part.at(node, 'measureTopic', [topic], CALL_TIMEOUT_MS))
  if (!isBrokerNode(nodes.self)) {
    const measureTopic = async (topic: string): ReturnType<TopicDirectory['measureTopic']> => {
      try {
        return await local.measureTopic(topic)
      } catch (error) {
        if (!isPlatformError(error, ERROR_CODES.notReady)) throw error
        return await measure(topic)
      }
    }
    return { topicPage: local.topicPage.bind(local), deleteTopic: local.deleteTopic.bind(local), measureTopic }
  }
  return {
    topicPage: (after, limit, filter) => forward((node) => part.at(node, 'topicPage', [after, limit, filter], CALL_TIMEOUT_MS)),
    measureTopic: measure,
    deleteTopic: (topic) => forward((node) => part.at(node, 'deleteTopic', [topic], CALL_TIMEOUT_MS)),
  }
}
