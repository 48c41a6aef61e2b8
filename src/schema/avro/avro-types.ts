// SPDX-License-Identifier: Apache-2.0
// Parses Avro schemas into a graph of types, and validates names, unions and defaults.
import { stringifyValue } from '#base/value/json'
import { toBigInt } from '#base/value/number'
import { isValueObject, type Value, type ValueObject } from '#base/value/value'
import { approximate, costOf, isJsonNumber } from '../decimal.ts'
import { LimitExceeded, WorkBudget } from '../work-budget.ts'

const PRIMITIVE_NAMES = ['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string'] as const

interface Named {
  readonly unqualifiedName: string | undefined
  /** The full name. Some JavaScript clients write anonymous types. */
  readonly name: string | undefined
  readonly aliases: ReadonlySet<string>
}

interface Symbols {
  readonly names: readonly Value[]
  readonly symbols: ReadonlySet<Value>
  readonly hasDefault: boolean
}

export interface AvroField {
  readonly name: string
  readonly aliases: readonly string[]
  readonly type: AvroType
  readonly hasDefault: boolean
}

export interface AvroRecord extends Named {
  readonly kind: 'record'
  /** In the order of the encoding. */
  readonly fields: Map<string, AvroField>
  fieldsWithoutDefault: number
}

/** An annotation that changes how a value is decoded. `scale` is the number of decimals. */
export interface LogicalType {
  readonly kind: 'decimal' | 'date' | 'timestamp' | 'local-timestamp'
  readonly scale: number
}

export type AvroType =
  | { readonly kind: (typeof PRIMITIVE_NAMES)[number]; readonly logical?: LogicalType | undefined }
  | { readonly kind: 'array' | 'map'; readonly items: AvroType }
  | { readonly kind: 'union'; readonly branches: readonly AvroType[] }
  | (Named & { readonly kind: 'fixed'; readonly size: number; readonly logical: LogicalType | undefined })
  | (Named & Symbols & { readonly kind: 'enum' })
  | AvroRecord

const PRIMITIVES: ReadonlyMap<string, AvroType> = new Map(PRIMITIVE_NAMES.map((kind) => [kind, { kind }]))
const NAME = /^[A-Za-z_]\w*$/
const FULL_NAME = /^[A-Za-z_]\w*(\.[A-Za-z_]\w*)*$/
/** A namespace is repeated in every name within it. */
const FULL_NAME_LENGTH_MAX = 512

export const nameOf = (type: AvroType): string => ('name' in type ? type.name : undefined) ?? type.kind

/** Remembers named types, so that a schema can use those of the schemas parsed before it. */
export class AvroParser {
  readonly #named = new Map<string, AvroType>()
  /** Checked at the end, when recursive records are complete. */
  readonly #defaults: { readonly field: AvroField; readonly value: Value }[] = []
  #elements = 0
  #defect: string | undefined

  /** Throws if the schema is invalid. `elements` counts its types and names. */
  parse(schema: Value): { readonly type: AvroType; readonly elements: number } {
    this.#elements = 0
    this.#defect = undefined
    this.#defaults.length = 0
    const type = this.#type(schema, '')
    return { type, elements: this.#elements }
  }

  /** A mistake in the schema parsed last that does not affect the encoding. */
  findDefect(): string | undefined {
    return this.#defect ?? this.#findInvalidDefault()
  }

  #findInvalidDefault(): string | undefined {
    const budget = new WorkBudget()
    try {
      const wrong = this.#defaults.find(({ field, value }) => !isValueOf(field.type, value, budget))
      return wrong && invalid(`default of field ${wrong.field.name}`, wrong.value).message
    } catch (error) {
      if (error instanceof LimitExceeded) return `a default: ${error.message}`
      throw error
    }
  }

  #type(schema: Value | undefined, namespace: string): AvroType {
    this.#elements++
    if (Array.isArray(schema)) return this.#union(schema, namespace)
    if (typeof schema === 'string') {
      const known = primitiveOf(schema) ?? this.#named.get(this.#fullName(schema, namespace))
      if (known === undefined) throw new Error(`undefined type name: ${schema}`)
      return known
    }
    if (!isValueObject(schema)) throw invalid('type', schema)
    // avsc, and so its users' schemas, takes {"type": ["int"]} for {"type": "int"}.
    const kind = Array.isArray(schema['type']) && schema['type'].length === 1 ? schema['type'][0] : schema['type']
    if (kind === 'array' || kind === 'map') return { kind, items: this.#type(schema[kind === 'map' ? 'values' : 'items'], namespace) }
    if (kind === 'record' || kind === 'error') return this.#record(schema, namespace)
    if (kind === 'enum') return this.#define({ kind, ...this.#names(schema, namespace), ...symbolsOf(schema) })
    if (kind === 'fixed')
      return this.#define({ kind, ...this.#names(schema, namespace), size: sizeOf(schema), logical: logicalOf(kind, schema) })
    if (typeof kind !== 'string') throw invalid('type', kind)
    const logical = logicalOf(kind, schema)
    return logical === undefined ? this.#type(kind, namespace) : { kind: kind as 'int' | 'long' | 'bytes', logical }
  }

  #union(schemas: readonly Value[], namespace: string): AvroType {
    if (schemas.length === 0) this.#defect ??= 'empty union'
    const branches = schemas.map((branch) => this.#type(branch, namespace))
    const names = new Set<string>()
    for (const branch of branches) {
      if (branch.kind === 'union') throw new Error('unions cannot be directly nested')
      if (names.has(nameOf(branch))) throw new Error(`duplicate union branch: ${nameOf(branch)}`)
      names.add(nameOf(branch))
    }
    return { kind: 'union', branches }
  }

  #record(schema: ValueObject, outer: string): AvroType {
    const record: AvroRecord = { kind: 'record', ...this.#names(schema, outer), fields: new Map(), fieldsWithoutDefault: 0 }
    this.#define(record)
    const namespace = namespaceOf(schema, record.name?.includes('.') ? record.name.slice(0, record.name.lastIndexOf('.')) : outer)
    const { fields } = schema
    if (!Array.isArray(fields) || !fields.every(isValueObject)) throw invalid(`fields of ${nameOf(record)}`, fields)
    for (const { name, aliases, type, order = 'ascending', default: value } of fields) {
      if (typeof name !== 'string') throw invalid('field name', name)
      if (!NAME.test(name)) this.#defect ??= invalid('field name', name).message
      if (record.fields.has(name)) throw new Error(`duplicate field name: ${name}`)
      if (order !== 'ascending' && order !== 'descending' && order !== 'ignore') throw invalid('order', order)
      const field = { name, aliases: stringsIn(aliases), type: this.#type(type, namespace), hasDefault: value !== undefined }
      record.fields.set(name, field)
      if (value === undefined) record.fieldsWithoutDefault++
      else this.#defaults.push({ field, value })
    }
    return record
  }

  #names(schema: ValueObject, outer: string): Named {
    const { name, aliases } = schema
    const namespace = namespaceOf(schema, outer)
    if (name !== undefined && (typeof name !== 'string' || primitiveOf(name) !== undefined)) throw invalid('name', name)
    return {
      unqualifiedName: name?.slice(name.lastIndexOf('.') + 1),
      name: name === undefined ? undefined : this.#fullName(name, namespace),
      aliases: new Set(stringsIn(aliases).map((alias) => this.#fullName(alias, namespace))),
    }
  }

  #fullName(name: string, namespace: string): string {
    this.#elements += 2
    const full = name.includes('.') || namespace === '' ? name.replace(/^\./, '') : `${namespace}.${name}`
    if (full.length > FULL_NAME_LENGTH_MAX) throw new Error(`a name with its namespace has at most ${FULL_NAME_LENGTH_MAX} characters`)
    if (!FULL_NAME.test(full)) this.#defect ??= invalid('name', full).message
    return full
  }

  #define(type: AvroType & Named): AvroType {
    if (type.name === undefined) return type
    if (this.#named.has(type.name)) throw new Error(`duplicate type name: ${type.name}`)
    this.#named.set(type.name, type)
    return type
  }
}

const invalid = (what: string, value: Value | undefined): Error =>
  new Error(value === undefined ? `missing ${what}` : `invalid ${what}: ${stringifyValue(value).slice(0, 200)}`)
export const primitiveOf = (name: string): AvroType | undefined => PRIMITIVES.get(name.slice(name.lastIndexOf('.') + 1))
const stringsIn = (list: Value | undefined): readonly string[] =>
  Array.isArray(list) ? list.filter((item) => typeof item === 'string') : []

function namespaceOf({ namespace }: ValueObject, outer: string): string {
  if (namespace === undefined) return outer
  if (namespace !== null && typeof namespace !== 'string') throw invalid('namespace', namespace)
  return namespace ?? ''
}

function symbolsOf({ symbols: list, default: fallback }: ValueObject): Symbols {
  const symbols = new Set<Value>(stringsIn(list).filter((symbol) => NAME.test(symbol)))
  if (!Array.isArray(list) || list.length === 0 || symbols.size < list.length) throw invalid('or duplicate enum symbols', list)
  if (fallback !== undefined && !symbols.has(fallback)) throw invalid('enum default', fallback)
  return { names: list, symbols, hasDefault: fallback !== undefined }
}

/** An annotation that is unknown, or does not fit the type, is ignored, as the specification requires. */
function logicalOf(kind: string, { logicalType, scale = 0 }: ValueObject): LogicalType | undefined {
  if (logicalType === 'date') return kind === 'int' ? { kind: 'date', scale: 0 } : undefined
  const isDecimal = logicalType === 'decimal' && (kind === 'bytes' || kind === 'fixed')
  if (isDecimal) return Number.isInteger(scale) && (scale as number) >= 0 ? { kind: 'decimal', scale: scale as number } : undefined
  const [, local, unit = ''] = /^(local-)?timestamp-(\w+)$/.exec(kind === 'long' ? String(logicalType) : '') ?? []
  const decimals = 3 * (1 + ['millis', 'micros', 'nanos'].indexOf(unit))
  return decimals === 0 ? undefined : { kind: local === undefined ? 'timestamp' : 'local-timestamp', scale: decimals }
}

function sizeOf({ size }: ValueObject): number {
  if (!isJsonNumber(size) || !fitsBits(size, 32) || approximate(size) < 0) throw invalid('fixed size', size)
  return approximate(size)
}

function fitsBits(value: Value, bits: number): boolean {
  const integer = isJsonNumber(value) ? toBigInt(value) : undefined
  return integer !== undefined && BigInt.asIntN(bits, integer) === integer
}

/** The defaults of omitted fields are not expanded, which would take exponential time. */
function isValueOf(type: AvroType, value: Value, budget: WorkBudget): boolean {
  budget.spend(5 + (isJsonNumber(value) ? costOf(value) : isValueObject(value) ? 10 * Object.keys(value).length : 0))
  switch (type.kind) {
    case 'null':
      return value === null
    case 'boolean':
      return typeof value === 'boolean'
    case 'int':
    case 'long':
      return fitsBits(value, type.kind === 'int' ? 32 : 64)
    case 'float':
    case 'double':
      return isJsonNumber(value) || value === 'NaN' || value === 'Infinity' || value === '-Infinity'
    case 'bytes':
    case 'string':
      return typeof value === 'string'
    case 'fixed':
      return typeof value === 'string' && value.length === type.size
    case 'enum':
      return type.symbols.has(value)
    case 'array':
      return Array.isArray(value) && value.every((item) => isValueOf(type.items, item, budget))
    case 'map':
      return isValueObject(value) && Object.values(value).every((item) => isValueOf(type.items, item, budget))
    case 'union':
      return type.branches.some((branch) => isValueOf(branch, value, budget))
    case 'record': {
      let missing = type.fieldsWithoutDefault
      for (const [name, member] of isValueObject(value) ? Object.entries(value) : []) {
        const field = type.fields.get(name)
        if (field !== undefined && !isValueOf(field.type, member, budget)) return false
        if (field?.hasDefault === false) missing--
      }
      return missing === 0 && (value !== null || type.fields.size === 0)
    }
  }
}
