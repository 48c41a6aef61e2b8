// SPDX-License-Identifier: Apache-2.0
// Lists the keys of [[connector]] and [[link]], which the connector types define.
import { z } from 'zod'
import { must } from '#base/assert'
import { CONNECTOR_TYPES } from '../src/connector/admin/connector-types.ts'
import { schemaOf } from '../src/connector/definition/definition.ts'
import { KAFKA_MIRROR } from '../src/connector/source/kafka-mirror/mirror-type.ts'

type Schema = z.core.JSONSchema.JSONSchema

export interface ConnectorKey {
  readonly name: string
  readonly isRequired: boolean
  readonly default: unknown
  readonly description: string
  readonly values: string
}

export interface KeyGroup {
  /** Markdown. */
  readonly title: string
  readonly summary: string
  readonly keys: readonly ConnectorKey[]
}

/** `list` is the name of a list of tables in the configuration. */
export function keyGroupsOf(list: string): readonly KeyGroup[] {
  const types = CONNECTOR_TYPES.filter(({ type }) => list === (type === 'link' ? 'link' : 'connector'))
  const own = types.map(({ type, summary, schema, hasNoFilter }) => ({
    title: type === 'link' ? 'Keys of a link' : `\`type = "${type}"\``,
    summary: hasNoFilter === true ? `${summary} It takes no filter.` : summary,
    keys: keysOf(schema),
  }))
  return list === 'connector' ? [commonKeys('sink', 'file'), commonKeys('source', 'mqtt-source'), ...own] : own
}

/** The keys that `type` accepts besides its own. */
function commonKeys(kind: string, type: string): KeyGroup {
  const { schema, direction } = must(
    CONNECTOR_TYPES.find((known) => known.type === type),
    'the type exists',
  )
  const names = CONNECTOR_TYPES.filter((known) => known.direction === direction && known.type !== KAFKA_MIRROR.type).map(
    (known) => known.type,
  )
  const keys = keysOf(must(schemaOf({ type }), 'the type exists')).filter(({ name }) => !(name in schema.shape))
  return { title: `Keys of every ${kind}`, summary: `For the types ${names.join(', ')}.`, keys }
}

function keysOf(schema: z.ZodObject): readonly ConnectorKey[] {
  // The JSON Schema shows every preprocessed key as optional.
  const required = Object.entries<z.ZodType>(schema.shape).flatMap(([name, key]) => (key.safeParse(undefined).success ? [] : name))
  return propertiesOf({ ...z.toJSONSchema(schema, { io: 'input' }), required }, '')
}

function propertiesOf({ properties = {}, required = [], anyOf = [], items }: Schema, path: string): readonly ConnectorKey[] {
  const own = Object.entries(properties as Record<string, Schema>).flatMap(([key, schema]) => {
    const name = path === '' ? key : `${path}.${key}`
    const description = schema.description ?? ''
    return [
      { name, isRequired: required.includes(key), default: schema.default, description, values: valuesOf(schema) },
      ...propertiesOf(schema, name),
    ]
  })
  return [...own, ...anyOf.flatMap((choice) => propertiesOf(choice, path)), ...(items ? propertiesOf(items as Schema, `${path}[]`) : [])]
}

function valuesOf({ type, anyOf, enum: choices, const: constant, minimum, maximum }: Schema): string {
  if (anyOf !== undefined) return [...new Set(anyOf.map(valuesOf))].join(' or ')
  if (choices !== undefined || constant !== undefined) return (choices ?? [constant]).map((choice) => JSON.stringify(choice)).join(', ')
  const name = [type ?? 'any'].flat().join(' or ').replace('object', 'table').replace('array', 'list')
  return minimum === undefined || maximum === undefined ? name : `${name} from ${minimum} to ${maximum}`
}
