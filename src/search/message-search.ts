// SPDX-License-Identifier: Apache-2.0
// Finds the oldest or newest matching messages by merging all logs in time order. The log that lags furthest is read next.
import { must } from '#base/assert'
import type { Position } from '#contract/client/engine-client'
import type { MessageProperties } from '#contract/client/message-client'
import type { FoundMessage, FoundMessages, MessageQuery } from '#contract/client/search-client'
import { RecordCursor } from '#contract/record/record-batch'
import { storedMessageOf } from '#contract/record/stored-message'
import type { LogWalk, Slice } from './log-walk.ts'
import type { Scan } from './scan.ts'
import type { Matches, Tally } from './search-job.ts'

/** A page ends with the message that brings its topics, properties and payloads to this size. */
export const PAGE_BYTES_MAX = 2 * 1024 * 1024

/** How far the search has got in one log. */
interface Lane {
  readonly walk: LogWalk
  /** A lower bound on the rank of the walk's unread messages. */
  rank: number
  tally: Tally
}

interface Match {
  readonly lane: Lane
  /** The message time, negated for newest-first order. Never decreases within a lane. */
  rank: number
  readonly position: Position
  /** The lane's tally before this match. */
  readonly before: Tally
  readonly sizeBytes: number
  readonly message: FoundMessage
}

export class MessageSearch {
  readonly #scan: Scan
  readonly #query: MessageQuery
  readonly #decode: (headers: Buffer) => MessageProperties
  readonly #sign: 1 | -1
  /** The best matches so far, by rank. */
  #page: Match[] = []
  #isFull = false

  constructor(scan: Scan, query: MessageQuery, decode: (headers: Buffer) => MessageProperties) {
    this.#scan = scan
    this.#query = query
    this.#decode = decode
    this.#sign = scan.range.isNewestFirst ? -1 : 1
  }

  async run(): Promise<FoundMessages> {
    const scan = this.#scan
    const shown = { count: this.#query.limit + 1, isFromEnd: this.#sign < 0, payloadBytesMax: this.#query.payloadBytesMax }
    const lanes = scan.walks.map((walk): Lane => ({ walk, rank: Number.NEGATIVE_INFINITY, tally: { scanned: 0, skipped: 0 } }))
    for (let lane = this.#lagging(lanes); lane !== undefined; lane = this.#lagging(lanes)) {
      const slice = await scan.read(lane.walk)
      if (slice === undefined) break
      if (slice.batches.length > 0) this.#take(lane, slice, await scan.match(lane.walk, slice, shown))
    }
    return {
      messages: this.#page.map(({ message }) => message),
      scanned: lanes.reduce((sum, { tally }) => sum + tally.scanned, 0),
      skipped: lanes.reduce((sum, { tally }) => sum + tally.skipped, 0),
      next: scan.next,
      cutShort: scan.cutShort,
    }
  }

  /** The lane to read next; undefined when none can have a message that belongs on the page. */
  #lagging(lanes: readonly Lane[]): Lane | undefined {
    let rank = this.#isFull ? must(this.#page.at(-1), 'a full page has a match').rank : Number.POSITIVE_INFINITY
    let found: Lane | undefined
    for (const lane of lanes) {
      if (lane.walk.isDone || lane.rank >= rank) continue
      found = lane
      rank = lane.rank
    }
    return found
  }

  #take(lane: Lane, slice: Slice, matches: Matches): void {
    const found = this.#matchesIn(lane, slice, matches)
    // The time of a message falls by up to a tenth of a second when it leaves memory, which may happen between two reads.
    for (const match of found) match.rank = lane.rank = Math.max(lane.rank, match.rank)
    const last = must(slice.batches.at(this.#sign > 0 ? -1 : 0), 'a slice that was sifted has a batch')
    lane.rank = Math.max(lane.rank, this.#sign * last.appendTimeMs)
    lane.tally = { scanned: lane.tally.scanned + matches.scanned, skipped: lane.tally.skipped + matches.skipped }
    if (found.length === 0) return
    // The sort is stable, so the matches of one lane stay in the order of its log.
    this.#page = [...this.#page, ...found].sort((a, b) => a.rank - b.rank)
    let sizeBytes = 0
    const lastKept = this.#page.findIndex((match, at) => {
      sizeBytes += match.sizeBytes
      return at + 1 === this.#query.limit || sizeBytes >= PAGE_BYTES_MAX
    })
    this.#isFull = lastKept !== -1
    if (this.#isFull) for (const match of this.#page.splice(lastKept + 1).reverse()) this.#putBack(match)
  }

  /** The next request finds the match again. This one does not, since its lane is beyond the end of a full page. */
  #putBack({ lane, position, before }: Match): void {
    lane.walk.offset = this.#sign > 0 ? position : position + 1
    lane.tally = before
  }

  /** Returns matches in search order, at most one more than a page. Putting the extra match back rewinds the walk to it. */
  #matchesIn(lane: Lane, { batches }: Slice, matches: Matches): Match[] {
    const { positions } = matches
    const count = Math.min(positions.length, this.#query.limit + 1)
    const found: Match[] = []
    const record = new RecordCursor()
    let at = this.#sign > 0 ? 0 : positions.length - count
    for (const batch of batches) {
      record.reset(batch)
      while (found.length < count && record.next()) {
        if (record.position !== positions[at]) continue
        // Copies, which do not keep the slice in memory.
        const stored = storedMessageOf(lane.walk.log, batch, record, this.#decode)
        const decoded = matches.decoded.get(record.position)
        const payload = Buffer.from(decoded?.json ?? stored.payload.subarray(0, this.#query.payloadBytesMax))
        found.push({
          lane,
          rank: this.#sign * batch.appendTimeMs,
          position: record.position,
          before: this.#tallyBefore(lane, matches, at++),
          sizeBytes: stored.topic.length + record.headersEnd - record.headersStart + payload.length,
          message: { ...stored, payload, payloadBytes: decoded?.bytes ?? stored.payload.length },
        })
      }
    }
    return this.#sign > 0 ? found : found.reverse()
  }

  #tallyBefore({ tally }: Lane, matches: Matches, at: number): Tally {
    const [scanned, skipped] = [matches.scannedBefore[at] as number, matches.skippedBefore[at] as number]
    return this.#sign > 0
      ? { scanned: tally.scanned + scanned, skipped: tally.skipped + skipped }
      : { scanned: tally.scanned + matches.scanned - scanned - 1, skipped: tally.skipped + matches.skipped - skipped }
  }
}
