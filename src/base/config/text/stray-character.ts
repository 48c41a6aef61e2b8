// SPDX-License-Identifier: Apache-2.0
// Detects invisible and lookalike characters pasted from web pages and documents.

export interface StrayCharacter {
  /** One-based. */
  readonly line: number
  /** Which character, and what to write instead. */
  readonly problem: string
}

/** Matches a comment, a terminated string, a run of plain ASCII, or one character. */
const TOKEN = /#[^\n]*|"""(?:[^\\]|\\.)*?"""|'''.*?'''|"(?:[^"\\\n]|\\[^\n])*"|'[^'\n]*'|[\t\n\r\x20\x21\x24-\x26\x28-\x7e]+|./gsu

/** Excludes joiners, which some scripts and emoji need. */
const INVISIBLE = /[\u00a0\u00ad\u2007\u200b\u200e\u200f\u202a-\u202f\u2060\u2066-\u2069\ufeff]/u

/** Finds an invisible character, which would silently change a topic or name. Intentional ones must be written as escapes. */
export const findInvisible = (text: string): StrayCharacter | undefined =>
  INVISIBLE.test(text) ? find(text, (token) => (isString(token) ? INVISIBLE.exec(token)?.[0] : strayOutside(token))) : undefined

/** Finds a non-ASCII character outside strings and comments. */
export const findStray = (text: string): StrayCharacter | undefined => find(text, strayOutside)

const isString = (token: string): boolean => token.length > 1 && (token.startsWith('"') || token.startsWith("'"))

const strayOutside = (token: string): string | undefined => (/^[^\t\n\r\x20-\x7e]$/u.test(token) ? token : undefined)

function find(text: string, strayIn: (token: string) => string | undefined): StrayCharacter | undefined {
  let line = 1
  for (const [token] of text.matchAll(TOKEN)) {
    const stray = strayIn(token)
    if (stray !== undefined) return { line: line + breaks(token.slice(0, token.indexOf(stray))), problem: describe(stray, isString(token)) }
    line += breaks(token)
  }
  return undefined
}

const breaks = (text: string): number => text.split('\n').length - 1

function describe(character: string, isInString: boolean): string {
  const code = (character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')
  if (INVISIBLE.test(character)) {
    const name = /[\u00a0\u2007\u202f]/u.test(character) ? 'a no-break space' : 'an invisible character'
    const way = isInString ? `, or \\u${code} if it is meant` : ''
    return `${name} (U+${code}), as copied from a web page: write an ordinary space or nothing in its place${way}`
  }
  const [, name, instead] = LOOKALIKES.find(([pattern]) => pattern.test(character)) ?? [undefined, undefined, undefined]
  if (name === undefined)
    return `"${character}" (U+${code}) outside of quotes: strings must be quoted, and key names use only a-z, 0-9 and _`
  return `${name} ${character} (U+${code}), as copied from a web page or document: write ${instead}`
}

const LOOKALIKES: readonly (readonly [pattern: RegExp, name: string, instead: string])[] = [
  [/[\u201c-\u201f\u2033\u00ab\u00bb\uff02\u300c-\u300f]/u, 'the typographic quote', 'the straight one, "'],
  [/[\u2018-\u201b\u2032\u00b4\uff07]/u, 'the typographic quote', 'the straight one, \' or "'],
  [/[\u2010-\u2015\u2212]/u, 'the typographic dash', '-'],
  [/[\u2000-\u200a\u205f\u3000]/u, 'the wide space', 'an ordinary one'],
  [/[\uff01-\uff5e\u3001\u3002]/u, 'the full-width character', 'its ASCII equivalent'],
]
