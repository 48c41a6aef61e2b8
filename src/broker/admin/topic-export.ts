// SPDX-License-Identifier: Apache-2.0
// Reads all stored messages that match a filter, page by page and with no state between pages. Each topic keeps its order, also across
// splits and handovers. Kafka's partitions are left to the Kafka protocol, which knows their records.
import type { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { currentExtent } from '#contract/client/confirmation'
import type { LogId, Position } from '#contract/client/engine-client'
import type { StoredMessage } from '#contract/client/message-client'
import { readLimit } from '#contract/client/stripe-lineage'
import { EXPORT_PAGE_BYTES } from '#contract/http/message-export'
import { decodeMessageProperties } from '#contract/record/message-properties'
import { RecordCursor } from '#contract/record/record-batch'
import { storedMessageOf } from '#contract/record/stored-message'
import type { ShardStore } from '#messaging'

/** The logs that are read side by side. This bounds the cursor, however many logs match. */
const OPEN_LOGS = 16
const RECORDS_PER_READ = 500

export interface ExportRange {
  readonly filter: string
  readonly fromMs: number
  /** Exclusive. */
  readonly toMs: number
}

/** The end is that at the time of opening, so the export of a busy topic finishes. */
type OpenLog = readonly [log: LogId, position: Position, end: Position]

export interface ExportProgress {
  /** Logs are opened in the order of their ids. */
  readonly nextLog: LogId
  readonly open: readonly OpenLog[]
}

export interface ExportedMessage extends StoredMessage {
  /** The encoded properties. */
  readonly headers: Buffer
}

export interface ExportPage {
  readonly messages: readonly ExportedMessage[]
  /** Undefined after the last page. */
  readonly next: ExportProgress | undefined
}

export class TopicExport {
  readonly #store: ShardStore
  readonly #share: LoopShare

  constructor(store: ShardStore, share: LoopShare) {
    this.#store = store
    this.#share = share
  }

  /** Rejects with notReady while a log is unavailable, or a handover blocks all that remain. */
  async page(range: ExportRange, progress: ExportProgress = { nextLog: 0, open: [] }): Promise<ExportPage> {
    const open = new Map(progress.open.map((one) => [one[0], one]))
    const matching = this.#store.logsOf(range.filter).filter(({ partition, holdsPartitions }) => !partition && !holdsPartitions)
    const unopened = new Set(matching.map(({ id }) => id).filter((id) => id >= progress.nextLog))
    const reader = {
      position: (log: LogId) => open.get(log)?.[1] ?? (unopened.has(log) ? 0 : Number.POSITIVE_INFINITY),
      filters: () => [range.filter],
    }
    const limitOf = (log: LogId): Position => readLimit(this.#store.lineage, log, reader)
    const readable = (): OpenLog[] => [...open.values()].filter(([log, position]) => position < limitOf(log))
    let { nextLog } = progress
    for (const log of unopened) {
      if (readable().length >= OPEN_LOGS) break
      const { first, end } = await currentExtent(this.#store, log)
      const start = range.fromMs > 0 ? await this.#store.positionAt(log, range.fromMs, range.filter) : first
      if (start < end) open.set(log, [log, start, end])
      unopened.delete(log)
      nextLog = log + 1
    }
    const due = readable()
    if (due.length === 0 && open.size > 0) throw new PlatformError(ERROR_CODES.notReady, 'a topic is changing its storage; try again')
    const readings: (readonly ExportedMessage[])[] = []
    let bytes = 0
    // The barriers are those before any read, so the logs of one page share no topic.
    for (const { one, limit } of due.map((one) => ({ one, limit: limitOf(one[0]) }))) {
      if (bytes > EXPORT_PAGE_BYTES) break
      const [log, , end] = one
      const reading = await this.#read(range, one, Math.min(limit, limitOf(log)), EXPORT_PAGE_BYTES / due.length)
      readings.push(reading.messages)
      bytes += reading.bytes
      if (reading.next < end) open.set(log, [log, reading.next, end])
      else open.delete(log)
    }
    return { messages: mergeByTime(readings), next: open.size + unopened.size === 0 ? undefined : { nextLog, open: [...open.values()] } }
  }

  async #read({ filter, fromMs, toMs }: ExportRange, [log, from, end]: OpenLog, limit: Position, bytesMax: number) {
    const page = await this.#store.read({
      log,
      from,
      filters: [filter],
      bytesMax: Math.ceil(bytesMax),
      recordsMax: RECORDS_PER_READ,
      withHistory: true,
    })
    const until = Math.max(from, Math.min(limit, end))
    const messages: ExportedMessage[] = []
    const cursor = new RecordCursor()
    let bytes = 0
    for (const batch of page.batches) {
      if (batch.appendTimeMs >= toMs) return { messages, bytes, next: end }
      bytes += batch.bytes.length
      for (cursor.reset(batch); batch.appendTimeMs >= fromMs && cursor.next(); await this.#share.enter())
        if (cursor.position >= from && cursor.position < until)
          messages.push(
            Object.assign(storedMessageOf({ id: log }, batch, cursor, decodeMessageProperties, Number.POSITIVE_INFINITY), {
              headers: batch.bytes.subarray(cursor.headersStart, cursor.headersEnd),
            }),
          )
    }
    return { messages, bytes, next: this.#store.describe(log) === undefined ? end : Math.min(page.next, until) }
  }
}

/** Keeps the order within each log, even if its clock went backwards. */
function mergeByTime(readings: readonly (readonly ExportedMessage[])[]): readonly ExportedMessage[] {
  const timed = readings.flatMap((messages) => {
    let timeMs = 0
    return messages.map((message) => {
      timeMs = Math.max(timeMs, message.storedMs)
      return { message, timeMs }
    })
  })
  return timed.sort((a, b) => a.timeMs - b.timeMs).map(({ message }) => message)
}
