// SPDX-License-Identifier: Apache-2.0
// The routes about the connections of Kafka clients. They are apart from those about MQTT clients: any number of connections may have the same client id.
import { z } from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { mergePages, type PageOrder } from '#broker'
import type { EveryNode } from '#contract/client/cluster/every-node'
import { type ApiRoute, missingIn, PAGE_QUERY, pageOf, route, TIME } from '#contract/http/route'
import type { KafkaListener } from '../connection/kafka-listener.ts'
import { excerpt } from '../topic/refusal.ts'
import { KAFKA_TAG } from './kafka-topics-admin.ts'

const ID = z.string().regex(/^\d{1,15}-\d{1,15}$/)

const CONNECTION = z
  .object({
    id: z.string().describe('The node, and the number of the connection there.'),
    node: z.number().int(),
    clientId: z.string().optional().describe('Missing before its first request.'),
    username: z.string().optional().describe('Missing for a client without an account.'),
    address: z.string().describe('Host and port that it connects from.'),
    listener: z.string(),
    connectedAt: TIME,
  })
  .meta({ id: 'KafkaConnection' })

type Shown = z.input<typeof CONNECTION>

interface OwnPage {
  readonly entries: readonly Shown[]
  readonly next: string | undefined
  readonly total: number
}

type Questions = {
  page(after: string | undefined, limit: number, clientId: string | undefined): Promise<OwnPage>
  close(id: string): Promise<boolean>
}

const nodeOf = (id: string): number => Number.parseInt(id, 10)
const numberOf = (id: string): number => Number(id.slice(id.indexOf('-') + 1))
const compareIds = (a: string, b: string): number => nodeOf(a) - nodeOf(b) || numberOf(a) - numberOf(b)
const ORDER: PageOrder<Shown, string> = { placeOf: ({ id }) => id, compare: compareIds, newer: (one) => one }

export function kafkaConnectionRoutes(everyNode: EveryNode, listener: Pick<KafkaListener, 'connections'>): readonly ApiRoute[] {
  const nodes = everyNode.share<Questions>('kafkaConnections', questionsOf(everyNode.self, listener))
  return [
    route(
      {
        method: 'get',
        path: '/kafka/connections',
        tag: KAFKA_TAG,
        summary: 'List the connections of Kafka clients',
        role: 'viewer',
        query: z.object({
          limit: PAGE_QUERY.limit,
          after: ID.optional().describe('`meta.next` of the page before; left out for the first page.'),
          clientId: z.string().optional().describe('Part of the client id.'),
        }),
        reply: pageOf(CONNECTION),
      },
      async ({ query: { after, limit, clientId } }) => {
        const { answers, missing } = await nodes.all('page', [after, limit, clientId])
        const pages = answers.map(({ value }) => value)
        const { entries, next } = mergePages(pages, limit, ORDER)
        return { data: [...entries], meta: { next, total: pages.reduce((sum, { total }) => sum + total, 0), ...missingIn(missing) } }
      },
    ),
    route(
      {
        method: 'delete',
        path: '/kafka/connections/{id}',
        tag: KAFKA_TAG,
        summary: 'Close a connection of a Kafka client; only a ban keeps the client from opening another',
        role: 'operator',
        params: z.object({ id: z.string() }),
        failures: [ERROR_CODES.notFound],
      },
      async ({ params: { id } }) => {
        const { answers, missing } = await nodes.all('close', [id])
        if (answers.some(({ value }) => value)) return
        if (missing.includes(nodeOf(id))) throw new PlatformError(ERROR_CODES.unreachable, `node ${nodeOf(id)} does not answer`)
        throw new PlatformError(ERROR_CODES.notFound, `there is no Kafka connection '${id}'`)
      },
    ),
  ]
}

const questionsOf = (node: number, listener: Pick<KafkaListener, 'connections'>): Questions => ({
  page: async (after, limit, part) => {
    const total = listener.connections.size
    const entries: Shown[] = []
    for (const [{ clientId, userName }, open] of listener.connections) {
      const id = `${node}-${open.number}`
      if ((after !== undefined && compareIds(id, after) <= 0) || (part !== undefined && clientId?.includes(part) !== true)) continue
      if (entries.length === limit) return { entries, next: entries.at(-1)?.id, total }
      const connectedAt = formatRfc3339(open.acceptedAtMs)
      entries.push({
        id,
        node,
        clientId: clientId && excerpt(clientId),
        username: userName,
        address: open.remote,
        listener: open.listener,
        connectedAt,
      })
    }
    return { entries, next: undefined, total }
  },
  close: async (id) => {
    const [connection] = [...listener.connections].find(([, { number }]) => `${node}-${number}` === id) ?? []
    connection?.expel('an operator has asked for it')
    return connection !== undefined
  },
})
