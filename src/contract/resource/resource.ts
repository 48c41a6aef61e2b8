// SPDX-License-Identifier: Apache-2.0
// Declares a kind of stored item, such as ACL rules or queues. Its routes, OpenAPI schemas, `ctl` commands, audit entries, console form and
// table in a resource file all derive from the declaration (D-4600).
import type * as z from 'zod'
import type { ApiRoute, AuditKind, Method, Risk, Role } from '../http/route.ts'

export type Shape = Readonly<Record<string, z.ZodType>>
export type NoFields = Readonly<Record<never, z.ZodType>>
export type Fields = Readonly<Record<string, unknown>>

/** 'create' refuses an existing item, 'put' creates or replaces one, and 'update' changes only the given settings. */
export type OperationName = 'list' | 'show' | 'create' | 'put' | 'update' | 'delete'

/** One route and its `ctl` command. Only the summary is required: the rest records where an operation departs from the defaults. */
export interface Operation {
  readonly summary: string
  readonly method?: Method
  readonly path?: string
  readonly role?: Role
  readonly risk?: Risk
  readonly audit?: AuditKind
  readonly tenancy?: ApiRoute['tenancy']
  /** Of 'show', besides not-found. */
  readonly failures?: ApiRoute['failures']
  /** The resource's `options` that the operation takes, in its query and in its body. */
  readonly query?: readonly string[]
  readonly body?: readonly string[]
  /** Replaces the schemas of these settings. */
  readonly settings?: Shape
  /** Settings that the operation does not take. For 'list', the members that its entries lack. */
  readonly omit?: readonly string[]
  /** A request body. Required if one cannot be guessed from the schemas. */
  readonly example?: Fields
  /** The list takes `after`. */
  readonly isPaged?: boolean
  /** 'create' also accepts an existing item, and 'update' a missing one. */
  readonly isUpsert?: boolean
  /** Responds with 204 in place of the item. */
  readonly hasNoReply?: boolean
  /** The reply's effects come from `commit`, and only a dry run calls `effects`. Without a risk, the reply omits an empty list. */
  readonly hasCommitEffects?: boolean
  readonly ctl?: {
    /** The settings that follow the key as arguments, separated by spaces. The others are options. */
    readonly operands?: string
    /** Arguments, for the help. */
    readonly example?: string
    /** The message of a command without a reply. `{name}` stands for that field. */
    readonly done?: string
  }
}

/** An item of another resource, in the same tenant. */
export interface Reference {
  readonly resource: string
  readonly key: Fields
  /** The field that holds the reference, as a path: 'source', 'settings.schema'. */
  readonly field: string
}

type Output<Members extends Shape> = z.output<z.ZodObject<Members>>

/**
 * An *item* has the fields of `scope`, `key` and `settings`, and is plain JSON: what a resource file holds. Give each field a description,
 * which the API reference, `ctl` and the console show.
 */
export interface Resource<
  Scope extends Shape = Shape,
  Key extends Shape = Shape,
  Settings extends Shape = Shape,
  State extends Shape = Shape,
  Options extends Shape = Shape,
  Filters extends Shape = Shape,
  Secret extends string = string,
> {
  /** The `ctl` noun, and the table's name in a resource file: 'acl-rules'. */
  readonly name: string
  /** One item, in messages: 'ACL rule'. */
  readonly noun: string
  /** The name of the reply's OpenAPI schema. */
  readonly id: string
  /** Of the list. An item's path continues with the fields of `key`. */
  readonly path: string
  readonly tag: string
  /** The part of an item's identity that requests give in the query, such as the virtual host. */
  readonly scope?: Scope
  readonly key: Key
  readonly settings: Settings
  /** The settings that no reply, ETag or audit entry shows. An edit that omits them must keep them. */
  readonly secrets?: readonly Secret[]
  /** Read-only members of replies. They replace the settings of the same name there. */
  readonly state?: State
  /** Parameters of changes that are not stored, such as `force`. Booleans are converted when they are in a query. */
  readonly options?: Options
  /** Query parameters of the list. */
  readonly filters?: Filters
  /** Of changes. Viewers can read. */
  readonly role: Role
  readonly risk: Risk
  readonly tenancy?: ApiRoute['tenancy']
  readonly allowsNul?: boolean
  /** Of changes, besides not-found and conflict. */
  readonly failures?: ApiRoute['failures']
  readonly operations: { readonly [Name in OperationName]?: Operation }
  /** The items that must exist before this one. Leave out built-in ones, such as the virtual host '/'. */
  references?(item: Output<Scope & Key & Settings>): readonly Reference[]
  /** Resources whose items decide what this one accepts, without being referred to. */
  readonly dependsOn?: readonly string[]
  /** The items have a meaning only together, so a resource file changes them in one step. The binding has `planAll`. */
  readonly isInterdependent?: boolean
  readonly isNeverPruned?: boolean
  readonly ctl: {
    /** The group in `ctl --help`. */
    readonly task: string
    /** Of the list, each as 'HEADING path [form]'. */
    readonly columns?: readonly string[]
    /** Option name and placeholder by field, where they are not the field's name: `{ users: 'user NAME' }`. */
    readonly names?: Readonly<Record<string, string>>
  }
}

export const resource = <
  Key extends Shape,
  Settings extends Shape,
  Scope extends Shape = NoFields,
  State extends Shape = NoFields,
  Options extends Shape = NoFields,
  Filters extends Shape = NoFields,
  const Secret extends string = never,
>(
  declaration: Resource<Scope, Key, Settings, State, Options, Filters, Secret>,
): Resource<Scope, Key, Settings, State, Options, Filters, Secret> => declaration

type Member<R extends Resource, Name extends 'scope' | 'state' | 'options' | 'filters'> = NonNullable<R[Name]>

export type KeyOf<R extends Resource> = Output<Member<R, 'scope'> & R['key']>
export type ItemOf<R extends Resource> = Output<Member<R, 'scope'> & R['key'] & R['settings']>
export type OptionsOf<R extends Resource> = Partial<Output<Member<R, 'options'>>>
export type FiltersOf<R extends Resource> = Output<Member<R, 'filters'>>
export type ShownOf<R extends Resource> = Omit<ItemOf<R>, NonNullable<R['secrets']>[number] | keyof Member<R, 'state'>> &
  (keyof Member<R, 'state'> extends never ? unknown : z.input<z.ZodObject<Member<R, 'state'>>>)
