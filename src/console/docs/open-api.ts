// SPDX-License-Identifier: Apache-2.0
// The subset of OpenAPI 3.1 that the reference page and the forms read.

export interface Schema {
  readonly $ref?: string
  readonly type?: string | readonly string[]
  readonly format?: string
  readonly title?: string
  /** Stands for `title`, which the generator of the OpenAPI document drops. */
  readonly 'x-title'?: string
  readonly description?: string
  readonly default?: unknown
  readonly examples?: readonly unknown[]
  readonly enum?: readonly unknown[]
  readonly const?: unknown
  readonly pattern?: string
  readonly minimum?: number
  readonly maximum?: number
  readonly minLength?: number
  readonly maxLength?: number
  readonly minItems?: number
  readonly properties?: Readonly<Record<string, Schema>>
  readonly additionalProperties?: Schema | boolean
  readonly required?: readonly string[]
  readonly items?: Schema
  readonly anyOf?: readonly Schema[]
  readonly oneOf?: readonly Schema[]
  readonly allOf?: readonly Schema[]
  readonly writeOnly?: boolean
  /** The string often has several lines. */
  readonly 'x-multiline'?: boolean
  /** The known members of a table whose values the node validates as it does those of a configuration file. */
  readonly 'x-keys'?: Schema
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
  readonly 'x-role'?: string
  /** A change has a dry run unless this is 'none'. */
  readonly 'x-risk'?: string
  /** The declared resource that the operation reads or changes. */
  readonly 'x-resource'?: {
    readonly name: string
    readonly noun: string
    readonly operation: 'list' | 'show' | 'create' | 'put' | 'update' | 'delete'
    /** The fields that identify an item. It begins with those of `scope`. */
    readonly key: readonly string[]
    readonly scope: readonly string[]
    readonly settings: readonly string[]
    readonly secrets: readonly string[]
  }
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
