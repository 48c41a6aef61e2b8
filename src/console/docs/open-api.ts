// SPDX-License-Identifier: Apache-2.0
// The subset of OpenAPI 3.1 that the reference page reads.

export interface Schema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly format?: string
  readonly description?: string
  readonly default?: unknown
  readonly examples?: readonly unknown[]
  readonly enum?: readonly unknown[]
  readonly minimum?: number
  readonly maximum?: number
  readonly minLength?: number
  readonly maxLength?: number
  readonly properties?: Readonly<Record<string, Schema>>
  readonly required?: readonly string[]
  readonly items?: Schema
  readonly anyOf?: readonly Schema[]
  readonly oneOf?: readonly Schema[]
  readonly allOf?: readonly Schema[]
}

export interface Parameter {
  readonly name: string
  readonly in: string
  readonly required?: boolean
  readonly schema: Schema
}

type Content = Readonly<Record<string, { readonly schema: Schema }>>

export interface Operation {
  readonly tags: readonly string[]
  readonly summary: string
  readonly description: string
  readonly parameters?: readonly Parameter[]
  readonly requestBody?: { readonly content: Content }
  readonly responses: Readonly<Record<string, { readonly description: string; readonly content?: Content }>>
  /** The equivalent `robustmq ctl` command. */
  readonly 'x-command-line'?: string
}

export interface OpenApi {
  readonly info: { readonly title: string; readonly version: string }
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
}

export interface Route {
  /** The route's anchor, such as 'get-clients-clientId'. */
  readonly id: string
  readonly method: string
  readonly path: string
  readonly operation: Operation
}

/** Groups routes by their first tag, in document order. */
export function routesByHeading({ paths }: OpenApi): ReadonlyMap<string, readonly Route[]> {
  const headings = new Map<string, Route[]>()
  for (const [path, operations] of Object.entries(paths)) {
    for (const [method, operation] of Object.entries(operations)) {
      const heading = operation.tags[0] ?? 'Other'
      const id = `${method}${path.replace('/api/v1', '').replaceAll(/[^\w]+/g, '-')}`.replace(/-$/, '')
      headings.set(heading, [...(headings.get(heading) ?? []), { id, method: method.toUpperCase(), path, operation }])
    }
  }
  return headings
}

export const isStream = ({ responses }: Operation): boolean => responses[200]?.content?.['text/event-stream'] !== undefined

/** Returns the schema of a body's first content type. */
export const schemaOf = (content: Content | undefined): Schema | undefined => Object.values(content ?? {})[0]?.schema
