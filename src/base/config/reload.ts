// SPDX-License-Identifier: Apache-2.0
// Plans a configuration reload: which changes apply now and which need a restart.

import { isInheritedCount } from './group-counts.ts'
import { finalizeConfig, type LoadedConfig, type LoadOutcome } from './load.ts'
import { isSame } from './same-value.ts'
import { keysOf, SCHEMA, tablesOf } from './schema.ts'

export interface ReloadPlan {
  /** The running configuration plus the reloadable changes. Refused if those conflict with the remaining keys. */
  readonly outcome: LoadOutcome
  /** Changed keys and lists that take effect at once, in the order of the schema. */
  readonly applied: readonly string[]
  /** Changed keys that take effect with the next start. */
  readonly deferred: readonly string[]
  /** Changed keys that are recorded with the data: the next start is refused while they differ. */
  readonly fixed: readonly string[]
}

interface ReloadRule {
  readonly path: string
  readonly effect: 'applied' | 'deferred' | 'fixed'
}

const RELOAD_RULES: readonly ReloadRule[] = [
  ...keysOf(SCHEMA).map(({ path, key }): ReloadRule => ({ path, effect: key.fixed ? 'fixed' : key.reload ? 'applied' : 'deferred' })),
  ...tablesOf(SCHEMA).map(({ path, tables }): ReloadRule => ({ path, effect: tables.reload ? 'applied' : 'deferred' })),
]

export function planReload(running: LoadedConfig, next: LoadedConfig): ReloadPlan {
  const changed = RELOAD_RULES.filter(({ path }) => {
    const after = next.settings.get(path)
    // A value that the cluster supplied, such as an assigned node id, is not changed by still leaving its key out.
    if (after?.source.kind === 'default' && running.settings.get(path)?.source.kind === 'stored') return false
    return !isSame(running.settings.get(path)?.value, after?.value) && !isInheritedCount(path, after?.source.kind)
  })
  const pathsOf = (effect: ReloadRule['effect']): readonly string[] =>
    changed.filter((rule) => rule.effect === effect).map(({ path }) => path)
  const waits = new Set(RELOAD_RULES.filter(({ effect }) => effect !== 'applied').map(({ path }) => path))
  const settings = new Map(
    [...next.settings].map(([path, setting]) => [path, waits.has(path) ? (running.settings.get(path) ?? setting) : setting]),
  )
  return { outcome: finalizeConfig(settings), applied: pathsOf('applied'), deferred: pathsOf('deferred'), fixed: pathsOf('fixed') }
}
