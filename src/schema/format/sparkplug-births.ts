// SPDX-License-Identifier: Apache-2.0
// Sparkplug births, which define the names, aliases and data types that later messages may omit.
//
//   topic := [PREFIX '/'] 'spBv1.0' '/' GROUP '/' TYPE '/' NODE ['/' DEVICE]        A link or bridge may add the prefix.

const NAMESPACE = 'spBv1.0'
const AFTER_BIRTH = /^([ND])(?:DATA|CMD|DEATH)$/
/** Bounds the parsed definitions that are cached. Each entry counts as its text plus a fixed overhead. It holds all births of a connector. */
const CACHED_CHARACTERS = { max: 32 * 1024 * 1024, perEntry: 200 } as const

/**
 * Connectors store lists of these as JSON. `members` and `parameters` are those of a template. Null stands for what is absent or invalid.
 * A stored definition may have only the first four elements, and then gives no types for properties and parameters.
 */
export type Definition = readonly [
  name: string | null,
  alias: string,
  type: string | null,
  members: readonly Definition[],
  properties?: TypeList,
  parameters?: TypeList,
]

/** The data types of properties or parameters. `nested` are those within a property set, or within all sets of a list. */
export type TypeList = (readonly [name: string | null, type: string | null, nested?: TypeList])[]

/** Undefined for a name with several types. */
export type TypeTable = ReadonlyMap<string | null, { readonly type: string | null; readonly nested: TypeTable | undefined } | undefined>

export interface Metric {
  readonly name: string | null
  readonly type: string | null
  readonly members: MetricTable | undefined
  readonly properties: TypeTable | undefined
  readonly parameters: TypeTable | undefined
}

export interface MetricTable {
  readonly byName: ReadonlyMap<string | null, Metric>
  /** Undefined for an alias that several metrics claim. */
  readonly byAlias: ReadonlyMap<string, Metric | undefined>
}

/** A host application's state, which is JSON. */
export const isStateTopic = (topic: string): boolean => topic.split('/').at(-2) === 'STATE' && topic.split('/').at(-3) === NAMESPACE

/** Undefined for a message that depends on no birth. */
export function birthTopicOf(topic: string): string | undefined {
  const birth = topic.replace(/\/(?:(N)(?:DATA|CMD|DEATH)|(D)(?:DATA|CMD|DEATH)(\/[^/]*))(\/[^/]*)$/, '/$1$2BIRTH$3$4')
  return birth === topic ? undefined : birth
}

/** Filters that match at least the births of all messages that `filter` matches. */
export function birthFiltersOf(filter: string): readonly string[] {
  const levels = filter.split('/')
  const start = levels.indexOf(NAMESPACE) + 1
  if (start === 0) return [levels.map((level) => level.replace(AFTER_BIRTH, '$1BIRTH')).join('/')]
  const [group = '+', , node = '+', device = '+'] = levels.slice(start).filter((level) => level !== '#')
  const prefix = [...levels.slice(0, start), group].join('/')
  return [`${prefix}/NBIRTH/${node}`, `${prefix}/DBIRTH/${node}/${device}`]
}

export class MetricTableCache {
  readonly #tables = new Map<string, MetricTable>()
  #characters = 0

  of(definitions: string): MetricTable {
    const cached = this.#tables.get(definitions)
    if (cached !== undefined) return cached
    if (this.#characters > CACHED_CHARACTERS.max) {
      this.#tables.clear()
      this.#characters = 0
    }
    const table = tableOf(JSON.parse(definitions))
    this.#tables.set(definitions, table)
    this.#characters += definitions.length + CACHED_CHARACTERS.perEntry
    return table
  }
}

function tableOf(definitions: readonly Definition[]): MetricTable {
  const [byName, byAlias] = [new Map<string | null, Metric>(), new Map<string, Metric | undefined>()]
  for (const [name, alias, type, members, properties, parameters] of definitions) {
    const metric = {
      name,
      type,
      members: members.length === 0 ? undefined : tableOf(members),
      properties: typesOf(properties),
      parameters: typesOf(parameters),
    }
    byName.set(name, metric)
    byAlias.set(alias, byAlias.has(alias) && byAlias.get(alias)?.name !== name ? undefined : metric)
  }
  return { byName, byAlias }
}

function typesOf(list: TypeList = []): TypeTable | undefined {
  if (list.length === 0) return undefined
  const types = new Map<string | null, ReturnType<TypeTable['get']>>()
  for (const [name, type, nested] of list) {
    const isAmbiguous = types.has(name) && (types.get(name)?.type !== type || nested !== undefined)
    types.set(name, isAmbiguous ? undefined : { type, nested: typesOf(nested) })
  }
  return types
}
