// SPDX-License-Identifier: Apache-2.0
// The arguments of raw requests that several scripts send.
import { BATCH_AT, BATCH_ATTRIBUTE } from '../../../../src/protocol/kafka/record/kafka-batch.ts'
import { changed } from '../../../unit/protocol/kafka/record/sent-batch.ts'
import type { Both, Pair } from './pair.ts'

export interface ProducerIdentity {
  readonly errorCode: number
  readonly producerId: number
  readonly producerEpoch: number
}

export const UNKNOWN_ID = 'AAAAAAAAAAAAAAAAAAAH0A'
/** A timestamp after those of all transaction markers, which Kafka's search by time would find, and within its limit of one hour. */
export const LATER_MS = Date.now() + 30 * 60_000

export const request = (api: string, version: number, body: object = {}) => ({ api, version, body })

export function produce(name: string, batch: Buffer | null, { version = 11, index = 0, ...fields }: Record<string, unknown> = {}) {
  const topicData = [{ name, partitionData: [{ index, records: batch?.toString('base64') ?? null }] }]
  return request('PRODUCE', Number(version), { acks: -1, timeoutMs: 10_000, topicData, ...fields })
}

export function fetchFrom(
  topic: string,
  fetchOffset: number,
  partition: object = {},
  { version = 12, ...fields }: Record<string, unknown> = {},
) {
  const topics = [{ topic, partitions: [{ fetchOffset, partitionMaxBytes: 1 << 20, ...partition }] }]
  return request('FETCH', Number(version), { topics, ...fields })
}

export const withAttribute = (batch: Buffer, attribute: number): Buffer =>
  changed(batch, (copy) => copy.writeUInt16BE(copy.readUInt16BE(BATCH_AT.attributes) | attribute, BATCH_AT.attributes))

export const transactional = (batch: Buffer): Buffer => withAttribute(batch, BATCH_ATTRIBUTE.transactional)

export const initProducer = (pair: Pair, transactionalId: string | null = null): Promise<Both<ProducerIdentity>> =>
  pair.both('request', request('INIT_PRODUCER_ID', 5, { transactionalId, transactionTimeoutMs: 60_000 }))

/** Kafka loads its transaction coordinator and reserves producer ids on first use, and answers with retriable errors meanwhile. */
export async function warmUp(pair: Pair): Promise<void> {
  await pair.both('fenceProducers', { ids: Array.from({ length: 12 }, (_, index) => `warm-up-${index}`) })
}

/** A view that leaves out the named fields at every depth. */
export const without =
  (...fields: readonly string[]) =>
  (result: unknown): unknown =>
    JSON.parse(JSON.stringify(result, (key, value) => (fields.includes(key) ? undefined : value)))

/** Beside an error code, clients read only the names and the indexes of invalid records. The other fields hold placeholders. */
export const withoutPlaceholders = (result: unknown): unknown =>
  JSON.parse(
    JSON.stringify(result ?? null, (_, value) =>
      value?.errorCode
        ? Object.fromEntries(Object.entries(value).filter(([key]) => /^errorCode$|^recordErrors$|name$|index$/i.test(key)))
        : value,
    ),
  )

export type Scripts = Readonly<Record<string, (pair: Pair) => Promise<void>>>
