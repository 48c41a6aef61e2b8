// SPDX-License-Identifier: Apache-2.0
// InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn.
import { ignoreFailure } from '#base/error'
import type { RequestOf, ResponseOf } from '../../codec/api.ts'
import { KAFKA_ERROR, type KafkaError } from '../../codec/kafka-error.ts'
import { NO_PARTITIONS, partitionKey } from '../../group/core/partition-set.ts'
import { refreshTopics } from '../../group/service/named-topics.ts'
import { INIT_PRODUCER_ID } from '../../produce/produce-api.ts'
import { type Call, type Caller, type Service, serve } from '../../service.ts'
import { GROUP_ID_BYTES_MAX } from '../../topic/setting/group-settings.ts'
import { hasPartition, unsupportedIn } from '../../topic/topic.ts'
import { errorOf, type Outcome } from '../coordinator.ts'
import { ADD_OFFSETS_TO_TXN, ADD_PARTITIONS_TO_TXN, END_TXN } from '../transaction-api.ts'
import { refusalOfId, report, senderOf, type TransactionDeps } from './transaction-deps.ts'

/** The level of KIP-890, in which every transaction has its own epoch. */
const TRANSACTION_VERSION = 2

export function producerServices(deps: TransactionDeps): readonly Service[] {
  const { coordinator } = deps
  const feature = { name: 'transaction.version', level: TRANSACTION_VERSION }
  return [
    serve(INIT_PRODUCER_ID, (request, call) => initProducerId(deps, request, call), { feature }),
    serve(ADD_PARTITIONS_TO_TXN, (request, call) => addPartitions(deps, request, call)),
    serve(ADD_OFFSETS_TO_TXN, async (request, { caller, version }) => {
      const { transactionalId: id, groupId } = request
      const refusal = refusalOfId(caller, id) ?? refusalOfGroup(caller, groupId)
      const outcome = refusal ?? (await coordinator.enlist(id, senderOf(request), { partitions: NO_PARTITIONS, groups: [groupId] }))
      return { error: report(caller, id, errorOf(outcome), { knowsFenced: version >= 2 }) }
    }),
    serve(END_TXN, async (request, { caller, version }) => {
      const { transactionalId: id, isCommit } = request
      const outcome = refusalOfId(caller, id) ?? (await coordinator.end(id, senderOf(request), { isCommit, bumpsEpoch: version >= 5 }))
      return { ...producerOf(outcome), error: report(caller, id, errorOf(outcome), { knowsFenced: version >= 2 }) }
    }),
  ]
}

export function refusalOfGroup({ permissions }: Caller, groupId: string): KafkaError | undefined {
  if (!permissions.may('read', 'group', groupId)) return KAFKA_ERROR.groupAuthorizationFailed
  return groupId === '' || Buffer.byteLength(groupId) > GROUP_ID_BYTES_MAX ? KAFKA_ERROR.invalidGroupId : undefined
}

const producerOf = (outcome: Outcome): { readonly producer?: number; readonly producerEpoch?: number } =>
  typeof outcome === 'number' ? {} : { producer: outcome.current.producer, producerEpoch: outcome.current.epoch }

async function initProducerId(
  { context, coordinator, producerIds }: TransactionDeps,
  request: RequestOf<typeof INIT_PRODUCER_ID>,
  { caller, version }: Call,
): Promise<ResponseOf<typeof INIT_PRODUCER_ID>> {
  const { transactionalId: id, transactionTimeoutMs: timeoutMs } = request
  if (request.producer < 0 !== request.producerEpoch < 0) return { error: KAFKA_ERROR.invalidRequest }
  if (id === null) {
    // As in Kafka, an idempotent producer that reinitializes gets a new id.
    const producer = await producerIds.take().catch(ignoreFailure)
    return producer === undefined
      ? { error: KAFKA_ERROR.coordinatorLoadInProgress }
      : { error: KAFKA_ERROR.none, producer, producerEpoch: 0 }
  }
  const initialize = async (): Promise<Outcome> => {
    if (timeoutMs < 1 || timeoutMs > context.config().kafka.transactionTimeoutMax) return KAFKA_ERROR.invalidTransactionTimeout
    return await coordinator.initialize(id, request.producer < 0 ? undefined : senderOf(request), timeoutMs)
  }
  const outcome = refusalOfId(caller, id) ?? (await initialize())
  return { ...producerOf(outcome), error: report(caller, id, errorOf(outcome), { knowsFenced: version >= 4 }) }
}

/** Adds all partitions or none. */
async function addPartitions(
  { coordinator, groups }: TransactionDeps,
  request: RequestOf<typeof ADD_PARTITIONS_TO_TXN>,
  { caller, version }: Call,
): Promise<ResponseOf<typeof ADD_PARTITIONS_TO_TXN>> {
  const { transactionalId: id, topics } = request
  const respond = (errorFor: (name: string, index: number) => KafkaError): ResponseOf<typeof ADD_PARTITIONS_TO_TXN> => ({
    topics: topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map((index) => ({ index, error: errorFor(name, index) })),
    })),
  })
  const refusal = refusalOfId(caller, id) ?? ((await refreshTopics(groups, topics)) ? undefined : KAFKA_ERROR.notCoordinator)
  if (refusal !== undefined) return respond(() => refusal)
  const added = new Set<string>()
  const checked = respond((name, index) => {
    const topic = groups.topics.byName(name)
    if (!caller.permissions.may('write', 'topic', name)) return KAFKA_ERROR.topicAuthorizationFailed
    if (!hasPartition(topic, index)) return KAFKA_ERROR.unknownTopicOrPartition
    if (topic.filter !== undefined || topic.isInternal || topic.unfinished !== undefined) return KAFKA_ERROR.policyViolation
    const unsupported = unsupportedIn(topic, 'transactions')
    if (unsupported !== undefined) {
      // The response has no field for the reason.
      caller.refused(`a partition was not added to a transaction: ${unsupported}`, { topic: name })
      return KAFKA_ERROR.policyViolation
    }
    added.add(partitionKey(topic.id, index))
    return KAFKA_ERROR.operationNotAttempted
  })
  if (checked.topics.some(({ partitions }) => partitions.some(({ error }) => error !== KAFKA_ERROR.operationNotAttempted))) return checked
  const outcome = await coordinator.enlist(id, senderOf(request), { partitions: added, groups: [] })
  const error = report(caller, id, errorOf(outcome), { knowsFenced: version >= 2 })
  return respond(() => error)
}
