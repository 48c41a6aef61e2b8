// SPDX-License-Identifier: Apache-2.0
// The admin route that tells which nodes hold and lead a topic, partition or queue.
import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isValidFilter } from '#base/topic-filter'
import {
  groupOfLog,
  type LocateRequest,
  type Locator,
  type LogLocation,
  type ReplicaDirectory,
} from '#contract/client/cluster/replica-directory'
import { GROUP_REPLICAS, replicasReply } from '#contract/http/replicas'
import { type ApiRoute, COUNT_PARAM, missingIn, PAGE_QUERY, pageOf, RequestProblem, route } from '#contract/http/route'

export interface Locators extends Pick<LocateRequest, 'locateTopic'> {
  /** Locators for names that are not MQTT topics, by protocol. */
  readonly byProtocol: ReadonlyMap<string, Locator>
}

const LOCATION = GROUP_REPLICAS.partial()
  .extend({
    content: z.string().describe('What the group stores, or why there is no group.'),
    partition: z.number().int().optional(),
    current: z.boolean().describe('False for a log that new messages do not go to, but that may hold earlier ones.'),
  })
  .meta({ id: 'Location' })

const PARAMS = z.object({
  protocol: z.enum(['mqtt', 'kafka', 'amqp', 'rocketmq']),
  name: z.string().min(1).describe('An MQTT topic or filter, a Kafka or RocketMQ topic, or an AMQP queue.'),
})

const QUERY = z.object({
  ...PAGE_QUERY,
  after: COUNT_PARAM.optional().describe('`meta.next` of the previous page; omit for the first page.'),
  partition: COUNT_PARAM.optional().describe('Only this partition of a Kafka topic.'),
  vhost: z.string().default('/').describe('The virtual host of an AMQP queue.'),
})

export function locationsRoute(replicas: ReplicaDirectory, { locateTopic, byProtocol }: Locators): ApiRoute {
  const locateMqtt: Locator = async ({ name }) => {
    if (!isValidFilter(name)) throw new RequestProblem([{ field: 'path.name', message: 'expected a topic or a topic filter' }])
    return await locateTopic(name)
  }
  return route(
    {
      method: 'get',
      path: '/locations/{protocol}/{name}',
      tag: 'Placement',
      summary: 'Show which nodes hold and lead a topic, its partitions, or a queue',
      role: 'viewer',
      allowsNul: true,
      params: PARAMS,
      query: QUERY,
      reply: pageOf(LOCATION),
      failures: [ERROR_CODES.notFound],
    },
    async ({ params: { protocol, name }, query: { limit, after = 0, partition, vhost } }) => {
      if (partition !== undefined && protocol !== 'kafka')
        throw new RequestProblem([{ field: 'query.partition', message: 'only a Kafka topic has partitions' }])
      const all = await (byProtocol.get(protocol) ?? locateMqtt)({ name, vhost, locateTopic })
      if (partition !== undefined && partition >= all.length)
        throw new PlatformError(ERROR_CODES.notFound, `the partitions of '${name}' are 0 to ${all.length - 1}`)
      const first = partition ?? after
      const end = partition === undefined ? Math.min(all.length, first + limit) : first + 1
      const page = Array.from({ length: Math.max(0, end - first) }, (_, at) => all.at(first + at)).filter((found) => found !== undefined)
      const { entries, missing } = await replicas.describe([
        ...new Set(page.flatMap(({ log }) => (log === undefined ? [] : groupOfLog(log)))),
      ])
      const groups = new Map(entries.map((entry) => [entry.group, replicasReply(entry)]))
      const data = page.map((location) => {
        const group = location.log === undefined ? undefined : groups.get(groupOfLog(location.log))
        return { partition: location.partition, current: location.isCurrent, ...(group ?? { content: whyNoGroup(location) }) }
      })
      const next = partition === undefined && end < all.length ? String(end) : undefined
      return { data, meta: { next, total: partition === undefined ? all.length : 1, ...missingIn(missing) } }
    },
  )
}

const whyNoGroup = ({ isInMemory, home }: LogLocation): string =>
  isInMemory === true ? `in the memory of ${home === undefined ? 'each broker' : `node ${home}`}` : 'nothing stored yet'
