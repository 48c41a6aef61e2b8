// SPDX-License-Identifier: Apache-2.0
// Runs in the search worker: parses payloads, evaluates expressions and aggregates values.

import { BoundedMap } from '#base/collection/bounded-map'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { valueOrUndefined } from '#base/value/json'
import { maxOf, minOf, type Operand, operandOf, sumOf } from '#base/value/operand'
import { isExactNumber } from '#base/value/value'
import type { MessageProperties } from '#contract/client/message-client'
import type { InvalidQuery } from '#contract/client/search-client'
import { batchLengthOf, RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { compileExpression, type Expression, type ExpressionInput } from './expression.ts'
import type { Cell, Criteria, Grouping, JobRecords, Matches, SearchJob, Sums, Tally } from './search-job.ts'

type DecodeProperties = (headers: Buffer) => MessageProperties

/** Expressions that read the payload skip larger messages. Together with `isMemoryBounded`, this limits their memory. */
export const PAYLOAD_BYTES_MAX = 1024 * 1024
const EXPRESSIONS_KEPT_MAX = 256
const UNPARSED = Symbol('unparsed')

export class SearchEvaluator {
  readonly #loadDecoder: () => Promise<DecodeProperties>
  #decode: DecodeProperties = () => ({})
  readonly #expressions = new BoundedMap<string, Expression>(EXPRESSIONS_KEPT_MAX)

  /** `loadDecoder` is called only for expressions that ask for properties: loading it takes longer than most searches. */
  constructor(loadDecoder: () => Promise<DecodeProperties>) {
    this.#loadDecoder = loadDecoder
  }

  async run(job: SearchJob): Promise<InvalidQuery | undefined | Matches | Sums> {
    switch (job.kind) {
      case 'check':
        return (await this.#errorIn('where', job.criteria)) ?? (await this.#errorIn('value', job.criteria))
      case 'match':
        return await this.#match(job.criteria, job.records)
      case 'sum':
        return await this.#sum(job.criteria, job.records, job.grouping)
    }
  }

  async #errorIn(part: 'where' | 'value', criteria: Criteria): Promise<InvalidQuery | undefined> {
    try {
      const message = (await this.#compile(criteria[part]))?.defects[0]
      return message === undefined ? undefined : { mistakeIn: part, message }
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.configInvalid)) throw error
      return { mistakeIn: part, message: error.message }
    }
  }

  async #match(criteria: Criteria, records: JobRecords): Promise<Matches> {
    const matches: Matches = { scanned: 0, skipped: 0, positions: [], scannedBefore: [], skippedBefore: [] }
    await this.#forEachMatch(criteria, records, matches, (message) => {
      matches.positions.push(message.record.position)
      matches.scannedBefore.push(matches.scanned - 1)
      matches.skippedBefore.push(matches.skipped)
    })
    return matches
  }

  async #sum(criteria: Criteria, records: JobRecords, { everyMs, isByTopic }: Grouping): Promise<Sums> {
    const sums: Sums = { scanned: 0, skipped: 0, cells: [] }
    /** The newest cell of each topic: times do not fall within a log. */
    const open = new Map<string, Cell>()
    await this.#forEachMatch(criteria, records, sums, (message, value) => {
      const timeMs = message.timeMs - (message.timeMs % everyMs)
      const topic = isByTopic ? message.topic : ''
      let cell = open.get(topic)
      if (cell?.timeMs !== timeMs) {
        cell = { timeMs, topic, count: 0, sum: 0, min: value, max: value }
        open.set(topic, cell)
        sums.cells.push(cell)
      }
      cell.count++
      cell.sum = sumOf(cell.sum, value)
      cell.min = minOf(cell.min, value)
      cell.max = maxOf(cell.max, value)
    })
    return sums
  }

  /** Calls `take` for each message in the range that meets the condition and has a value; 0 where none is asked for. */
  async #forEachMatch(
    criteria: Criteria,
    records: JobRecords,
    tally: Tally,
    take: (message: CurrentMessage, value: Operand) => void,
  ): Promise<void> {
    const where = await this.#compile(criteria.where)
    const measure = await this.#compile(criteria.value)
    const readsPayload = [where, measure].some((expression) => expression?.variables.has('payload'))
    for (const batch of batchesIn(records.batches)) {
      if (batch.appendTimeMs < criteria.fromMs || batch.appendTimeMs >= criteria.toMs) continue
      const message = new CurrentMessage(records.log, batch, this.#decode)
      while (message.next() && message.record.position < records.end) {
        tally.scanned++
        const isReadable = !readsPayload || message.record.end - message.record.payloadStart <= PAYLOAD_BYTES_MAX
        const verdict = isReadable ? where === undefined || where(message) : undefined
        if (verdict === false) continue
        const value = verdict !== true ? undefined : measure === undefined ? 0 : measured(measure(message))
        if (typeof value === 'bigint' || (typeof value === 'number' && Number.isFinite(value))) take(message, value)
        else tally.skipped++
      }
    }
  }

  async #compile(text: string | undefined): Promise<Expression | undefined> {
    if (text === undefined) return undefined
    let expression = this.#expressions.get(text)
    if (expression === undefined) {
      expression = await compileExpression(text, { isMemoryBounded: true })
      if (expression.variables.has('properties')) this.#decode = await this.#loadDecoder()
      this.#expressions.set(text, expression)
    }
    return expression
  }
}

const measured = (value: unknown): unknown => (isExactNumber(value) ? operandOf(value) : value)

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
  #json: unknown = UNPARSED

  constructor(log: number, batch: RecordBatch, decode: DecodeProperties) {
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

  get json(): unknown {
    if (this.#json === UNPARSED) this.#json = valueOrUndefined(this.payload)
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
