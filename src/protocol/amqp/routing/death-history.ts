// SPDX-License-Identifier: Apache-2.0
// The history of a dead-lettered message: the header x-death, with one entry per queue and reason and the latest first.
import { decodeUtf8 } from '#base/text/utf8'
import type { DeadLetter } from '#contract/client/queue-client'
import { type FieldTable, type FieldValue, integerField, integerOf, stringField, stringOf } from '../codec/field-table.ts'
import { decodeProperties, encodeProperties, peekHeader } from '../codec/properties.ts'
import { SHORT_STRING_BYTES_MAX } from '../codec/short-string.ts'
import { type AmqpMessage, TOPIC_DENIAL } from '../message.ts'
import type { DeadLetterSettings } from '../topology/model.ts'

export type DeathReason = DeadLetter['reason']

export const REASON_NAMES: Readonly<Record<DeathReason, string>> = {
  rejected: 'rejected',
  expired: 'expired',
  overflow: 'maxlen',
  failures: 'delivery_limit',
}

export interface Death {
  readonly queue: string
  readonly reason: DeathReason
  readonly timeMs: number
  /** See `QueueDeclaration`. */
  readonly isDeadLetterKeyDenied?: boolean | undefined
}

export interface DeadMessage {
  readonly message: AmqpMessage
  /** The queues that have discarded the message since a consumer last rejected it. Returning to one of them would be an endless cycle. */
  readonly cycleQueues: ReadonlySet<string | undefined>
}

/** Addresses the message to the dead-letter exchange, and removes its expiration so that it does not expire again. */
export function recordDeath(message: AmqpMessage, death: Death, { exchange, routingKey }: DeadLetterSettings): DeadMessage {
  const { expiration, ...properties } = decodeProperties(message.properties)
  const headers = new Map(properties.headers)
  const reason = REASON_NAMES[death.reason]
  const earlier = message.isDeadLetter === true ? entriesOf(headers.get('x-death')) : []
  const same = earlier.find((entry) => stringOf(entry.get('queue')) === death.queue && stringOf(entry.get('reason')) === reason)
  const latest = new Map(same ?? newEntry(message, death, expiration)).set('count', integerField((integerOf(same?.get('count')) ?? 0) + 1))
  const history = [latest, ...earlier.filter((entry) => entry !== same)]
  headers.set('x-death', { type: 'array', value: history.map((value) => ({ type: 'table', value })) })
  for (const which of earlier.length === 0 ? ['first', 'last'] : ['last']) {
    headers.set(`x-${which}-death-exchange`, stringField(message.exchange))
    headers.set(`x-${which}-death-queue`, stringField(death.queue))
    headers.set(`x-${which}-death-reason`, stringField(reason))
  }
  const rejectedAt = history.findIndex((entry) => stringOf(entry.get('reason')) === REASON_NAMES.rejected)
  const denial = routingKey === undefined ? TOPIC_DENIAL.ownKeys : TOPIC_DENIAL.deadLetterKey
  const isDenied = death.isDeadLetterKeyDenied === true || ((message.topicDenials ?? 0) & denial) !== 0
  return {
    message: {
      exchange,
      routingKey: routingKey ?? message.routingKey,
      extraKeys: routingKey === undefined ? message.extraKeys : undefined,
      properties: encodeProperties({ ...properties, headers }),
      body: message.body,
      isDeadLetter: true,
      topicDenials: isDenied ? TOPIC_DENIAL.ownKeys : 0,
    },
    cycleQueues: new Set((rejectedAt < 0 ? history : history.slice(0, rejectedAt)).map((entry) => stringOf(entry.get('queue')))),
  }
}

/**
 * The queue that last discarded a dead letter, and the letter with the address that it had there. It keeps its history. Undefined unless
 * the broker wrote that history, because a publisher's x-death could name any queue.
 */
export function beforeLastDeath(letter: AmqpMessage): { readonly queue: string; readonly message: AmqpMessage } | undefined {
  const [entry] = entriesOf(letter.isDeadLetter === true ? peekHeader(letter.properties, 'x-death') : undefined)
  const [queue, exchange] = [nameOf(entry?.get('queue')), nameOf(entry?.get('exchange'))]
  const keys = entry?.get('routing-keys')
  const [routingKey, ...cc] = keys?.type === 'array' ? keys.value.flatMap((key) => nameOf(key) ?? []) : []
  if (queue === undefined) return undefined
  const address =
    exchange === undefined || routingKey === undefined
      ? {}
      : { exchange, routingKey, extraKeys: cc.length === 0 ? undefined : { cc, bcc: [] } }
  // The letter no longer says which of its keys was denied.
  const topicDenials = (letter.topicDenials ?? 0) === 0 ? 0 : TOPIC_DENIAL.ownKeys | TOPIC_DENIAL.deadLetterKey
  return { queue, message: { ...letter, ...address, topicDenials } }
}

/** Another server may have written the history, so its names need not fit. */
const nameOf = (field: FieldValue | undefined): string | undefined =>
  field?.type === 'string' && field.value.length <= SHORT_STRING_BYTES_MAX ? decodeUtf8(field.value) : undefined

/** For each time that a dead letter had come from `exchange` before it died, its routing keys at that time. */
export function earlierKeysOf({ isDeadLetter, properties }: AmqpMessage, exchange: string): readonly (readonly string[])[] {
  return entriesOf(isDeadLetter === true ? peekHeader(properties, 'x-death') : undefined).flatMap((entry) => {
    const keys = stringOf(entry.get('exchange')) === exchange ? entry.get('routing-keys') : undefined
    return keys?.type === 'array' ? [keys.value.flatMap((key) => stringOf(key) ?? [])] : []
  })
}

/** How often consumers of some queues have rejected a dead letter. */
export function rejectionsOf(properties: Buffer, includesQueue: (name: string) => boolean): number {
  let count = 0
  for (const entry of entriesOf(peekHeader(properties, 'x-death')))
    if (stringOf(entry.get('reason')) === REASON_NAMES.rejected && includesQueue(stringOf(entry.get('queue')) ?? ''))
      count += integerOf(entry.get('count')) ?? 0
  return count
}

const entriesOf = (field: FieldValue | undefined): readonly FieldTable[] =>
  field?.type === 'array' ? field.value.flatMap((item) => (item.type === 'table' ? [item.value] : [])) : []

function newEntry({ exchange, routingKey, extraKeys }: AmqpMessage, death: Death, expiration: string | undefined): FieldTable {
  const entry = new Map<string, FieldValue>([
    ['reason', stringField(REASON_NAMES[death.reason])],
    ['queue', stringField(death.queue)],
    ['time', { type: 'timestamp', value: BigInt(Math.floor(death.timeMs / 1000)) }],
    ['exchange', stringField(exchange)],
    ['routing-keys', { type: 'array', value: [routingKey, ...(extraKeys?.cc ?? [])].map(stringField) }],
  ])
  return expiration === undefined ? entry : entry.set('original-expiration', stringField(expiration))
}
