// SPDX-License-Identifier: Apache-2.0
// Wire format of the feed. The client opens the stream. A frame starts with its kind, and all numbers are varints.
//
//   request  := 1 (adds) | 2 (drops), count, (length, qualified filter in UTF-8) *
//             | 3 (follow) cursor, log, from            the client numbers its cursors, and never reuses a number on a stream
//             | 4 (unfollow) cursor
//             | 5 (notify) cursor, position             report without delay when the log passes this position
//             | 6 (refresh) cursor                      report a changed state without delay
//             | 7 (barrier) barrier, count, cursor *
//   event    := 8 (records) advance, writer, record batch       the matching records of one batch, at their positions; writer 0 is unknown
//             | 9 (progress) count, advance *                   also the heartbeat
//             | 10 (state) cursor, first, leader, count, voter *
//             | 11 (refused) cursor                             the source has no full replica
//             | 12 (reached) barrier, count, end + 1 *          0 for a log whose leader did not answer
//   advance  := cursor, end, flags, [stable end]                bit 0: records were skipped; bit 1: some may be retained messages;
//                                                               bit 2: the stable end follows
import { ByteReader } from '#base/binary/byte-reader'
import { ByteWriter } from '#base/binary/byte-writer'
import type { Gathered } from '#base/binary/gathered'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId, Position } from '#contract/client/engine-client'
import { RecordBatch } from '#contract/record/record-batch'

export const FEED_STREAM = 'feed'
/** The interval of heartbeats, which also carry the progress that nobody waits for. */
export const FEED_TICK_MS = 100

const REQUEST = { adds: 1, drops: 2, follow: 3, unfollow: 4, notify: 5, refresh: 6, barrier: 7 } as const
const EVENT = { records: 8, progress: 9, state: 10, refused: 11, reached: 12 } as const
const SKIPPED = 1
const RETAINED = 2
const UNSTABLE = 4
/** Smaller batches are copied, so that they do not pin a buffer shared with other frames. */
const VIEW_BYTES_MIN = 16 * 1024

export type FeedRequest =
  | { readonly kind: 'adds' | 'drops'; readonly filters: readonly string[] }
  | { readonly kind: 'follow'; readonly cursor: number; readonly log: LogId; readonly from: Position }
  | { readonly kind: 'unfollow' | 'refresh'; readonly cursor: number }
  | { readonly kind: 'notify'; readonly cursor: number; readonly position: Position }
  | { readonly kind: 'barrier'; readonly barrier: number; readonly cursors: readonly number[] }

/** A log has grown to `end`. */
export interface Advance {
  readonly end: Position
  /** The source's last stable offset. It matters only if it is before `end`. */
  readonly stableEnd?: Position
  /** The new records were not matched against the filters, so subscribers must read them from the log. */
  readonly isSkipped: boolean
  /** The new records may include retained messages that are not in the metadata yet. */
  readonly hasRetained: boolean
}

export interface CursorAdvance extends Advance {
  readonly cursor: number
}

/** A replica's view of its log. */
export interface LogState {
  readonly first: Position
  /** 0 while the replica does not hear from a leader. */
  readonly leader: NodeId
  readonly voters: readonly NodeId[]
}

export type FeedEvent =
  | { readonly kind: 'records'; readonly advance: CursorAdvance; readonly writer: NodeId | undefined; readonly batch: RecordBatch }
  | { readonly kind: 'progress'; readonly advances: readonly CursorAdvance[] }
  | { readonly kind: 'state'; readonly cursor: number; readonly state: LogState }
  | { readonly kind: 'refused'; readonly cursor: number }
  | { readonly kind: 'reached'; readonly barrier: number; readonly ends: readonly (Position | undefined)[] }

export function encodeFeedRequest(request: FeedRequest): Buffer {
  const writer = new ByteWriter().uint8(REQUEST[request.kind])
  switch (request.kind) {
    case 'adds':
    case 'drops':
      writer.varint(request.filters.length)
      for (const filter of request.filters) writer.varint(Buffer.byteLength(filter)).utf8(filter)
      return writer.take()
    case 'follow':
      return writer.varint(request.cursor).varint(request.log).varint(request.from).take()
    case 'unfollow':
    case 'refresh':
      return writer.varint(request.cursor).take()
    case 'notify':
      return writer.varint(request.cursor).varint(request.position).take()
    case 'barrier':
      return writeNumbers(writer.varint(request.barrier), request.cursors)
  }
}

/** Throws dataDamaged. */
export function decodeFeedRequest(frame: Buffer): FeedRequest {
  const reader = new ByteReader(frame, malformed)
  const kind = reader.uint8()
  switch (kind) {
    case REQUEST.adds:
    case REQUEST.drops:
      return { kind: kind === REQUEST.adds ? 'adds' : 'drops', filters: reader.list(reader.varint(), () => reader.utf8(reader.varint())) }
    case REQUEST.follow:
      return { kind: 'follow', cursor: reader.varint(), log: reader.varint(), from: reader.varint() }
    case REQUEST.unfollow:
      return { kind: 'unfollow', cursor: reader.varint() }
    case REQUEST.notify:
      return { kind: 'notify', cursor: reader.varint(), position: reader.varint() }
    case REQUEST.refresh:
      return { kind: 'refresh', cursor: reader.varint() }
    case REQUEST.barrier:
      return { kind: 'barrier', barrier: reader.varint(), cursors: readNumbers(reader) }
    default:
      throw malformed(`has the unknown kind ${kind}`)
  }
}

export function encodeFeedEvent(event: FeedEvent): Gathered {
  const writer = new ByteWriter(32).uint8(EVENT[event.kind])
  switch (event.kind) {
    case 'records':
      writeAdvance(writer, event.advance)
      return [writer.varint(event.writer ?? 0).take(), event.batch.seal().bytes]
    case 'progress':
      writer.varint(event.advances.length)
      for (const advance of event.advances) writeAdvance(writer, advance)
      return writer.take()
    case 'state':
      return writeNumbers(writer.varint(event.cursor).varint(event.state.first).varint(event.state.leader), event.state.voters)
    case 'refused':
      return writer.varint(event.cursor).take()
    case 'reached':
      return writeNumbers(
        writer.varint(event.barrier),
        event.ends.map((end = -1) => end + 1),
      )
  }
}

/** Throws dataDamaged and dataVersion. */
export function decodeFeedEvent(frame: Buffer): FeedEvent {
  const reader = new ByteReader(frame, malformed)
  const kind = reader.uint8()
  switch (kind) {
    case EVENT.records:
      return { kind: 'records', advance: readAdvance(reader), writer: reader.varint() || undefined, batch: readBatch(reader) }
    case EVENT.progress:
      return { kind: 'progress', advances: reader.list(reader.varint(), () => readAdvance(reader)) }
    case EVENT.state:
      return {
        kind: 'state',
        cursor: reader.varint(),
        state: { first: reader.varint(), leader: reader.varint(), voters: readNumbers(reader) },
      }
    case EVENT.refused:
      return { kind: 'refused', cursor: reader.varint() }
    case EVENT.reached:
      return { kind: 'reached', barrier: reader.varint(), ends: readNumbers(reader).map((end) => (end === 0 ? undefined : end - 1)) }
    default:
      throw malformed(`has the unknown kind ${kind}`)
  }
}

function writeAdvance(writer: ByteWriter, { cursor, end, stableEnd = end, isSkipped, hasRetained }: CursorAdvance): void {
  const flags = (isSkipped ? SKIPPED : 0) | (hasRetained ? RETAINED : 0) | (stableEnd < end ? UNSTABLE : 0)
  writer.varint(cursor).varint(end).varint(flags)
  if (stableEnd < end) writer.varint(stableEnd)
}

function readAdvance(reader: ByteReader): CursorAdvance {
  const cursor = reader.varint()
  const end = reader.varint()
  const flags = reader.varint()
  const advance = { cursor, end, isSkipped: (flags & SKIPPED) !== 0, hasRetained: (flags & RETAINED) !== 0 }
  return flags & UNSTABLE ? { ...advance, stableEnd: reader.varint() } : advance
}

function readBatch(reader: ByteReader): RecordBatch {
  const batch = RecordBatch.parse(reader.bytes(reader.remaining))
  return batch.bytes.length < VIEW_BYTES_MIN ? batch.copy() : batch
}

function writeNumbers(writer: ByteWriter, numbers: readonly number[]): Buffer {
  writer.varint(numbers.length)
  for (const number of numbers) writer.varint(number)
  return writer.take()
}

const readNumbers = (reader: ByteReader): readonly number[] => reader.list(reader.varint(), () => reader.varint())

const malformed = (reason: string): PlatformError => new PlatformError(ERROR_CODES.dataDamaged, `a feed frame ${reason}`)
