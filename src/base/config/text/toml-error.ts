// SPDX-License-Identifier: Apache-2.0
// Explains TOML syntax errors. Messages never repeat a value, since the line may hold a password.
import { equivalentKey } from './foreign-names.ts'
import { findStray } from './stray-character.ts'
import { tomlLocations } from './toml-lines.ts'

export interface TomlSyntaxError {
  /** One-based. */
  readonly line: number
  readonly problem: string
}

/** `line` and `message` come from the parser. */
export function explainSyntaxError(text: string, line: number, message: string): TomlSyntaxError {
  const stray = findStray(text)
  if (stray !== undefined && stray.line <= line) return stray
  const written = text.split(/\r?\n/)[line - 1] ?? ''
  const problem =
    foreignFormat(text, written) ?? commonError(text, line, written, message) ?? message.replace('Invalid TOML document: ', '')
  return { line, problem }
}

const SHAPE = 'the configuration is TOML: a [section] on a line of its own, and key = value on those below it'

function foreignFormat(text: string, line: string): string | undefined {
  if (/^\s*\{/.test(text)) return `this looks like JSON; ${SHAPE}`
  if (/^\s*(```|~~~)/.test(line)) return 'the fence of a code block, as copied from a document: delete this line'
  if (/^\s*</.test(text)) return `this looks like a web page or XML; ${SHAPE}`
  if (/^\s*;/.test(line)) return 'a comment begins with #, not with ;'
  if (/^\s*(---\s*$|- |["']?[\w.-]+["']?\s*:(\s|$))/.test(line)) return `this looks like YAML; ${SHAPE}`
  if (/^[^"'#]*\{\s*$/.test(line) && !line.includes('=')) return `this looks like the configuration of another program; ${SHAPE}`
  const [, word = ''] = /^\s*([A-Za-z]\w*)\s+[^\s=]/.exec(line) ?? []
  if (word === '' || /^\s*\w+\s[^"']*=/.test(line)) return undefined
  const here = word === 'allow_anonymous' ? 'security.allow_anonymous' : equivalentKey(word)
  return here === undefined
    ? `an equals sign is missing; ${SHAPE}`
    : `"${word}" is written as in the configuration of Mosquitto; what it sets is ${here} here, and ${SHAPE}`
}

function commonError(text: string, line: number, written: string, message: string): string | undefined {
  if (message.includes('redefine')) return redefinition(text, line)
  if (message.includes('escape'))
    return 'in double quotes a backslash begins an escape: write a path with / or in single quotes, and a backslash that is meant as \\\\'
  const [, name, value = ''] = /^\s*([\w.'" -]+?)\s*=\s*(.*)$/.exec(written) ?? []
  if (name === undefined) return undefined
  // A base64 secret that slipped onto a line of its own looks like a key with an equals sign.
  const key = /^=?$/.test(value) && /[A-Z\d]/.test(name) ? 'key' : name
  if (/^(#|$)/.test(value)) return `${key} has no value; for an empty string write ${key} = ""`
  if (/^(true|false)\b/i.test(value)) return 'true and false are written in lower case, with nothing after them'
  if (/^[^"'[{]/.test(value)) return `strings, durations, sizes and addresses must be quoted: ${key} = "…"`
  if (/^"[^"]*$|^'[^']*$/.test(value)) return 'the closing quote is missing'
  return undefined
}

/** Describes a duplicate section or key, with the line of the first definition. */
function redefinition(text: string, line: number): string | undefined {
  const places = tomlLocations(text)
  const second = places.find((place) => place.line === line)
  const first = places.find(({ path }) => path === second?.path)
  if (second === undefined || first === undefined || first === second) return undefined
  if (second.isHeader) return `[${second.path}] begins on line ${first.line} already: put all its keys there`
  return `${second.path} is set on line ${first.line} already: delete one of the two lines`
}
