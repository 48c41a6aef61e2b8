// SPDX-License-Identifier: Apache-2.0
// Sparkplug births, which define the names, aliases and data types that later messages may omit.
//
//   topic := [PREFIX '/'] 'spBv1.0' '/' GROUP '/' TYPE '/' NODE ['/' DEVICE]        A link or bridge may add the prefix.
import type { Decoded } from '../payload.ts'

const NAMESPACE = 'spBv1.0'
const AFTER_BIRTH = /^([ND])(?:DATA|CMD|DEATH)$/
/** Bounds the parsed definitions that are cached. Each entry counts as its text plus a fixed overhead. */
const CACHED_CHARACTERS = { max: 8 * 1024 * 1024, perEntry: 200 } as const

/** Connectors store lists of these as JSON. `members` are those of a template. */
type Definition = readonly [name: string, alias: string, type: string, members: readonly Definition[]]

type DecodedMetrics = { metrics?: { name: string; alias?: number; type: string; value: DecodedMetrics | null }[] }

interface Metric {
  readonly name: string
  readonly type: string
  readonly members: MetricTable | undefined
}

export interface MetricTable {
  readonly byName: ReadonlyMap<string, Metric>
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

/** Equal for births that differ only in their values. A birth that cannot be decoded defines nothing, but still replaces its predecessor. */
export const definitionsOf = (birth: Decoded): string => JSON.stringify('value' in birth ? listOf(birth.value as DecodedMetrics) : [])

const listOf = (parent: DecodedMetrics | null): readonly Definition[] =>
  parent?.metrics?.map(({ name, alias, type, value }) => [name, String(alias ?? ''), type, listOf(value)]) ?? []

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
  const [byName, byAlias] = [new Map<string, Metric>(), new Map<string, Metric | undefined>()]
  for (const [name, alias, type, members] of definitions) {
    const metric = { name, type, members: members.length === 0 ? undefined : tableOf(members) }
    byName.set(name, metric)
    byAlias.set(alias, byAlias.has(alias) && byAlias.get(alias)?.name !== name ? undefined : metric)
  }
  return { byName, byAlias }
}
