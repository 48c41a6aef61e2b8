// SPDX-License-Identifier: Apache-2.0
// Admin API routes for Kafka transactions.

import * as z from 'zod'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { formatRfc3339 } from '#base/text/rfc3339'
import { lossOf } from '#contract/http/preview'
import { type ApiRoute, missingIn, PAGE_QUERY, pageOf, TIME, tenantRoute } from '#contract/http/route'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import type { ClusterTransactions } from '../transaction/cluster-transactions.ts'
import { STATUSES } from '../transaction/transaction-state.ts'
import { TOPICS_LISTED, type TransactionSummary } from '../transaction/transaction-summary.ts'
import { KAFKA_TAG } from './kafka-topics-admin.ts'

const COUNT = z.number().int()

const TRANSACTION = z
  .object({
    transactionalId: z.string(),
    state: z.enum(STATUSES).describe('A prepared transaction is decided, and waits for a partition or a group to store the decision.'),
    producerId: COUNT,
    producerEpoch: COUNT,
    coordinator: COUNT.describe('The node that the producer talks to.'),
    timeoutMs: COUNT.describe("The producer's transaction.timeout.ms."),
    startedAt: TIME.optional().describe('Missing while no transaction is open.'),
    partitionCount: COUNT,
    topics: z.array(z.string()).describe(`Topics whose readers wait for the transaction; the first ${TOPICS_LISTED}.`),
    groups: z.array(z.string()).describe('Consumer groups whose offsets the transaction commits.'),
  })
  .meta({ id: 'KafkaTransaction' })

const ONE = { tag: KAFKA_TAG, params: z.object({ id: z.string() }), failures: [ERROR_CODES.notFound] }

export const kafkaTransactionRoutes = (transactions: ClusterTransactions): readonly ApiRoute[] => [
  tenantRoute(
    {
      method: 'get',
      path: '/kafka/transactions',
      allowsNul: true,
      tag: KAFKA_TAG,
      summary: 'List open transactions',
      role: 'viewer',
      query: z.object(PAGE_QUERY),
      reply: pageOf(TRANSACTION),
    },
    async ({ query: { after, limit } }) => {
      const { entries, next, total, missing } = await transactions.page(after, limit)
      return { data: entries.map(rowOf), meta: { next, total, ...missingIn(missing) } }
    },
  ),
  tenantRoute(
    {
      ...ONE,
      method: 'get',
      path: '/kafka/transactions/{id}',
      allowsNul: true,
      summary: 'Show the state of a transactional id',
      role: 'viewer',
      reply: TRANSACTION,
    },
    async ({ params: { id } }) => {
      const summary = await transactions.describe(id)
      if (typeof summary === 'number') throw failureOf(id, summary)
      return rowOf(summary)
    },
  ),
  tenantRoute(
    {
      ...ONE,
      method: 'post',
      path: '/kafka/transactions/{id}/abort',
      allowsNul: true,
      summary: 'Abort the open transaction of a transactional id, and fence its producer',
      role: 'operator',
      failures: [ERROR_CODES.notFound, ERROR_CODES.conflict],
      risk: 'data-loss',
      audit: 'repair',
      preview: async ({ params: { id } }) => {
        const summary = await transactions.describe(id)
        if (typeof summary === 'number') throw failureOf(id, summary)
        return summary.state === 'Ongoing'
          ? lossOf('data-loss', `the messages and offsets in the open transaction of '${id}' are discarded`)
          : []
      },
    },
    async ({ params: { id } }) => {
      const error = await transactions.abort(id)
      if (error !== KAFKA_ERROR.none) throw failureOf(id, error)
    },
  ),
]

const rowOf = ({ startedAtMs, topics, groups, ...summary }: TransactionSummary): z.input<typeof TRANSACTION> => ({
  ...summary,
  startedAt: startedAtMs === undefined ? undefined : formatRfc3339(startedAtMs),
  topics: [...topics],
  groups: [...groups],
})

function failureOf(id: string, error: KafkaError): PlatformError {
  if (error === KAFKA_ERROR.transactionalIdNotFound || error === KAFKA_ERROR.invalidProducerIdMapping)
    return new PlatformError(ERROR_CODES.notFound, `there is no transactional id '${id}'`)
  if (error === KAFKA_ERROR.invalidTxnState)
    return new PlatformError(ERROR_CODES.conflict, `'${id}' has no open transaction, or its transaction is already committed`)
  if (error === KAFKA_ERROR.coordinatorNotAvailable)
    return new PlatformError(ERROR_CODES.notFound, `the transactional id '${id}' was not found: no reachable node serves Kafka clients`)
  return new PlatformError(ERROR_CODES.notReady, `the transactional id '${id}' has no coordinator at the moment; try again`)
}
