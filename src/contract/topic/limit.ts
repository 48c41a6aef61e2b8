// SPDX-License-Identifier: Apache-2.0
// A limit on a topic's messages, with the setting that it comes from.
import { SCHEMA, snakeCase } from '#base/config/schema'
import { formatDuration } from '#base/config/text/duration'
import { formatSize } from '#base/config/text/size'
import type { TopicRow } from '#base/config/topic-table'
import { DEFAULT_KEYS, type PolicyRow, type TopicDefaults } from './policy-inputs.ts'

export type SettingKey = Exclude<keyof TopicRow, 'filter' | 'inherit'>

export const SETTING_KEYS = Object.keys(SCHEMA.entries.topic.columns).filter(
  (key) => key !== 'filter' && key !== 'inherit',
) as readonly SettingKey[]

export type Source =
  | { readonly kind: 'row'; readonly row: PolicyRow; readonly key: SettingKey }
  | { readonly kind: 'default'; readonly key: keyof TopicDefaults }
  | { readonly kind: 'archive'; readonly name: string }
  | { readonly kind: 'kafka'; readonly key: string }
  | { readonly kind: 'quota' }
  | { readonly kind: 'none' }

export interface Limit {
  /** Milliseconds, bytes or messages; Infinity for no limit. */
  readonly value: number
  readonly source: Source
  /** The id of the held change, if the limit is from the settings before it. */
  readonly heldBy?: string
}

export const NO_LIMIT: Limit = Object.freeze({ value: Number.POSITIVE_INFINITY, source: { kind: 'none' } as const })

/** The highest `max_age`, which stands for unlimited retention. */
export const AGE_MS_MAX = 36_500 * 86_400_000

/** `lower` and `higher` return the first of two equal limits. */
export const lower = (a: Limit, b: Limit): Limit => (b.value < a.value ? b : a)
export const higher = (a: Limit, b: Limit): Limit => (b.value > a.value ? b : a)

/** The form in which the logs take a limit. */
export const zeroIfNone = (value: number): number => (Number.isFinite(value) ? value : 0)

export type Unit = 'ms' | 'bytes' | 'messages'

export function formatLimit(value: number, unit: Unit): string {
  if (!Number.isFinite(value)) return 'unlimited'
  return unit === 'ms' ? formatDuration(value) : unit === 'bytes' ? formatSize(value) : String(value)
}

/** Ends the sentence about a lowered limit on stored messages. The deletion of a held change waits for its confirmation. */
export const deletionText = (unit: Unit, isHeld: boolean): string =>
  `; ${unit === 'ms' ? 'older messages' : 'the oldest messages beyond it'} are ${isHeld ? 'then deleted' : 'deleted now,'} permanently`

/** Ends a sentence about a limit that spares them. */
export const EXCEPT_UNREAD = ', except for unread messages'

export const describeRow = ({ name, filter }: PolicyRow): string =>
  name === undefined ? `the [[topic]] table '${filter}'` : `the topic settings '${name}'`

export function describeSource(source: Source): string {
  switch (source.kind) {
    case 'row':
      return `${snakeCase(source.key)} of ${describeRow(source.row)}`
    case 'default':
      return DEFAULT_KEYS[source.key]
    case 'archive':
      return `max_age of the archive '${source.name}'`
    case 'kafka':
      return `${source.key} of the Kafka topic`
    case 'quota':
      return 'stored_bytes of the tenant'
    case 'none':
      return 'not set'
  }
}
