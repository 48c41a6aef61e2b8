// SPDX-License-Identifier: Apache-2.0
// Makes untrusted text safe for a terminal. Invisible and control characters in client ids, topics and payloads are escaped, so they
// cannot move the cursor, change colours or forge lines.
import { stringifyValue } from '#base/value/json'

/** Control characters (C0, DEL, C1), bidirectional marks, invisible characters, line separators, tags and lone surrogates. */
const UNPRINTABLE =
  /[\p{Cc}\u00ad\u061c\u115f\u1160\u180e\u200b-\u200f\u2028-\u202e\u2060-\u206f\u3164\ufeff\uffa0\ufff0-\ufffb\u{e0000}-\u{e0fff}]|\p{Cs}/gu
const NAMED: ReadonlyMap<string, string> = new Map([
  ['\n', '\\n'],
  ['\r', '\\r'],
  ['\t', '\\t'],
])

export const printable = (text: string): string => text.replace(UNPRINTABLE, (character) => NAMED.get(character) ?? escapeOf(character))

/** Reverses `printable`. A doubled backslash stands for one. */
export const unescaped = (text: string): string =>
  text
    .replace(/\\(?:[\\nrt]|x\p{AHex}{2}|u\p{AHex}{4}|u\{\p{AHex}{5}\})/gu, (sequence) =>
      sequence.length === 2 ? JSON.parse(`"${sequence}"`) : String.fromCodePoint(Number.parseInt(sequence.replace(/^..\{?/, ''), 16)),
    )
    .replace(/\p{Cs}/gu, '\ufffd')

/** One line of JSON. The escapes are JSON's own, so parsing returns the original value. */
export const printableJson = (value: unknown): string =>
  stringifyValue(value ?? null).replace(UNPRINTABLE, (character) =>
    Array.from({ length: character.length }, (_, at) => unit(character.charCodeAt(at))).join(''),
  )

const escapeOf = (character: string): string => {
  const code = character.codePointAt(0) ?? 0
  return code < 0x100 ? `\\x${code.toString(16).padStart(2, '0')}` : code < 0x10000 ? unit(code) : `\\u{${code.toString(16)}}`
}

const unit = (code: number): string => `\\u${code.toString(16).padStart(4, '0')}`

/** Double-width characters: East Asian scripts and emoji. */
const WIDE =
  /[\u1100-\u115f\u2e80-\u303e\u3041-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\uffe0-\uffe6\u{20000}-\u{3fffd}]|\p{Emoji_Presentation}/u
const WITHOUT_WIDTH = /[\p{Mn}\p{Me}]/u
const ASCII = /^[ -~]*$/

const cellsOf = (character: string): number => (WITHOUT_WIDTH.test(character) ? 0 : WIDE.test(character) ? 2 : 1)

/** The display width of escaped text, in terminal cells. */
export function widthOf(text: string): number {
  if (ASCII.test(text)) return text.length
  let width = 0
  for (const character of text) width += cellsOf(character)
  return width
}

/** Truncates escaped text to `width` cells, ending with an ellipsis. */
export function truncate(text: string, width: number): string {
  if (widthOf(text) <= width) return text
  let kept = ''
  let left = width - 1
  for (const character of text) {
    left -= cellsOf(character)
    if (left < 0) break
    kept += character
  }
  return `${kept}…`
}
