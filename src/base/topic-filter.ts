// SPDX-License-Identifier: Apache-2.0
// Topic names and filters of the platform: levels separated by '/', '+' for one level, '#' for the rest (MQTT 5 section 4.7).

/** A filter without wildcards names exactly one topic. */
export const hasWildcard = (filter: string): boolean => filter.includes('+') || filter.includes('#')

const isWholeLevel = (filter: string, at: number): boolean =>
  (at === 0 || filter[at - 1] === '/') && (at === filter.length - 1 || filter[at + 1] === '/')

/** Whether wildcards stand alone in their level and '#' is last [MQTT-4.7.1-1] [MQTT-4.7.1-2]. Encoding and length are the codec's concern. */
export function isValidFilter(filter: string): boolean {
  if (filter.length === 0) return false
  for (let at = filter.indexOf('+'); at !== -1; at = filter.indexOf('+', at + 1)) if (!isWholeLevel(filter, at)) return false
  const hash = filter.indexOf('#')
  return hash === -1 || (hash === filter.length - 1 && isWholeLevel(filter, hash))
}

/** Protocols store records of their own format under this prefix. No client may publish or subscribe there. */
export const INTERNAL_TOPIC_PREFIX = '$robustmq-internal/'

export const isInternalTopic = (topicOrFilter: string): boolean => topicOrFilter.startsWith(INTERNAL_TOPIC_PREFIX)

/** MQTT and the record format use a 16-bit length. */
export const TOPIC_BYTES_MAX = 65_535

/** Wildcards, NUL, and lone surrogates, which cannot be encoded as UTF-8. */
const NOT_IN_TOPIC = /[+#\0\p{Surrogate}]/u

/** Whether `topic` is a valid topic name for publishing. */
export const isValidTopic = (topic: string, levelsMax: number): boolean =>
  topic !== '' && !NOT_IN_TOPIC.test(topic) && Buffer.byteLength(topic) <= TOPIC_BYTES_MAX && countLevels(topic) <= levelsMax

/** Whether a topic matches a filter. A leading wildcard never matches a topic that begins with '$' [MQTT-4.7.2-1]. */
export function matches(filter: string, topic: string): boolean {
  if (topic.startsWith('$') && (filter.startsWith('+') || filter.startsWith('#'))) return false
  let f = 0
  let t = 0
  for (;;) {
    const fEnd = levelEnd(filter, f)
    if (fEnd - f === 1 && filter[f] === '#') return true
    if (t > topic.length) return false
    const tEnd = levelEnd(topic, t)
    if (!(fEnd - f === 1 && filter[f] === '+') && filter.slice(f, fEnd) !== topic.slice(t, tEnd)) return false
    f = fEnd + 1
    t = tEnd + 1
    if (f > filter.length) return t > topic.length
  }
}

const levelEnd = (text: string, from: number): number => {
  const at = text.indexOf('/', from)
  return at === -1 ? text.length : at
}

export function countLevels(filter: string): number {
  let levels = 1
  for (let at = filter.indexOf('/'); at !== -1; at = filter.indexOf('/', at + 1)) levels++
  return levels
}

/** The levels before the first wildcard, with the slash after them: what every matching topic begins with, or equals without that slash. */
export function literalPrefix(filter: string): string {
  const levels = filter.split('/')
  const wild = levels.findIndex((level) => level === '+' || level === '#')
  return wild === -1
    ? filter
    : levels
        .slice(0, wild)
        .map((level) => `${level}/`)
        .join('')
}
