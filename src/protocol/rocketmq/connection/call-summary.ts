// SPDX-License-Identifier: Apache-2.0
// Summarizes decoded requests and responses for packet traces. Credentials travel in gRPC headers, which are never read here.
import { clipped, fieldsText, type PacketSummary, payloadStart, type ShownFields, shownAsTheyAre } from '#broker'
import type { Message, Resource, Status } from '#contract/proto/generated/rocketmq'
import { CODE } from '../status.ts'
import { ENCODING } from '../wire.ts'

const CODE_NAMES: ReadonlyMap<number, string> = new Map(Object.entries(CODE).map(([name, code]) => [code, name]))
const nameOf = ({ name }: Resource): string => name
const FIELDS: ShownFields = {
  ...shownAsTheyAre(`batchSize deliveryAttempt entries expression filterExpression keys messageGroup messageId messageQueue name offset
    publishing resolution settings subscription subscriptions tag topics`),
  topic: nameOf,
  group: nameOf,
  status: ({ code, message }: Status) => (code === CODE.OK ? 'OK' : `${CODE_NAMES.get(code) ?? code} (${message})`),
}

/** One line for each message that the body carries, or else one for the body. */
export function summarize(type: string, body: object): readonly PacketSummary[] {
  const { message, messages = message ? [message] : [] } = body as { message?: Partial<Message>; messages?: Partial<Message>[] }
  if (messages.length === 0) return 'deliveryTimestamp' in body ? [] : [{ type, detail: fieldsText(body, FIELDS) }]
  return messages.map(({ topic, systemProperties, body: payload }) => ({
    type,
    topic: clipped(topic?.name ?? ''),
    detail: systemProperties && fieldsText(systemProperties, FIELDS),
    ...(payload !== undefined && systemProperties?.bodyEncoding !== ENCODING.gzip && payloadStart(payload)),
  }))
}
