// SPDX-License-Identifier: Apache-2.0
// Topics whose order is easy to get wrong, and a naive model of their tree.
import type { Random } from '#base/port/random'

/** Characters on both sides of '/', and ones that UTF-8 and UTF-16 order differently. */
const PARTS = ['a', 'a', 'a', '/', '/', '/', '-', '-', ' ', '0', 'Ａ', '😀']

export const byBytes = (a: string, b: string): number => Buffer.from(a).compare(Buffer.from(b))

export function randomTopics(random: Random, countMax: number): readonly string[] {
  const topic = (): string => Array.from({ length: random.range(1, 5) }, () => PARTS[random.range(0, PARTS.length - 1)]).join('')
  return [...new Set(Array.from({ length: countMax }, topic))]
}

export function expectedLevel(topics: readonly string[], parent: string) {
  const below = topics.filter((topic) => topic.startsWith(parent)).map((topic) => topic.slice(parent.length))
  const names = [...new Set(below.map((rest) => rest.split('/')[0] as string))].sort(byBytes)
  return names.map((name) => ({ name, hasChildren: below.some((rest) => rest.startsWith(`${name}/`)) }))
}
