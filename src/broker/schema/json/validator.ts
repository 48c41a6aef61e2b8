// SPDX-License-Identifier: Apache-2.0
// Compiles a JSON Schema with ajv, so that no payload can keep the check busy: expressions are linear, and whatever else may take more than linear time is counted.
import type { Ajv, Options, ValidateFunction } from 'ajv'
import { parseIpAddress } from '#base/ip-network'
import { LinearRegex } from '#base/text/linear-regex'
import { parseRfc3339 } from '#base/text/rfc3339'
import { inNameOrder } from '../member-order.ts'
import type { Effort } from './effort.ts'

/** Stands beside each `$ref`: whoever follows one pays for it. Without references a schema has an end. */
const FOLLOWED = 'robustmq:followed'
/** With what is noted of a part that does not fit. */
const REFERENCE_STEPS = 50
/** For each character and each part of the expression. */
const EXPRESSION_STEPS = 4
const REFERENCES: readonly string[] = ['$ref', '$dynamicRef', '$recursiveRef']
/** Keywords whose members have names of their own, and are schemas. */
const MAPS: readonly string[] = ['properties', 'patternProperties', '$defs', 'definitions', 'dependentSchemas', 'dependencies']
/** Keywords that hold values. */
const VALUES: readonly string[] = ['const', 'enum', 'default', 'examples']

/** Others say something to people only. */
const FORMATS: Options['formats'] = Object.freeze({
  'date-time': (text) => parseRfc3339(text) !== undefined,
  date: (text) => parseRfc3339(`${text}T00:00:00Z`) !== undefined,
  time: (text) => parseRfc3339(`2000-01-01T${text}`) !== undefined,
  uuid: (text) => /^[\da-f]{8}-[\da-f]{4}-[\da-f]{4}-[\da-f]{4}-[\da-f]{12}$/i.test(text),
  ipv4: (text) => !text.includes(':') && parseIpAddress(text) !== undefined,
  ipv6: (text) => text.includes(':') && parseIpAddress(text) !== undefined,
  email: (text) => /^[^\s@]+@[^\s@]+$/.test(text),
  uri: (text) => /^[a-z][a-z\d+.-]*:\S*$/i.test(text),
})

/** Of one version of JSON Schema. */
export class Dialect {
  readonly #Engine: typeof Ajv
  /** Knows what a schema is. It is slow to make. */
  #grammar: Ajv | undefined

  constructor(Engine: typeof Ajv) {
    this.#Engine = Engine
  }

  /** Throws an Error when it is no schema. `used`: other schemas, by the address that a `$ref` has for them. */
  compile(schema: object, used: ReadonlyMap<string, object>, effort: Effort): ValidateFunction {
    const options = { strict: false, logger: false, formats: FORMATS, code: { regExp: linearExpressions(effort) } } as const
    this.#grammar ??= new this.#Engine(options)
    if (this.#grammar.validateSchema(schema, true) !== true) throw new Error('it is no schema')
    return compileWith(new this.#Engine({ ...options, meta: false, validateSchema: false }), schema, used, effort)
  }
}

function compileWith(ajv: Ajv, schema: object, used: ReadonlyMap<string, object>, effort: Effort): ValidateFunction {
  ajv.addKeyword({ keyword: FOLLOWED, before: '$ref', errors: false, validate: () => follow(effort) })
  ajv.removeKeyword('uniqueItems')
  ajv.addKeyword({
    keyword: 'uniqueItems',
    type: 'array',
    schemaType: 'boolean',
    validate: (isWanted, items) => isWanted !== true || areUnique(items as readonly unknown[], effort),
  })
  for (const [address, other] of used) ajv.addSchema(mark(other) as object, address)
  return ajv.compile(mark(schema) as object)
}

function follow(effort: Effort): true {
  effort.spend(REFERENCE_STEPS)
  return true
}

/** Ajv knows an expression again by its text. */
const linearExpressions = (effort: Effort): Options['code']['regExp'] =>
  Object.assign(
    (pattern: string) => {
      const regex = LinearRegex.compile(pattern)
      if (regex === undefined)
        throw new Error(`pattern ${pattern}: it can't be used; there is no look-ahead, no reference to a group, and no \\b, \\p or \\u`)
      const { size } = regex
      return {
        toString: () => pattern,
        test: (text: string) => {
          effort.spend(size * (text.length + 1) * EXPRESSION_STEPS)
          return regex.match(text) !== undefined
        },
      }
    },
    { code: 'linear' },
  )

function mark(schema: unknown): unknown {
  if (Array.isArray(schema)) return schema.map(mark)
  if (typeof schema !== 'object' || schema === null) return schema
  const marked = Object.entries(schema).map(([name, value]): readonly [string, unknown] => {
    // A word of ajv alone: the answer would come later, and be taken for yes.
    if (name === '$async') return [name, false]
    if (VALUES.includes(name)) return [name, value]
    const isMap = MAPS.includes(name) && typeof value === 'object' && value !== null && !Array.isArray(value)
    return [name, isMap ? Object.fromEntries(Object.entries(value).map(([key, member]) => [key, mark(member)])) : mark(value)]
  })
  if (REFERENCES.some((name) => Object.hasOwn(schema, name))) marked.push([FOLLOWED, true])
  return Object.fromEntries(marked)
}

function areUnique(items: readonly unknown[], effort: Effort): boolean {
  const seen = new Set<string>()
  for (const item of items) {
    const text = JSON.stringify(item, inNameOrder)
    effort.spend(text.length)
    if (seen.has(text)) return false
    seen.add(text)
  }
  return true
}
