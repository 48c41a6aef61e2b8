// SPDX-License-Identifier: Apache-2.0
// "Did you mean" suggestions for unknown names.
import { equivalentKey } from './foreign-names.ts'

/** Maximum suggestions per input, since each one scans all known names. */
export const SUGGESTIONS_MAX = 20

/** A longer path is not a typo. */
const LENGTH_MAX = 100

/**
 * The closest known path by edit distance, reordered words, the same name in another section, or another broker's name for it.
 * Undefined if none is close.
 */
export function nearest(path: string, known: readonly string[]): string | undefined {
  if (path.length > LENGTH_MAX) return undefined
  const written = path.toLowerCase().replaceAll('-', '_')
  let best: string | undefined
  let bestDistance = Number.POSITIVE_INFINITY
  for (const candidate of known) {
    if (isShadowed(candidate, written)) continue
    const distance = typoDistance(written, candidate)
    if (distance < bestDistance) {
      best = candidate
      bestDistance = distance
    }
  }
  // A near-exact match takes precedence over another broker's name.
  const equivalent = bestDistance <= 1 ? undefined : equivalentKey(lastName(written))
  return equivalent !== undefined && known.includes(equivalent) ? equivalent : best
}

/** Some Kafka, AMQP and RocketMQ keys share names with MQTT keys. They are suggested only if the input mentions their section. */
function isShadowed(candidate: string, written: string): boolean {
  const section = /^(kafka\.|amqp\.|rocketmq\.)(port|tls_port|bind|connections_max|topic)$/.exec(candidate)?.[1]
  return section !== undefined && editDistance(written.slice(0, section.length), section) > 2
}

/** Infinity if the paths are too different for a typo. */
function typoDistance(path: string, candidate: string): number {
  const whole = distanceIfNear(path, candidate)
  if (whole <= Math.max(2, path.length / 4)) return whole
  const [name, candidateName] = [lastName(path), lastName(candidate)]
  const inName = Math.min(distanceIfNear(name, candidateName), sortWords(name) === sortWords(candidateName) ? 1 : Number.POSITIVE_INFINITY)
  const elsewhere = path.slice(0, -name.length) === candidate.slice(0, -candidateName.length) ? 0 : 1
  // A wrong section counts as one edit.
  return inName <= name.length / 4 ? inName + elsewhere : Number.POSITIVE_INFINITY
}

/** Skips the comparison when the lengths alone differ by more than `typoDistance` accepts. */
const distanceIfNear = (written: string, candidate: string): number =>
  Math.abs(written.length - candidate.length) > Math.max(2, written.length / 4)
    ? Number.POSITIVE_INFINITY
    : editDistance(written, candidate)

const lastName = (path: string): string => path.slice(path.lastIndexOf('.') + 1)

/** 'max_connections' and 'connections_max' are the same words. */
const sortWords = (name: string): string => name.split('_').sort().join('_')

/** Edit distance, counting an adjacent transposition as one edit. */
export function editDistance(one: string, other: string): number {
  let beforePrevious: number[] = []
  let previous = Array.from({ length: other.length + 1 }, (_, count) => count)
  for (let i = 1; i <= one.length; i++) {
    const current = [i]
    for (let j = 1; j <= other.length; j++) {
      const replaced = at(previous, j - 1) + (one[i - 1] === other[j - 1] ? 0 : 1)
      let distance = Math.min(at(previous, j) + 1, at(current, j - 1) + 1, replaced)
      const swapped = i > 1 && j > 1 && one[i - 1] === other[j - 2] && one[i - 2] === other[j - 1]
      if (swapped) distance = Math.min(distance, at(beforePrevious, j - 2) + 1)
      current.push(distance)
    }
    beforePrevious = previous
    previous = current
  }
  return at(previous, other.length)
}

const at = (row: readonly number[], index: number): number => row[index] ?? Number.POSITIVE_INFINITY
