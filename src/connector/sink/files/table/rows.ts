// SPDX-License-Identifier: Apache-2.0
// Turns records into the rows of a table. Every record becomes one, and no value is dropped or changed.
import { stringifyValue } from '#base/value/json'
import { isValueObject, type Value } from '#base/value/value'
import { isUnparsed } from '#contract/record/payload'
import { type Candidates, type CompiledSchema, decodePayload, type MemberType } from '#schema'
import { epochNanoseconds, expectedTime, plainMilliseconds, type TimeUnit } from '../../device-time.ts'
import { RecordError, requireJson } from '../../record-error.ts'
import type { SinkRecord } from '../../sink.ts'
import { fillTemplate, type Template, textOf, valueAt } from '../../template.ts'
import { excerptOf } from '../../web-sink.ts'
import { type Cell, cellOf } from './cell.ts'
import type { TableColumns } from './columns.ts'

export const DAY_MS = 86_400_000
/** The start of the year 2000. An earlier time comes from a clock that was never set. */
const EARLIEST_MS = 946_684_800_000

/** An array that grows is copied, and gets spare capacity. In a wide table, most rows have few of the columns. */
const PREALLOCATED_CELLS_MAX = 32

export interface TableSettings {
  readonly columns?: Readonly<Record<string, MemberType>> | undefined
  readonly time?: Template | undefined
  readonly time_unit?: TimeUnit | undefined
}

export interface Row {
  readonly record: SinkRecord
  /** In microseconds since 1970. */
  readonly eventTime: number
  /** By column index. Sparse. */
  readonly cells: readonly Cell[]
  /** JSON: what no column holds. */
  readonly rest: string | null
  /** Set if the payload has no value. */
  readonly payload: Buffer | null
  readonly error: string | null
}

/** Days since 1970, in UTC. */
export const dayOf = ({ eventTime }: Row): number => Math.floor(eventTime / 1000 / DAY_MS)

/** A column that a member may go into. One of an older schema version is added to the table by its first value. */
interface Slot {
  readonly type: MemberType
  index: number | undefined
}

/** The rows of the records that have the same schemas. */
export class RowBuilder {
  readonly #settings: TableSettings
  readonly #columns: TableColumns
  readonly #schemas: Candidates<CompiledSchema> | undefined
  /** By member, in the order in which they are tried. */
  readonly #slots = new Map<string, Slot[]>()

  constructor(settings: TableSettings, columns: TableColumns, schemas: Candidates<CompiledSchema> | undefined) {
    this.#settings = settings
    this.#columns = columns
    this.#schemas = schemas
    const declared = new Map(Object.entries(settings.columns ?? {}))
    const versions = [schemas?.framed, ...(schemas?.plain ?? [])].flatMap((schema) => schema?.members() ?? [])
    for (const [member, type] of new Map([...(versions[0] ?? []), ...declared]))
      this.#slots.set(member, [{ type, index: columns.indexOf(member, type) }])
    for (const [member, type] of versions.slice(1).flatMap((members) => [...members])) {
      const slots = this.#slots.get(member) ?? []
      if (!declared.has(member) && slots.every((slot) => slot.type !== type))
        this.#slots.set(member, [...slots, { type, index: undefined }])
    }
  }

  /** The columns that these rows may have values in. */
  get indexes(): readonly number[] {
    return [...this.#slots.values()].flatMap((slots) => slots.flatMap(({ index }) => index ?? []))
  }

  rowOf(stored: SinkRecord): Row {
    const errors = stored.failure === undefined ? [] : [stored.failure]
    const record = errors.length > 0 ? stored : this.#withValue(stored, errors)
    const json = stored.failure === undefined ? record.json : undefined
    const cells = new Array<Cell>(Math.min(this.#columns.all.length, PREALLOCATED_CELLS_MAX))
    const rest = this.#fill(cells, json, record.fields)
    // The device's time still applies if an expression has failed.
    const eventTime = this.#timeOf(record, errors)
    const error = errors.length === 0 ? null : [...new Set(errors)].join('; ')
    // The connector's buffer does not account for parsed payloads.
    stored.forgetJson?.()
    return { record: stored, eventTime, cells, rest, payload: json === undefined ? stored.payload : null, error }
  }

  /** Reads a payload that is not JSON with the schema of its topic. */
  #withValue(record: SinkRecord, errors: string[]): SinkRecord {
    const { json, payload, payloadType } = record
    if (isValueObject(json) || isUnparsed(payloadType)) return record
    const schemas = this.#schemas
    if (schemas === undefined || (schemas.framed ?? schemas.plain[0]) === undefined || record.original !== undefined) {
      attempt(() => requireJson(record), errors)
      return record
    }
    const decoded = decodePayload(payload, schemas)
    const { id, topic, properties, timeMs, qos, retain, author, fields } = record
    if ('value' in decoded) return { id, topic, properties, timeMs, qos, retain, author, fields, payload, json: decoded.value }
    if (json === undefined) errors.push(`decode: ${decoded.problem}`)
    return record
  }

  /** Returns what no column holds. A field takes the column of a member of the same name. */
  #fill(cells: Cell[], json: Value | undefined, fields: SinkRecord['fields']): string | null {
    let rest: Map<string, unknown> | undefined
    const fieldNames = Object.keys(fields)
    if (isValueObject(json)) {
      for (const name of Object.keys(json)) {
        const isShadowed = fieldNames.length > 0 && Object.hasOwn(fields, name) && fields[name] !== undefined
        if (isShadowed || !this.#place(cells, name, json[name])) rest = withMember(rest, name, json[name])
      }
    } else if (json !== undefined) rest = withMember(rest, 'payload', json)
    for (const name of fieldNames)
      if (fields[name] !== undefined && !this.#place(cells, name, fields[name])) rest = withMember(rest, name, fields[name])
    return rest === undefined ? null : stringifyValue(Object.fromEntries(rest))
  }

  #place(cells: Cell[], member: string, value: unknown): boolean {
    for (const slot of this.#slots.get(member) ?? []) {
      const cell = cellOf(value, slot.type)
      if (cell === undefined) continue
      slot.index ??= this.#columns.indexOf(member, slot.type)
      if (slot.index === undefined) continue
      cells[slot.index] = cell
      return true
    }
    return false
  }

  /** Depends only on the record, so that a repeated batch has the same partitions. */
  #timeOf(record: SinkRecord, errors: string[]): number {
    const { time, time_unit: unit } = this.#settings
    const arrival = Math.floor(record.timeMs) * 1000
    if (time === undefined) return arrival
    const before = errors.length
    const value = attempt(() => evaluate(time, record), errors)
    const ms = plainMilliseconds(value, unit)
    const microseconds = ms === undefined ? Number((epochNanoseconds(value, unit) ?? 0n) / 1000n) : ms * 1000
    if (microseconds >= EARLIEST_MS * 1000 && microseconds <= arrival + DAY_MS * 1000) return microseconds
    if (errors.length > before) return arrival
    const isTime = epochNanoseconds(value, unit) !== undefined
    errors.push(isTime ? `time is '${excerptOf(textOf(value))}': before 2000, or over a day ahead` : expectedTime(textOf(value), unit))
    return arrival
  }
}

/** A name that is taken gets underscores. */
function withMember(rest: Map<string, unknown> | undefined, name: string, value: unknown): Map<string, unknown> {
  return rest?.has(name) === true ? withMember(rest, `${name}_`, value) : (rest ?? new Map<string, unknown>()).set(name, value)
}

/** A lone placeholder keeps its type, which saves printing and parsing a number. */
function evaluate(template: Template, record: SinkRecord): unknown {
  const { places, texts } = template
  const place = places[0]
  const isAlone = place !== undefined && texts.length === 2 && texts[0] === '' && texts[1] === ''
  return isAlone ? valueAt(place, record) : fillTemplate(template, record, textOf)
}

/** Adds the message of a RecordError to `errors`. */
function attempt<T>(work: () => T, errors: string[]): T | undefined {
  try {
    return work()
  } catch (error) {
    if (!(error instanceof RecordError)) throw error
    errors.push(error.message)
    return undefined
  }
}
