// SPDX-License-Identifier: Apache-2.0
// What somebody who mistyped a name, or knows it from another broker, most likely meant.
import { habitOf } from './habits.ts'

/** Mistakes in one input that are worth a suggestion: each compares a name with all known ones. */
export const SUGGESTIONS_MAX = 20

/** Above it a path is not worth comparing: whoever wrote it did not mistype. */
const LENGTH_MAX = 100

/**
 * The known path nearest to `path`: by spelling, by the same words in another order, one that ends in the same name in another section, or what
 * other brokers call so. Undefined when none is near.
 */
export function nearest(path: string, known: readonly string[]): string | undefined {
  if (path.length > LENGTH_MAX) return undefined
  const written = path.toLowerCase().replaceAll('-', '_')
  let best: string | undefined
  let bestDistance = Number.POSITIVE_INFINITY
  // Kafka's keys have names that those of MQTT have too, here or at other brokers. Who means one of them says so.
  const candidates = mistakes(written.slice(0, KAFKA.length), KAFKA) <= 2 ? known : known.filter((other) => !isShadow(other))
  for (const candidate of candidates) {
    const distance = mistakes(written, candidate)
    if (distance < bestDistance) {
      best = candidate
      bestDistance = distance
    }
  }
  // A name that is right but for its section, or one letter, was not learned elsewhere.
  const habit = bestDistance <= 1 ? undefined : habitOf(lastName(written))
  return habit !== undefined && known.includes(habit) ? habit : best
}

const KAFKA = 'kafka.'

const isShadow = (path: string): boolean => /^kafka\.(port|tls_port|bind|connections_max|topic)$/.test(path)

/** Mistakes between the two; Infinity when they are so many that the one was not meant to be the other. */
function mistakes(path: string, candidate: string): number {
  const whole = distanceIfNear(path, candidate)
  if (whole <= Math.max(2, path.length / 4)) return whole
  const [name, candidateName] = [lastName(path), lastName(candidate)]
  const inName = Math.min(distanceIfNear(name, candidateName), inOrder(name) === inOrder(candidateName) ? 1 : Number.POSITIVE_INFINITY)
  const elsewhere = path.slice(0, -name.length) === candidate.slice(0, -candidateName.length) ? 0 : 1
  // Being in the wrong section counts as one mistake.
  return inName <= name.length / 4 ? inName + elsewhere : Number.POSITIVE_INFINITY
}

/** Spares the comparison when the lengths alone differ by more than `mistakes` accepts. */
const distanceIfNear = (written: string, candidate: string): number =>
  Math.abs(written.length - candidate.length) > Math.max(2, written.length / 4)
    ? Number.POSITIVE_INFINITY
    : editDistance(written, candidate)

const lastName = (path: string): string => path.slice(path.lastIndexOf('.') + 1)

/** 'max_connections' and 'connections_max' are the same words. */
const inOrder = (name: string): string => name.split('_').sort().join('_')

/** Insertions, deletions, replacements and swaps of neighbours that turn one word into the other. */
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
