// SPDX-License-Identifier: Apache-2.0
// Decodes requests within limits that are checked before anything is built, and charges the result to the call.
import type { MessageCodec } from '#contract/proto/message-codec'
import type { ScanLimits, ScanResult } from '#contract/proto/message-scan'
import { type CODE, StatusError } from './status.ts'

/** Messages in a request that sends or acknowledges them. */
const BATCH_MAX = 1024
/** Properties and keys of a message. */
export const PROPERTIES_MAX = 256
const TOPICS_MAX = 16_384
const ATTEMPT_ID_BYTES_MAX = 255

interface Limit {
  readonly max: number
  readonly code: keyof typeof CODE
  readonly text: string
}

const TOO_MANY_PROPERTIES: Limit = {
  max: PROPERTIES_MAX,
  code: 'MESSAGE_PROPERTIES_TOO_LARGE',
  text: `a message has up to ${PROPERTIES_MAX} properties and keys`,
}
const TOO_MANY_TOPICS: Limit = { max: TOPICS_MAX, code: 'PAYLOAD_TOO_LARGE', text: `a client's settings have up to ${TOPICS_MAX} topics` }

/** A map is a repeated field on the wire. */
const COUNTS: Readonly<Record<string, Limit>> = {
  'SendMessageRequest.messages': { max: BATCH_MAX, code: 'PAYLOAD_TOO_LARGE', text: `a request has up to ${BATCH_MAX} messages` },
  'AckMessageRequest.entries': { max: BATCH_MAX, code: 'PAYLOAD_TOO_LARGE', text: `a request acknowledges at most ${BATCH_MAX} messages` },
  'Message.userProperties': TOO_MANY_PROPERTIES,
  'SystemProperties.keys': TOO_MANY_PROPERTIES,
  'Publishing.topics': TOO_MANY_TOPICS,
  'Subscription.subscriptions': TOO_MANY_TOPICS,
}

/** Strings that outlive their call. */
const LENGTHS: Readonly<Record<string, Limit>> = {
  'ReceiveMessageRequest.attemptId': {
    max: ATTEMPT_ID_BYTES_MAX,
    code: 'BAD_REQUEST',
    text: `an attempt id has up to ${ATTEMPT_ID_BYTES_MAX} bytes`,
  },
}

const maximaOf = (limits: Readonly<Record<string, Limit>>): ReadonlyMap<string, number> =>
  new Map(Object.entries(limits).map(([field, { max }]) => [field, max]))

export const REQUEST_LIMITS: ScanLimits = {
  // A full batch in which every message has all its properties, of three fields each.
  fieldsMax: BATCH_MAX * PROPERTIES_MAX * 4,
  countsMax: maximaOf(COUNTS),
  lengthsMax: maximaOf(LENGTHS),
}

/** `charge` receives the memory that the decoded request will take, and may refuse it by throwing. */
export function decodeRequest<Request>(codec: MessageCodec<Request>, bytes: Buffer, charge: (heapBytes: number) => void): Request {
  const scanned: ScanResult = orBadRequest(() => codec.scan(bytes, REQUEST_LIMITS))
  if (scanned.kind === 'exceeded') throw refusalOf(scanned.field)
  charge(scanned.heapBytes)
  return orBadRequest(() => codec.decode(bytes))
}

function refusalOf(field: string | undefined): StatusError {
  if (field === undefined) return new StatusError('PAYLOAD_TOO_LARGE', `a request has up to ${REQUEST_LIMITS.fieldsMax} Protobuf fields`)
  const { code, text } = COUNTS[field] ?? LENGTHS[field] ?? { code: 'BAD_REQUEST', text: `the field ${field} occurs too often` }
  return new StatusError(code, text)
}

function orBadRequest<Result>(read: () => Result): Result {
  try {
    return read()
  } catch {
    throw new StatusError('BAD_REQUEST', 'the request is not a valid Protobuf message of this method')
  }
}
