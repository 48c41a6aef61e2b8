// SPDX-License-Identifier: Apache-2.0
// Runs in the search worker: parses payloads, evaluates expressions and aggregates values.

import { BoundedMap } from '#base/collection/bounded-map'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { stringifyValue } from '#base/value/json'
import { maxOf, minOf, type Operand, operandOf, sumOf } from '#base/value/operand'
import { isExactNumber, type Value } from '#base/value/value'
import type { MessageProperties } from '#contract/client/message-client'
import type { InvalidQuery } from '#contract/client/search-client'
import { jsonOf, type PayloadType } from '#contract/record/payload'
import { batchLengthOf, RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { canonicalJson } from '#schema'
import { compileExpression, type Expression, ExpressionFailure, type ExpressionInput } from './expression.ts'
import { type DecodeMessage, JobDecoder } from './job-decoder.ts'
import type { Cell, Criteria, Grouping, JobRecords, Matches, SearchJob, Shown, Sums, Tally } from './search-job.ts'

type DecodeProperties = (headers: Buffer) => MessageProperties

/** Expressions that read the payload skip larger messages. Together with `isMemoryBounded`, this limits their memory. */
export const PAYLOAD_BYTES_MAX = 1024 * 1024
const EXPRESSIONS_KEPT_MAX = 256
const UNPARSED = Symbol('unparsed')

export class SearchEvaluator {
  readonly #loadDecoder: () => Promise<DecodeProperties>
  #decode: DecodeProperties = () => ({})
  readonly #decoder = new JobDecoder()
  readonly #expressions = new BoundedMap<string, Expression>(EXPRESSIONS_KEPT_MAX)

  /** `loadDecoder` is called only for expressions that ask for properties: loading it takes longer than most searches. */
  constructor(loadDecoder: () => Promise<DecodeProperties>) {
    this.#loadDecoder = loadDecoder
  }

  async run(job: SearchJob): Promise<InvalidQuery | undefined | Matches | Sums> {
    switch (job.kind) {
      case 'check':
        return await this.#check(job.criteria)
      case 'match':
        return await this.#match(job.criteria, job.records, job.shown)
      case 'sum':
        return await this.#sum(job.criteria, job.records, job.grouping)
    }
  }

  async #check(criteria: Criteria): Promise<InvalidQuery | undefined> {
    const { where, value, by } = criteria
    for (const [part, text] of [['where', where] as const, ['value', value] as const, ...by.map((one) => ['by', one] as const)]) {
      try {
        const message = (await this.#compile(text, criteria))?.defects[0]
        if (message !== undefined) return { mistakeIn: part, message }
      } catch (error) {
        if (!isPlatformError(error, ERROR_CODES.configInvalid)) throw error
        return { mistakeIn: part, message: error.message }
      }
    }
    return undefined
  }

  async #match(criteria: Criteria, records: JobRecords, { count, isFromEnd, payloadBytesMax }: Shown): Promise<Matches> {
    const matches: Matches = { scanned: 0, skipped: 0, positions: [], scannedBefore: [], skippedBefore: [], decoded: new Map() }
    const candidates: { readonly position: number; readonly topic: string; readonly payload: Buffer }[] = []
    const decode = await this.#forEachMatch(criteria, records, matches, ({ record: { position }, topic, payload }) => {
      matches.positions.push(position)
      matches.scannedBefore.push(matches.scanned - 1)
      matches.skippedBefore.push(matches.skipped)
      if (records.decoding !== undefined) candidates.push({ position, topic, payload })
      return true
    })
    for (const { position, topic, payload } of isFromEnd ? candidates.slice(-count) : candidates.slice(0, count)) {
      const value = decode?.(topic, payload, position)
      const json = value === undefined ? undefined : Buffer.from(stringifyValue(value))
      // A copy, because a view would take its whole buffer to the other thread.
      if (json !== undefined) matches.decoded.set(position, { json: new Uint8Array(json.subarray(0, payloadBytesMax)), bytes: json.length })
    }
    return matches
  }

  async #sum(criteria: Criteria, records: JobRecords, { everyMs, isByTopic }: Grouping): Promise<Sums> {
    const sums: Sums = { scanned: 0, skipped: 0, cells: [] }
    const by = await this.#compileGroups(criteria)
    /** The newest cell of each group: times do not fall within a log. */
    const open = new Map<string, Cell>()
    await this.#forEachMatch(criteria, records, sums, (message, value) => {
      const values = by.length === 0 ? undefined : groupOf(by, message)
      if (by.length > 0 && values === undefined) return false
      const timeMs = everyMs === undefined ? criteria.fromMs : message.timeMs - (message.timeMs % everyMs)
      const key = values === undefined ? (isByTopic ? message.topic : '') : canonicalJson(values)
      let cell = open.get(key)
      if (cell?.timeMs !== timeMs) {
        cell = { timeMs, key, group: values && stringifyValue(values), count: 0, sum: 0, min: value, max: value }
        open.set(key, cell)
        sums.cells.push(cell)
      }
      cell.count++
      cell.sum = sumOf(cell.sum, value)
      cell.min = minOf(cell.min, value)
      cell.max = maxOf(cell.max, value)
      return true
    })
    return sums
  }

  /**
   * Calls `take` for each message in the range that meets the condition and has a value; 0 where none is asked for. A message that `take`
   * declines counts as skipped. Resolves with the job's decoder.
   */
  async #forEachMatch(
    criteria: Criteria,
    records: JobRecords,
    tally: Tally,
    take: (message: CurrentMessage, value: Operand) => boolean,
  ): Promise<DecodeMessage | undefined> {
    const where = await this.#compile(criteria.where, criteria)
    const measure = await this.#compile(criteria.value, criteria)
    const decode = records.decoding && (await this.#decoder.prepare(records.decoding))
    const readsPayload = [where, measure, ...(await this.#compileGroups(criteria))].some((one) => one?.variables.has('payload'))
    for (const batch of batchesIn(records.batches)) {
      if (batch.appendTimeMs < criteria.fromMs || batch.appendTimeMs >= criteria.toMs) continue
      const message = new CurrentMessage(records.log, batch, this.#decode, decode, criteria.payloadType)
      while (message.next() && message.record.position < records.end) {
        tally.scanned++
        const verdict = !readsPayload || message.isReadable ? where === undefined || where(message) : undefined
        if (verdict === false) continue
        const value = verdict !== true ? undefined : measure === undefined ? 0 : measured(measure(message))
        const isNumber = typeof value === 'bigint' || (typeof value === 'number' && Number.isFinite(value))
        if (!isNumber || !take(message, value)) tally.skipped++
      }
    }
    return decode
  }

  async #compileGroups(criteria: Criteria): Promise<readonly Expression[]> {
    return (await Promise.all(criteria.by.map((text) => this.#compile(text, criteria)))) as readonly Expression[]
  }

  async #compile(text: string | undefined, { payloadType }: Criteria): Promise<Expression | undefined> {
    if (text === undefined) return undefined
    const key = `${payloadType} ${text}`
    let expression = this.#expressions.get(key)
    if (expression === undefined) {
      expression = await compileExpression(text, { isMemoryBounded: true, payloadType })
      if (expression.variables.has('properties')) this.#decode = await this.#loadDecoder()
      this.#expressions.set(key, expression)
    }
    return expression
  }
}

const measured = (value: unknown): unknown => (isExactNumber(value) ? operandOf(value) : value)

/** A missing value is null. Undefined if an expression fails. */
function groupOf(by: readonly Expression[], message: ExpressionInput): readonly Value[] | undefined {
  const values = by.map((expression) => expression(message) ?? null)
  if (values.some((value) => value instanceof ExpressionFailure)) return undefined
  return values.map((value) => (Buffer.isBuffer(value) ? value.toString('base64') : value)) as readonly Value[]
}

function* batchesIn({ buffer, byteOffset, length }: Uint8Array): Generator<RecordBatch, void> {
  for (let rest = Buffer.from(buffer, byteOffset, length); rest.length > 0; ) {
    const batch = RecordBatch.parseVerified(rest.subarray(0, batchLengthOf(rest)))
    rest = rest.subarray(batch.bytes.length)
    yield batch
  }
}

/** Steps over the messages of a batch. Only what an expression asks for is decoded. */
class CurrentMessage implements ExpressionInput {
  readonly record = new RecordCursor()
  readonly timeMs: number
  readonly #log: number
  readonly #batch: RecordBatch
  readonly #decode: DecodeProperties
  readonly #decodePayload: DecodeMessage | undefined
  readonly #payloadType: PayloadType | undefined
  #json: unknown = UNPARSED

  constructor(
    log: number,
    batch: RecordBatch,
    decode: DecodeProperties,
    decodePayload: DecodeMessage | undefined,
    payloadType: PayloadType | undefined,
  ) {
    this.#payloadType = payloadType
    this.#decodePayload = decodePayload
    this.#log = log
    this.#batch = batch
    this.#decode = decode
    this.timeMs = batch.appendTimeMs
    this.record.reset(batch)
  }

  next(): boolean {
    this.#json = UNPARSED
    return this.record.next()
  }

  get id(): string {
    return `${this.#log}-${this.record.position}`
  }

  get topic(): string {
    return this.#batch.topics[this.record.topic] as string
  }

  get payload(): Buffer {
    return this.#batch.bytes.subarray(this.record.payloadStart, this.record.end)
  }

  /** Whether expressions may read the payload. */
  get isReadable(): boolean {
    return this.record.end - this.record.payloadStart <= PAYLOAD_BYTES_MAX && (this.#decodePayload === undefined || this.json !== undefined)
  }

  get json(): unknown {
    if (this.#json === UNPARSED)
      this.#json =
        this.#decodePayload === undefined
          ? jsonOf({ payload: this.payload, payloadType: this.#payloadType })
          : this.#decodePayload(this.topic, this.payload, this.record.position)
    return this.#json
  }

  get properties(): MessageProperties {
    return this.#decode(this.#batch.bytes.subarray(this.record.headersStart, this.record.headersEnd))
  }

  get qos(): number {
    return this.record.qos
  }

  get retain(): boolean {
    return this.record.retain
  }
}
