// SPDX-License-Identifier: Apache-2.0
// A message's user properties as a CEL map. A name can repeat, as a RocketMQ message's keys do: the map has its last value, and
// comparisons ask for all of them.
import { groupBy } from '#base/collection/group-by'

type Entries = readonly (readonly [name: string, value: string])[]

/** Holds the entries by name, in a map that has a repeated one. Expressions cannot see a symbol. */
const ENTRIES = Symbol('entries')

type PropertyMap = Readonly<Record<string, string>> & { readonly [ENTRIES]?: ReadonlyMap<string, Entries> }

export function propertyMapOf(entries: Entries): PropertyMap {
  const map = Object.fromEntries(entries)
  return Object.keys(map).length === entries.length ? map : Object.assign(map, { [ENTRIES]: groupBy(entries, ([name]) => name) })
}

/** Undefined unless `map` is from `propertyMapOf` and has a repeated name. */
export const entriesOf = (map: unknown, name: unknown): Entries | undefined => (map as PropertyMap | null)?.[ENTRIES]?.get(String(name))
