// SPDX-License-Identifier: Apache-2.0
// Compares two versions of the topic settings. Intent is read from the difference alone, so that a request, a reload and a restart with
// another file are all judged alike (D-2702).
import { isSame } from '#base/config/same-value'
import { covers, filterLevels } from '#base/filter-relation'
import type { Limit } from './limit.ts'
import type { PolicyRow } from './policy-inputs.ts'
import { type ResolvedTopic, rowId, type TopicPolicy } from './topic-policy.ts'

/** Filters that cover every topic whose settings may differ. */
export function changedFilters(a: TopicPolicy, b: TopicPolicy): readonly string[] {
  if (!isSame(a.inputs.defaults, b.inputs.defaults) || !isSame(a.inputs.archives, b.inputs.archives))
    return ['#', ...filtersOf([a, b]).filter((filter) => filter.startsWith('$'))]
  const keptIn = (own: TopicPolicy, other: TopicPolicy) => own.inputs.rows.filter((row) => isSame(row, other.versionOf(row)))
  const [keptInA, keptInB] = [keptIn(a, b), keptIn(b, a)]
  const unmoved = new Set(keptInA.flatMap((row, at) => (isSame(row, keptInB[at]) ? [row, keptInB[at]] : [])))
  return [...a.inputs.rows, ...b.inputs.rows].filter((row) => !unmoved.has(row)).map(({ filter }) => filter)
}

export const filtersOf = (policies: readonly TopicPolicy[]): readonly string[] =>
  policies.flatMap(({ inputs }) => inputs.rows.map(({ filter }) => filter))

/**
 * Whether the operator asked for a topic's lower `limit`, as opposed to its being a side effect. That takes a new value, either where the
 * `previous` limit came from, or in a row that is at least as specific as the rows that it overrides.
 */
export function isRequested(before: ResolvedTopic, previous: Limit, after: ResolvedTopic, { source }: Limit): boolean {
  switch (source.kind) {
    case 'default':
      return previous.source.kind === 'default' && !after.policy.inputs.unset.some((key) => key === source.key)
    case 'archive': {
      const [was, is] = [before, after].map(({ policy }) => policy.inputs.archives.find(({ name }) => name === source.name)?.maxAge)
      return was !== is && previous.source.kind !== 'row' && before.own('archive') === after.own('archive')
    }
    case 'row': {
      const { row, key } = source
      if (before.policy.versionOf(row)?.[key] === row[key]) return false
      const isSameRow = (other: PolicyRow | undefined): boolean => other !== undefined && rowId(other) === rowId(row)
      if (previous.source.kind === 'row' && isSameRow(previous.source.row)) return true
      // A Kafka topic's own config is more specific than a new limit whose filter does not spell out the topic's name.
      if (previous.source.kind === 'kafka' && before.policy.versionOf(row)?.[key] === undefined && /^[#+]/.test(row.filter)) return false
      const overridden = [before.deciderOf(key), before.own('archive') === undefined ? undefined : before.deciderOf('archive')]
      return overridden.every((other) => !other || isSameRow(other) || covers(filterLevels(other.filter), filterLevels(row.filter)))
    }
    case 'kafka':
    case 'quota':
    case 'none':
      return false
  }
}
