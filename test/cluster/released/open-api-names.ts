// SPDX-License-Identifier: Apache-2.0
// Flattens an OpenAPI document into one line for each fact that a client may rely on.

type ByName<T> = Readonly<Record<string, T>>

export interface JsonSchema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly enum?: readonly unknown[]
  readonly default?: unknown
  readonly properties?: ByName<JsonSchema>
  readonly required?: readonly string[]
  readonly additionalProperties?: JsonSchema | boolean
  readonly items?: JsonSchema
  readonly allOf?: readonly JsonSchema[]
  readonly anyOf?: readonly JsonSchema[]
  readonly oneOf?: readonly JsonSchema[]
}

interface Body {
  readonly content?: ByName<{ readonly schema?: JsonSchema }>
}

interface Operation {
  /** Names the role. */
  readonly description?: string
  readonly 'x-risk'?: string
  readonly 'x-audit'?: string
  readonly parameters?: readonly { readonly name: string; readonly in: string; readonly required?: boolean; readonly schema: JsonSchema }[]
  readonly requestBody?: Body
  readonly responses: ByName<Body>
}

export interface OpenApiDocument {
  readonly paths: ByName<ByName<Operation>>
  readonly components: { readonly schemas: ByName<JsonSchema> }
}

/** Lists names, types and choices, and which fields a request may omit or a response always has. */
export function fieldsOf(path: string, schema: JsonSchema, components: ByName<JsonSchema>, isResponse = false): readonly string[] {
  if (schema.$ref !== undefined) {
    // A recursive schema is expanded once.
    const { [schema.$ref.split('/').at(-1) ?? '']: target = {}, ...others } = components
    return fieldsOf(path, target, others, isResponse)
  }
  const { type = [], properties = {}, required = [], additionalProperties, items, allOf = [], anyOf = [], oneOf = [] } = schema
  const below = (suffix: string, part: JsonSchema) => fieldsOf(path + suffix, part, components, isResponse)
  return [
    path,
    ...[type].flat().map((name) => `${path}: ${name}`),
    ...(schema.enum ?? (type === 'string' && !isResponse ? ['*'] : [])).map((value) => `${path} = ${value}`),
    ...(isResponse || schema.default === undefined ? [] : [`${path} defaults to ${JSON.stringify(schema.default)}`]),
    ...Object.entries(properties).flatMap(([name, part]) => below(`.${name}`, part)),
    ...Object.keys(properties)
      .filter((name) => required.includes(name) === isResponse)
      .map((name) => `${path}.${name} is ${isResponse ? 'always present' : 'optional'}`),
    ...[items, additionalProperties].flatMap((part) => (typeof part === 'object' ? below('[]', part) : [])),
    ...[...allOf, ...anyOf, ...oneOf].flatMap((part) => below('', part)),
  ]
}

export function operationsOf({ paths, components: { schemas } }: OpenApiDocument): readonly string[] {
  const ofBody = (path: string, { content = {} }: Body, isResponse: boolean): readonly string[] => [
    path,
    ...Object.entries(content).flatMap(([type, { schema = {} }]) => fieldsOf(`${path} ${type} `, schema, schemas, isResponse)),
  ]
  return Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).flatMap(([method, { description = '', parameters = [], requestBody = {}, responses }]) =>
      [
        description,
        ...parameters.flatMap(({ name, required, schema }) => [
          // A parameter that may be repeated still takes a single value.
          ...fieldsOf(name, schema.items ?? schema, schemas),
          ...(required ? [] : [`${name} is optional`]),
        ]),
        ...ofBody('request', requestBody, false),
        ...Object.entries(responses).flatMap(([status, body]) => ofBody(status, body, true)),
      ].map((name) => `${method} ${path} ${name}`),
    ),
  )
}

/** One line for each operation, with its role, risk, audit kind and statuses, and one for each part of its request. */
export function outlineOf({ paths }: OpenApiDocument): string {
  const field = (name: string, { default: fallback }: JsonSchema, isRequired = false): string =>
    `${name}${isRequired ? '' : '?'}${fallback === undefined ? '' : `=${JSON.stringify(fallback)}`}`
  const operations = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { description, parameters = [], requestBody, responses, ...extensions }]) => {
      const { properties = {}, required = [] } = requestBody?.content?.['application/json']?.schema ?? {}
      const given = (part: string) => parameters.filter((one) => one.in === part).map((one) => field(one.name, one.schema, one.required))
      const body = Object.entries(properties).map(([name, schema]) => field(name, schema, required.includes(name)))
      const facts = [description, `Risk: ${extensions['x-risk'] ?? 'none'}.`, `Audit: ${extensions['x-audit'] ?? 'none'}.`]
      const parts = Object.entries({ query: given('query'), header: given('header'), body }).filter(([, fields]) => fields.length > 0)
      const lines = parts.map(([part, fields]) => `  ${part}: ${fields.sort().join(' ')}\n`)
      return `${path} ${method.toUpperCase()} ${Object.keys(responses).join(',')} ${facts.join(' ')}\n${lines.join('')}`
    }),
  )
  return operations.sort().join('')
}
