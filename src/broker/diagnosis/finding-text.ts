// SPDX-License-Identifier: Apache-2.0
// Builds findings, and words the lists and counts in them.
import type { Finding } from '../connection/client-inspector.ts'
import { differenceOf } from './topic-difference.ts'

const finding =
  (kind: Finding['kind']) =>
  (code: string, text: string, advice?: string, sinceMs?: number): Finding => ({ kind, code, text, ...(advice && { advice }), sinceMs })

export const FINDING = Object.freeze({ cause: finding('cause'), hint: finding('hint'), good: finding('good') })

export const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`

const LISTED_MAX = 8
const COMPARED_MAX = 20_000

/** The first few items, and the number of the others. */
export const listed = (items: readonly (string | number)[]): string =>
  items.slice(0, LISTED_MAX).join(', ') + (items.length > LISTED_MAX ? ` and ${items.length - LISTED_MAX} more` : '')

export const quoted = (names: Iterable<string>): string => listed(Array.from(new Set(names), (name) => `'${name}'`))

/** A sentence, with a leading space, about a name that is easily mistaken for `wanted`. Empty if there is none. */
export function similarName(wanted: string, names: Iterable<string>): string {
  let count = 0
  for (const name of names) {
    const difference = differenceOf(name, wanted)
    if (difference !== undefined) return ` There is '${name}', which differs ${difference}.`
    if (++count === COMPARED_MAX) break
  }
  return ''
}
