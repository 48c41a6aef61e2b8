// SPDX-License-Identifier: Apache-2.0
// The declared resources, read from the node's OpenAPI document, and the requests of their operations.
import { type Change, type Condition, segmentOf } from '../api/admin-api.ts'
import { stringifyExactly } from '../api/exact-json.ts'
import type { Role } from '../api/types.ts'
import { resolve } from '../docs/fields.ts'
import { type OpenApi, type Operation, type Schema, schemaOf } from '../docs/open-api.ts'

export type Item = Readonly<Record<string, unknown>>
export type Schemas = Readonly<Record<string, Schema>>

type Extension = NonNullable<Operation['x-resource']>
export type OperationName = Extension['operation']

export interface ResourceOperation {
  readonly name: OperationName
  readonly method: string
  /** Relative to /api/v1, with placeholders such as {name}. */
  readonly path: string
  readonly role: Role
  readonly hasPreview: boolean
  readonly takesCondition: boolean
  readonly params: Schemas
  readonly query: Schemas
  readonly body: Schemas | undefined
  readonly required: readonly string[]
  readonly reply: Schemas
}

export interface Declaration extends Omit<Extension, 'operation'> {
  readonly operations: { readonly [Name in OperationName]?: ResourceOperation }
}

export type Declarations = ReadonlyMap<string, Declaration>

/** Ordinary routes that stand in for an operation: they change several items at once, or reply with something else than the item. */
const STAND_INS: Readonly<Record<string, readonly [resource: string, operation: OperationName]>> = {
  'POST /kafka/acls': ['kafka-acls', 'create'],
  'DELETE /kafka/acls': ['kafka-acls', 'delete'],
  'PATCH /config': ['config', 'update'],
  'GET /schemas/{name}': ['schemas', 'show'],
  'POST /schemas/{name}': ['schemas', 'create'],
}

export function declarationsIn(document: OpenApi): Declarations {
  const routes = Object.entries(document.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, route]) => ({ method: method.toUpperCase(), path: path.replace('/api/v1', ''), route })),
  )
  const extensions = new Map(routes.flatMap(({ route: { 'x-resource': extension } }) => (extension ? [[extension.name, extension]] : [])))
  const declarations = new Map<string, Declaration>()
  for (const { method, path, route } of routes) {
    const [resource = '', name] = STAND_INS[`${method} ${path}`] ?? [route['x-resource']?.name, route['x-resource']?.operation]
    const extension = extensions.get(resource)
    if (extension === undefined || name === undefined) continue
    const operation: ResourceOperation = { name, method, path, ...schemasOf(document, route) }
    declarations.set(resource, { ...extension, operations: { ...declarations.get(resource)?.operations, [name]: operation } })
  }
  return declarations
}

function schemasOf(document: OpenApi, { parameters = [], requestBody, responses, 'x-role': role, 'x-risk': risk }: Operation) {
  const membersOf = (schema: Schema = {}): Schemas =>
    Object.fromEntries(Object.entries(resolve(document, schema).properties ?? {}).map(([name, one]) => [name, resolve(document, one)]))
  const within = (place: string): Schemas =>
    Object.fromEntries(parameters.filter((one) => one.in === place).map((one) => [one.name, resolve(document, one.schema)]))
  const body = schemaOf(requestBody?.content)
  return {
    role: role as Role,
    hasPreview: risk !== 'none',
    takesCondition: 'if-match' in within('header'),
    params: within('path'),
    query: within('query'),
    body: body && membersOf(body),
    required: [...parameters.filter((one) => one.required).map((one) => one.name), ...(body?.required ?? [])],
    reply: membersOf(schemaOf(responses[200]?.content)),
  }
}

const textOf = (value: unknown): string => (typeof value === 'string' ? value : stringifyExactly(value))

const taken = (schemas: Schemas, fields: Item) =>
  Object.entries(fields).filter(([name, value]) => Object.hasOwn(schemas, name) && value !== undefined)

export function pathOf({ path, query }: ResourceOperation, fields: Item): string {
  const given = new URLSearchParams(taken(query, fields).map(([name, value]) => [name, textOf(value)]))
  return path.replace(/\{(\w+)\}/g, (_, name: string) => segmentOf(textOf(fields[name]))) + (given.size === 0 ? '' : `?${given}`)
}

/** Puts each of `fields` where the operation takes it, and ignores the others. */
export const changeOf = (operation: ResourceOperation, fields: Item, condition?: Condition): Change => [
  operation.method as Change[0],
  pathOf(operation, fields),
  operation.body && Object.fromEntries(taken(operation.body, fields)),
  operation.takesCondition ? condition : undefined,
]

export const keyOf = ({ key }: Declaration, item: object): Item => Object.fromEntries(key.map((name) => [name, (item as Item)[name]]))

/** As in 'ACL rule plant'. */
export const describeItem = ({ noun, key, scope }: Declaration, item: object): string =>
  [noun, ...key.filter((name) => !scope.includes(name)).map((name) => (item as Item)[name])]
    .filter((part) => typeof part === 'string' && part !== '')
    .join(' ')
