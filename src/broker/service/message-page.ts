// SPDX-License-Identifier: Apache-2.0
// A page of stored messages from several logs: its entries, its memory limit and its cursor.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogDescription, LogId, Position } from '#contract/client/engine-client'
import { type MessageExcerpt, PAGE_BYTES_MAX } from '#contract/client/message-client'
import { decodeMessageProperties } from '#contract/record/message-properties'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { storedMessageOf } from '#contract/record/stored-message'

/** What a decoded user property takes on the heap besides its text. */
const USER_PROPERTY_BYTES = 100

/** A message with the memory that it holds. */
export interface Entry extends MessageExcerpt {
  readonly heldBytes: number
}

/** The next position in each log. An unlisted log is read from its start. */
export type Positions = Map<LogId, Position>

export function entryOf(
  described: Pick<LogDescription, 'id' | 'partition'>,
  batch: RecordBatch,
  cursor: RecordCursor,
  payloadBytesMax: number,
): Entry {
  let headerBytes = 0
  const message = storedMessageOf(described, batch, cursor, (headers) => {
    headerBytes = headers.length
    return decodeMessageProperties(headers)
  })
  // A copy, so that the page does not keep whole batches in memory.
  const payload = Buffer.from(message.payload.subarray(0, payloadBytesMax))
  const heldBytes =
    message.topic.length + payload.length + headerBytes + USER_PROPERTY_BYTES * (message.properties.userProperties?.length ?? 0)
  return { ...message, payload, payloadBytes: message.payload.length, heldBytes }
}

export const byStoredTime = (a: Entry, b: Entry): number => a.storedMs - b.storedMs || a.log - b.log || a.offset - b.offset

/** How many of the first entries fit on a page. */
export function fittingCount(entries: readonly Entry[], limit: number): number {
  let count = 0
  for (let bytes = 0; count < Math.min(limit, entries.length) && bytes < PAGE_BYTES_MAX; count++)
    bytes += (entries[count] as Entry).heldBytes
  return count
}

/** places := place ('.' place)*        place := log '-' position, both in base 36 */
export const encodePositions = (positions: Positions): string =>
  [...positions].map(([log, position]) => `${log.toString(36)}-${position.toString(36)}`).join('.')

export function decodePositions(text: string): Positions {
  const pairs = text.split('.').map((place) => place.split('-').map((number) => Number.parseInt(number, 36)))
  if (!/^[\da-z.-]*$/.test(text) || pairs.some(([log, position]) => !Number.isSafeInteger(log) || !Number.isSafeInteger(position)))
    throw new PlatformError(ERROR_CODES.invalid, '`after` is not the `next` of an earlier page')
  return new Map(pairs as [LogId, Position][])
}
