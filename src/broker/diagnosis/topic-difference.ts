// SPDX-License-Identifier: Apache-2.0
// Finds easily overlooked differences between a filter and a topic, such as letter case.
import { matches } from '#base/topic-filter'

/** Each kind of difference, with a normalization that removes it. */
const DIFFERENCES: readonly (readonly [name: string, without: (text: string) => string])[] = [
  ['in upper and lower case', (text) => text.toLowerCase()],
  ['by a slash at the beginning', (text) => text.replace(/^\/+/, '')],
  ['by a slash at the end', (text) => text.replace(/(?<=[^/])\/+$/, '')],
  [
    'by blanks',
    (text) =>
      text
        .split('/')
        .map((level) => level.trim())
        .join('/'),
  ],
]

/** Describes why a filter (or topic) narrowly fails to match a topic. Undefined if it matches, or differs more substantially. */
export function differenceOf(filter: string, topic: string): string | undefined {
  if (matches(filter, topic)) return undefined
  if (!fits(filter, topic, DIFFERENCES)) {
    if (matches(`${filter}/#`, topic)) return 'by its levels: the topic has more'
    return matches(filter, `${topic}/-`) ? 'by its levels: the topic has fewer' : undefined
  }
  const isNeeded = (difference: (typeof DIFFERENCES)[number]): boolean => {
    const others = DIFFERENCES.filter((other) => other !== difference)
    return !fits(filter, topic, others)
  }
  const needed = DIFFERENCES.filter(isNeeded)
  return needed.map(([name]) => name).join(' and ') || undefined
}

function fits(filter: string, topic: string, without: typeof DIFFERENCES): boolean {
  const plain = (text: string): string => without.reduce((rest, [, strip]) => strip(rest), text)
  return matches(plain(filter), plain(topic))
}
