// SPDX-License-Identifier: Apache-2.0
// How long a topic's messages live when a size limit deletes them before their age limit does.

/** The names under which an explanation lists the size limits. */
export const SIZE_LIMITS = {
  topic: 'size',
  partition: 'size of each partition',
  shared: 'size of the shared logs',
  kept: 'size of all messages kept beyond the default limits',
  tenant: 'size of the tenant',
} as const

export type SizeScope = keyof typeof SIZE_LIMITS

const AGE_LIMITS: readonly string[] = ['age', 'retention.ms']
const DELETIONS: readonly string[] = ['messages', 'consumed-messages']
/** In a nearly full log that is cut by age, the oldest message is about as old as the age limit. */
const AGE_PART_MAX = 0.99

export interface Lifetime {
  readonly ms: number
  /** The limit is not reached yet, and `ms` follows from the recent write rate. Otherwise it is the age of the oldest message. */
  readonly isEstimate: boolean
}

export interface ScopedLifetime extends Lifetime {
  readonly scope: SizeScope
}

/** A line of an explanation. */
interface ListedLimit {
  readonly name: string
  readonly removes: string
  readonly amount?: number | undefined
}

const deleting = (limits: readonly ListedLimit[], names: readonly string[]): readonly number[] =>
  limits.flatMap(({ name, removes, amount }) => (DELETIONS.includes(removes) && names.includes(name) ? (amount ?? []) : []))

/** The size limits that delete messages for good. */
export const sizeScopesOf = (limits: readonly ListedLimit[]): readonly SizeScope[] =>
  (Object.keys(SIZE_LIMITS) as SizeScope[]).filter((scope) => deleting(limits, [SIZE_LIMITS[scope]]).length > 0)

/** The shortest lifetime, with the name of its limit. Undefined if an age limit acts first. */
export function decidingLifetime(
  limits: readonly ListedLimit[],
  lifetimes: readonly ScopedLifetime[],
): (Lifetime & { readonly limit: string }) | undefined {
  const [shortest] = lifetimes.toSorted((a, b) => a.ms - b.ms)
  if (shortest === undefined || shortest.ms >= AGE_PART_MAX * Math.min(...deleting(limits, AGE_LIMITS))) return undefined
  return { limit: SIZE_LIMITS[shortest.scope], ms: shortest.ms, isEstimate: shortest.isEstimate }
}
