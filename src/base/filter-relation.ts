// SPDX-License-Identifier: Apache-2.0
// Containment and overlap of topic filters.
//
// A topic has at least one level, and one that begins with '$' is never matched by a leading wildcard [MQTT-4.7.2-1].

/** A filter split into levels, normalized so that the levels before '#' always form a valid topic pattern. */
export type FilterLevels = readonly string[]

export function filterLevels(filter: string): FilterLevels {
  // Equivalent forms, because a topic cannot be empty.
  if (filter === '#') return ['+', '#']
  if (filter === '/#') return ['', '+', '#']
  return filter.split('/')
}

/** Whether every topic that matches `inner` matches `outer`. */
export function covers(outer: FilterLevels, inner: FilterLevels): boolean {
  for (let at = 0; ; at++) {
    const level = outer[at]
    const other = inner[at]
    // '#' includes the level above it (MQTT 5 section 4.7.1.2).
    if (level === '#') return true
    if (level === undefined || other === undefined) return level === other
    if (level === '+' ? other === '#' || (at === 0 && other.startsWith('$')) : level !== other) return false
  }
}

/** Whether some topic matches both. */
export function overlaps(a: FilterLevels, b: FilterLevels): boolean {
  for (let at = 0; ; at++) {
    const level = a[at]
    const other = b[at]
    if (level === '#' || other === '#') return true
    if (level === undefined || other === undefined) return level === other
    if (level === '+' || other === '+') {
      if (at === 0 && (level.startsWith('$') || other.startsWith('$'))) return false
    } else if (level !== other) return false
  }
}

/** The filter of the topics that match both, which must overlap. */
export function intersection(a: FilterLevels, b: FilterLevels): FilterLevels {
  const levels: string[] = []
  for (let at = 0; ; at++) {
    const level = a[at]
    const other = b[at]
    if (level === undefined || other === undefined) return levels
    if (level === '#' || other === '#') return [...levels, ...(level === '#' ? b : a).slice(at)]
    levels.push(level === '+' ? other : level)
  }
}
