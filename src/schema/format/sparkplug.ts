// SPDX-License-Identifier: Apache-2.0
// Sparkplug B payloads, in the JSON shape of Eclipse Tahu's JavaScript library. Every metric gets its name, type and value.
import type { Value, ValueObject } from '#base/value/value'
import type { PayloadError } from '../payload.ts'
import { compileAtOnce, type SchemaCompiler } from '../schema-language.ts'
import { LimitExceeded, type WorkBudget } from '../work-budget.ts'
import { type FormatContext, type FormatReader, MalformedPayload } from './payload-format.ts'
import { birthTopicOf, isStateTopic, type MetricTable, MetricTableCache } from './sparkplug-births.ts'
import { arrayOf, integerOf, typeNameOf } from './sparkplug-types.ts'
import { SPARKPLUG_PROTO, type WireDataSet, type WireProperties, type WireValue } from './sparkplug-wire.ts'

const COPIED = ['alias', 'timestamp', 'isHistorical', 'isTransient', 'metadata'] as const

export function sparkplugReader(compileProtobuf: SchemaCompiler): FormatReader {
  const tables = new MetricTableCache()
  const schema = compileAtOnce(compileProtobuf(SPARKPLUG_PROTO, []))
  return (payload, context) => {
    if (isStateTopic(context.topic)) {
      const state = payload.json()
      return 'value' in state ? state.value : refuse(state)
    }
    const error = schema.check(payload)
    if (error !== undefined) refuse(error)
    const wire = schema.decode(payload) as { metrics: WireValue[] }
    const table = context.definitions === undefined ? undefined : tables.of(context.definitions)
    const resolver = new MetricResolver(payload.budget, context)
    return { ...wire, metrics: wire.metrics.map((metric) => resolver.metric(metric, table)) }
  }
}

function refuse({ reason, problem }: PayloadError): never {
  throw reason === 'limit' ? new LimitExceeded(problem) : new MalformedPayload(`it is not Sparkplug B: ${problem}`)
}

class MetricResolver {
  readonly #budget: WorkBudget
  readonly #context: FormatContext

  constructor(budget: WorkBudget, context: FormatContext) {
    this.#budget = budget
    this.#context = context
  }

  /** Some encoders write an empty name or the type 0 instead of omitting the field. */
  metric(wire: WireValue, table?: MetricTable): Value {
    if (!wire.name && wire.alias === undefined) throw new MalformedPayload('a metric has neither a name nor an alias')
    const defined = wire.name ? table?.byName.get(wire.name) : table?.byAlias.get(String(wire.alias))
    const name = wire.name || (defined?.name ?? this.#unresolved(`the name of alias ${wire.alias}`))
    const type = wire.type ? typeNameOf(wire.type) : (defined?.type ?? this.#unresolved(`the data type of '${name.slice(0, 100)}'`))
    // A short alias can stand for a long name.
    this.#budget.spend(name.length)
    const metric: Record<string, Value> = { name, type, value: this.#value(type, wire, defined?.members) }
    for (const key of COPIED) if (wire[key] !== undefined) metric[key] = wire[key]
    if (wire.properties !== undefined) metric['properties'] = this.#properties(wire.properties)
    return metric
  }

  #unresolved(what: string): never {
    const birth = birthTopicOf(this.#context.topic)
    if (birth === undefined) throw new MalformedPayload(`${what} is missing`)
    throw new MalformedPayload(
      this.#context.definitions === undefined
        ? `${what} is unknown, because no earlier birth of this session is stored on ${birth}: request a rebirth`
        : `${what} is unknown: the preceding birth on ${birth} lacks the metric, repeats its alias or cannot be decoded`,
    )
  }

  #value(type: string, wire: WireValue, members?: MetricTable): Value {
    const { int, long, base64, dataSet, template, set, sets } = wire
    if (wire.isNull === true) return null
    if (int !== undefined) return integerOf(type, BigInt(int), 32)
    if (long !== undefined) return integerOf(type, BigInt(String(long)), 64)
    if (base64 !== undefined) return type.endsWith('Array') ? arrayOf(type, Buffer.from(base64, 'base64'), this.#budget) : base64
    if (dataSet !== undefined) return this.#dataSet(dataSet)
    if (set !== undefined) return this.#properties(set)
    if (sets !== undefined) return sets.items.map((item) => this.#properties(item))
    if (template === undefined) return wire.single ?? wire.real ?? wire.flag ?? wire.text ?? null
    return {
      version: '',
      templateRef: '',
      isDefinition: false,
      ...template,
      metrics: template.metrics.map((metric) => this.metric(metric, members)),
      parameters: template.parameters.map((parameter) => ({ name: parameter.name ?? '', ...this.#typed(parameter) })),
    }
  }

  #typed(wire: WireValue): ValueObject {
    const type = typeNameOf(wire.type)
    return { type, value: this.#value(type, wire) }
  }

  #properties({ keys, values }: WireProperties): Value {
    if (keys.length !== values.length) throw new MalformedPayload(`a property set has ${keys.length} keys and ${values.length} values`)
    return Object.fromEntries(values.map((value, at) => [keys[at], this.#typed(value)]))
  }

  #dataSet(wire: WireDataSet): Value {
    const types = wire.types.map((code) => typeNameOf(code))
    const rows = wire.rows.map(({ cells }) => {
      if (cells.length !== types.length) throw new MalformedPayload(`a data set has ${types.length} types, and a row of ${cells.length}`)
      return cells.map((cell, at) => this.#value(types[at] as string, cell))
    })
    return { ...wire, types, rows }
  }
}
