// SPDX-License-Identifier: Apache-2.0
// The effects that configuration keys declare for their own changes.
import type { KeyRisk } from '#base/config/key-risk'
import { isSame } from '#base/config/same-value'
import { type Config, keysOf, SCHEMA, tablesOf } from '#base/config/schema'
import type { Effect } from './effect.ts'

export interface ChangedKey {
  readonly path: string
  readonly risk: KeyRisk
  readonly before: unknown
  readonly after: unknown
  /** "KEY changes from A to B". */
  readonly text: string
}

const PLACES = [...keysOf(SCHEMA), ...tablesOf(SCHEMA)]

/** The keys and lists among `paths` whose values differ. */
export function changedKeys(before: Config, after: Config, paths: readonly string[]): readonly ChangedKey[] {
  return PLACES.filter(({ path }) => paths.includes(path)).flatMap((place) => {
    const { path, names } = place
    const [was, is] = [before, after].map((config) =>
      names.reduce<unknown>((section, name) => Reflect.get(section as object, name), config),
    )
    if (isSame(was, is)) return []
    const text =
      'key' in place ? `${path} changes from ${place.key.format(was)} to ${place.key.format(is)}` : `the [[${path}]] tables change`
    return { path, risk: ('key' in place ? place.key : place.tables).risk, before: was, after: is, text }
  })
}

/** None for the inputs of the topic resolver and of the access check. */
export const declaredEffects = ({ risk, before, after, text }: ChangedKey): readonly Effect[] =>
  typeof risk === 'object' && risk.applies(before, after) ? [{ kind: risk.kind, message: `${text}, so ${risk.consequence}` }] : []
