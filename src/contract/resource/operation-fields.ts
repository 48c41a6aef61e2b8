// SPDX-License-Identifier: Apache-2.0
// Derives the method, path and request fields of a resource's operations, for its routes and for its `ctl` commands.
import * as z from 'zod'
import { FLAG_PARAM, LIMIT_QUERY, type Method, PAGE_QUERY } from '../http/route.ts'
import type { Operation, OperationName, Resource, Shape } from './resource.ts'

const METHODS: Readonly<Record<OperationName, Method>> = {
  list: 'get',
  show: 'get',
  create: 'post',
  put: 'put',
  update: 'patch',
  delete: 'delete',
}

export interface OperationFields {
  readonly method: Method
  readonly path: string
  readonly params: Shape
  /** With the types of the values. `asQuery` gives the schemas of their text. */
  readonly query: Shape
  readonly body: Shape
}

export const operationsOf = ({ operations }: Resource) => Object.entries(operations) as [OperationName, Operation][]

export const itemPathOf = ({ path, key }: Resource): string => [path, ...Object.keys(key).map((name) => `{${name}}`)].join('/')

export function fieldsOf(resource: Resource, name: OperationName, operation: Operation): OperationFields {
  const { scope, key, settings, options = {}, filters } = resource
  const { method = METHODS[name], path = name === 'list' || name === 'create' ? resource.path : itemPathOf(resource) } = operation
  if (name === 'list')
    return { method, path, params: {}, query: { ...(operation.isPaged ? PAGE_QUERY : LIMIT_QUERY), ...filters }, body: {} }
  const isInPath = (field: string): boolean => path.includes(`{${field}}`)
  const otherKeys = select(key, (field) => !isInPath(field))
  const hasBody = method !== 'get' && method !== 'delete'
  const taken = name === 'show' || name === 'delete' ? {} : select(settings, (field) => !operation.omit?.includes(field))
  return {
    method,
    path,
    params: select(key, isInPath),
    query: { ...scope, ...(!hasBody && otherKeys), ...select(options, (field) => operation.query?.includes(field)) },
    body: {
      ...(hasBody && otherKeys),
      ...(name === 'update' ? mapShape(taken, (schema) => describedAs(schema, withoutDefault(schema).optional())) : taken),
      ...operation.settings,
      ...select(options, (field) => operation.body?.includes(field)),
    },
  }
}

export const asQuery = (query: Shape): Shape =>
  mapShape(query, (schema) => {
    if (!(innerOf(schema) instanceof z.ZodBoolean)) return schema
    return describedAs(
      schema,
      schema instanceof z.ZodDefault ? FLAG_PARAM.default(schema.parse(undefined) === true) : FLAG_PARAM.optional(),
    )
  })

/** A setting with a default is always present in a reply, and an update leaves it alone unless it is given. */
export const withoutDefault = (schema: z.ZodType): z.ZodType =>
  schema instanceof z.ZodDefault ? describedAs(schema, schema.unwrap() as z.ZodType) : schema

/** The schema of the value itself, without the layers that make it optional or convert it. */
export function innerOf(schema: z.ZodType): z.ZodType {
  if (schema instanceof z.ZodOptional || schema instanceof z.ZodDefault || schema instanceof z.ZodNullable)
    return innerOf(schema.unwrap() as z.ZodType)
  if (schema instanceof z.ZodPipe) return innerOf((schema.in instanceof z.ZodTransform ? schema.out : schema.in) as z.ZodType)
  return schema
}

export const mapShape = (shape: Shape, map: (schema: z.ZodType) => z.ZodType): Shape =>
  Object.fromEntries(Object.entries(shape).map(([name, schema]) => [name, map(schema)]))

export const select = (shape: Shape, isSelected: (name: string) => boolean | undefined): Shape =>
  Object.fromEntries(Object.entries(shape).filter(([name]) => isSelected(name)))

function describedAs(original: z.ZodType, schema: z.ZodType): z.ZodType {
  const meta = original.meta()
  return meta === undefined ? schema : schema.meta({ ...schema.meta(), ...meta })
}
