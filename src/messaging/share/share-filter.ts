// SPDX-License-Identifier: Apache-2.0
// Parses the name of a shared subscription (MQTT 5 section 4.8.2).
//
//   name := '$share/' group '/' filter          group: at least one character, none of '/' '+' '#' [MQTT-4.8.2-1] [MQTT-4.8.2-2]
import { hasWildcard, isValidFilter } from '#base/topic-filter'

export interface SharedFilter {
  /** The full name, which identifies the group: the same share name with another filter is a separate group. */
  readonly name: string
  readonly group: string
  /** The topic filter. */
  readonly filter: string
}

const PREFIX = '$share/'

export const isShared = (filter: string): boolean => filter.startsWith(PREFIX)

/** Undefined when the name is not well-formed. */
export function parseShared(name: string): SharedFilter | undefined {
  if (!isShared(name)) return undefined
  const end = name.indexOf('/', PREFIX.length)
  if (end <= PREFIX.length) return undefined
  const group = name.slice(PREFIX.length, end)
  const filter = name.slice(end + 1)
  if (hasWildcard(group) || !isValidFilter(filter) || isShared(filter)) return undefined
  return { name, group, filter }
}
