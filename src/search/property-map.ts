// SPDX-License-Identifier: Apache-2.0
// A message's user properties as a CEL map. A name can repeat, as a RocketMQ message's keys do: the map has its last value, and
// comparisons ask for all of them.
import { groupBy } from '#base/collection/group-by'

type Entries = readonly (readonly [name: string, value: string])[]

/** The entries of the maps that have a repeated name, by name. */
const REPEATED = new WeakMap<object, ReadonlyMap<string, Entries>>()

export function propertyMapOf(entries: Entries): Readonly<Record<string, string>> {
  const map = Object.fromEntries(entries)
  if (Object.keys(map).length < entries.length)
    REPEATED.set(
      map,
      groupBy(entries, ([name]) => name),
    )
  return map
}

/** Undefined unless `map` is from `propertyMapOf` and has a repeated name. */
export const entriesOf = (map: unknown, name: unknown): Entries | undefined => REPEATED.get(map as object)?.get(String(name))
