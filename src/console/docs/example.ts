// SPDX-License-Identifier: Apache-2.0
// Builds an example curl command for a route, with placeholders in capitals.
import { resolve } from './fields.ts'
import type { OpenApi, Route, Schema } from './open-api.ts'
import { isStream, schemaOf } from './open-api.ts'

/** `api` is the base URL, such as 'http://127.0.0.1:58080'. */
export function curlExample(document: OpenApi, { method, path, operation }: Route, api: string): string {
  const { parameters = [], requestBody, description } = operation
  const given = new Map(parameters.map(({ name, schema }) => [name, String(schema.examples?.[0] ?? schema.enum?.[0] ?? placeholder(name))]))
  const filled = path.replaceAll(/\{(\w+)\}/g, (_, name: string) => given.get(name) ?? placeholder(name))
  const query = parameters
    .filter((parameter) => parameter.in === 'query' && (parameter.required || parameter.schema.examples !== undefined))
    .map(({ name }) => `${name}=${given.get(name)}`)
    .join('&')
  const body = schemaOf(requestBody?.content)
  const words = [
    `curl ${isStream(operation) ? '-N ' : ''}${method === 'GET' || (method === 'POST' && body !== undefined) ? '' : `-X ${method} `}'${api}${filled}${query && `?${query}`}'`,
    ...(description.startsWith('Role') ? ['-H "authorization: Bearer $TOKEN"'] : []),
    ...(body === undefined ? [] : ["-H 'content-type: application/json'", `-d '${JSON.stringify(exampleOf(document, body))}'`]),
  ]
  return words.join(' \\\n  ')
}

/** Returns the schema's own example, or builds one from its required fields (all fields if none is required). */
export function exampleOf(document: OpenApi, schema: Schema, name = 'value'): unknown {
  const {
    examples,
    properties,
    required = [],
    items,
    type,
    format,
    enum: values,
    anyOf,
    minimum,
    default: fallback,
  } = resolve(document, schema)
  if (examples !== undefined) return examples[0]
  if (fallback !== undefined) return fallback
  if (values !== undefined) return values[0]
  if (anyOf?.[0] !== undefined) return exampleOf(document, anyOf[0], name)
  if (properties !== undefined) {
    const shown = Object.entries(properties).filter(([key]) => required.length === 0 || required.includes(key))
    return Object.fromEntries(shown.map(([key, property]) => [key, exampleOf(document, property, key)]))
  }
  if (items !== undefined) return [exampleOf(document, items, name)]
  if (format === 'date-time') return '2026-12-31T00:00:00Z'
  if (type === 'integer' || type === 'number') return Math.max(minimum ?? 0, 0)
  if (type === 'boolean') return true
  return type === 'object' ? {} : placeholder(name)
}

/** Turns clientId into CLIENT-ID. */
const placeholder = (name: string): string => name.replaceAll(/([a-z])([A-Z])/g, '$1-$2').toUpperCase()
