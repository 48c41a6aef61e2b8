// SPDX-License-Identifier: Apache-2.0
// Measures publish rates by topic across the cluster. Each broker counts the messages that it receives from clients.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { TopicCount, TopicTraffic } from '#messaging'
import type { BusiestTopics, TopicFlow } from '../admin/topic-metrics-admin.ts'

/** Limited, because each measurement inspects every message. */
const MEASUREMENTS_MAX = 4
/** Maximum topics in one node's response. */
const REPORTED_TOPICS_MAX = 10_000
/** Added to the duration of the measurement. */
const RESPONSE_TIMEOUT_MS = 2_000

const queriesOf = (traffic: TopicTraffic) => ({
  measure: async (filter: string, durationMs: number) => {
    if (traffic.size >= MEASUREMENTS_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `${MEASUREMENTS_MAX} measurements are running already`)
    const { topics, seconds, isMore } = await traffic.measure(filter, durationMs)
    return {
      topics: topics.toSorted(byTraffic).slice(0, REPORTED_TOPICS_MAX),
      total: topics.length,
      seconds,
      isMore: isMore || topics.length > REPORTED_TOPICS_MAX,
    }
  },
})

export class AllTraffic {
  readonly #nodes: ClusterQueryClient<ReturnType<typeof queriesOf>>

  constructor(nodes: ClusterQueries, traffic: TopicTraffic) {
    this.#nodes = nodes.share('topicTraffic', queriesOf(traffic))
  }

  async measure(filter: string, durationMs: number, node: number | undefined): Promise<BusiestTopics> {
    const { answers, missing } = await this.#nodes.all('measure', [filter, durationMs], {
      node,
      withinMs: durationMs + RESPONSE_TIMEOUT_MS,
    })
    const flows = new Map<string, TopicFlow>()
    for (const { value } of answers) {
      for (const { topic, messages, bytes } of value.topics) {
        const flow = flows.get(topic) ?? { topic, messages: 0, bytes: 0, messageRate: 0, byteRate: 0 }
        flows.set(topic, flow)
        flow.messages += messages
        flow.bytes += bytes
        flow.messageRate += messages / value.seconds
        flow.byteRate += bytes / value.seconds
      }
    }
    const total = Math.max(flows.size, ...answers.map(({ value }) => value.total))
    return { topics: [...flows.values()].sort(byTraffic), total, isMore: answers.some(({ value }) => value.isMore), missing }
  }
}

const byTraffic = (a: Pick<TopicCount, 'messages' | 'bytes'>, b: Pick<TopicCount, 'messages' | 'bytes'>): number =>
  b.messages - a.messages || b.bytes - a.bytes
