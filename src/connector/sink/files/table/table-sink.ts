// SPDX-License-Identifier: Apache-2.0
// Writes each batch as one Parquet file per day. The journal records the batch first, so a retry or a new owner writes the same files (D-4700).
//
//   name := 'event_date=' day '/' name of the batch '.parquet'
import { LoopShare } from '#base/async/loop-share'
import { Semaphore } from '#base/async/semaphore'
import { isPlatformError, messageOf } from '#base/error'
import type { Clock } from '#base/port/clock'
import { formatRfc3339 } from '#base/text/rfc3339'
import { type Candidates, type CompiledSchema, frameIdOf } from '#schema'
import type { Sink, SinkRecord, TableServices, WriteOutcome } from '../../sink.ts'
import type { FileStore } from '../file-store.ts'
import { TableColumns } from './columns.ts'
import { DAY_MS, dayOf, type Row, RowBuilder, type TableSettings } from './rows.ts'
import { type FileColumn, fileColumns, tableFile } from './table-file.ts'

const UPLOADS_MAX = 4
/** The rows that are built between two checks of the event loop's budget. */
const STEP_ROWS = 256

/** A batch that the journal has recorded. */
interface Upload {
  readonly records: readonly SinkRecord[]
  readonly name: string
  readonly columns: readonly FileColumn[]
  /** By day, the rows that are not stored yet. */
  readonly remaining: Map<number, readonly Row[]>
  readonly keepsExisting: boolean
}

const folderOf = (day: number): string => `event_date=${formatRfc3339(day * DAY_MS).slice(0, 10)}`

export class TableSink implements Sink {
  readonly #store: FileStore
  readonly #settings: TableSettings
  readonly #services: TableServices
  readonly #share: LoopShare
  /** Kept for the retry after a failure. */
  #upload: Upload | undefined
  #isClosed = false

  constructor(store: FileStore, settings: TableSettings, clock: Clock, services: TableServices) {
    this.#store = store
    this.#settings = settings
    this.#services = services
    this.#share = new LoopShare(clock)
  }

  async write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    try {
      return await this.#write(records)
    } catch (error) {
      if (isPlatformError(error)) throw error
      // The runtime would bisect the batch after an encoder's error, and the second half would repeat rows of files that are stored.
      return { kind: 'retry', reason: messageOf(error) }
    }
  }

  close(): Promise<void> {
    this.#isClosed = true
    return this.#store.close()
  }

  async #write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    const upload = this.#upload?.records === records ? this.#upload : await this.#begin(records)
    if (typeof upload === 'string') return { kind: 'retry', reason: upload }
    this.#upload = upload
    const outcome = await this.#put(upload)
    if (outcome.kind === 'done') this.#upload = undefined
    return outcome
  }

  /** A string says why the batch has to wait. */
  async #begin(records: readonly SinkRecord[]): Promise<Upload | string> {
    const { journal } = this.#services
    const earlier = journal.batch
    const columns = new TableColumns(journal.columns)
    // A day that an earlier attempt had gets a file even without rows: a schema that has changed since may put them in another day.
    const days = new Map<number, Row[]>(earlier?.days.map((day) => [day, []]))
    const indexes = await this.#buildRows(records, columns, days)
    if (typeof indexes === 'string') return indexes
    const rows = Math.max(records.length, earlier?.rows ?? 0)
    const name = await journal.save(columns.all, { days: [...days.keys()], rows }, (records[0] as SinkRecord).id)
    if (name === undefined) return 'another node has taken over the connector'
    // With fewer rows than before, some of the inputs are gone from the log, and only the earlier files have them.
    return { records, name, columns: fileColumns(columns.all, indexes), remaining: days, keepsExisting: records.length < rows }
  }

  /** Adds the rows to `days`, and resolves with the columns that they use, or with why a schema is unavailable. */
  async #buildRows(records: readonly SinkRecord[], columns: TableColumns, days: Map<number, Row[]>): Promise<ReadonlySet<number> | string> {
    const byTopic = new Map<string, RowBuilder>()
    const bySchemas = new Map<string, RowBuilder>()
    let count = 0
    for (const record of records) {
      if (count++ % STEP_ROWS === 0) await this.#share.enter()
      const frameId = frameIdOf((record.original ?? record).payload)
      const key = frameId === undefined ? record.topic : `${frameId}\0${record.topic}`
      let builder = byTopic.get(key)
      if (builder === undefined) {
        const found = await this.#services.schemasOf(record)
        if (typeof found === 'string') return found
        builder = bySchemas.get(found.key) ?? new RowBuilder(this.#settings, columns, found.schemas)
        bySchemas.set(found.key, builder)
        byTopic.set(key, builder)
      }
      const row = builder.rowOf(record)
      const day = dayOf(row)
      if (days.get(day)?.push(row) === undefined) days.set(day, [row])
    }
    return new Set([...bySchemas.values()].flatMap(({ indexes }) => indexes))
  }

  /** Starts no upload after a failure or `close`, and waits for those in flight. */
  async #put({ name, columns, remaining, keepsExisting }: Upload): Promise<WriteOutcome> {
    const slots = new Semaphore(UPLOADS_MAX)
    let outcome: WriteOutcome = { kind: 'done' }
    const errors: unknown[] = []
    const put = async (day: number, rows: readonly Row[]): Promise<void> => {
      if (outcome.kind !== 'done' || errors.length > 0) return
      const content = await tableFile(columns, rows, this.#share)
      const file = { name: `${folderOf(day)}/${name}.parquet`, content, keepsExisting }
      const stored: WriteOutcome = this.#isClosed ? { kind: 'stopped' } : await this.#store.put(file)
      if (stored.kind === 'done') remaining.delete(day)
      else outcome = stored
    }
    await Promise.all(Array.from(remaining, ([day, rows]) => slots.run(() => put(day, rows).catch((error) => errors.push(error)))))
    if (errors.length > 0) throw errors[0]
    return outcome
  }
}

/** Columns are named as in a new table. */
export function previewRow(settings: TableSettings, record: SinkRecord, schemas: Candidates<CompiledSchema> | undefined): unknown {
  const columns = new TableColumns([])
  const builder = new RowBuilder(settings, columns, schemas)
  const row = builder.rowOf(record)
  const cells = fileColumns(columns.all, new Set(builder.indexes)).map(({ name, type, read }) => [name, shown(read(row), type)])
  return { folder: folderOf(dayOf(row)), row: Object.fromEntries(cells) }
}

function shown(cell: unknown, type: FileColumn['type']): unknown {
  if (Buffer.isBuffer(cell)) return cell.toString(type === 'bytes' ? 'base64' : 'utf8')
  return type === 'timestamp' && cell !== null ? formatRfc3339(Number(BigInt(cell as bigint | number) / 1000n)) : cell
}
