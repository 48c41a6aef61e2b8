// SPDX-License-Identifier: Apache-2.0
// The command line of `robustmq pub` and `robustmq sub`, read by the table of options.
import { nearest } from '#base/config/text/nearest'
import { type MessageOption, type OptionForm, optionsOf } from './message-options.ts'
import type { Qos } from './mqtt-client.ts'

export type MessageLine =
  | { readonly kind: 'command'; readonly given: Given }
  | { readonly kind: 'help' }
  | { readonly kind: 'misused'; readonly problem: string }

/** Values of options by their keys. */
export class Given {
  readonly #values: ReadonlyMap<string, unknown>

  constructor(values: ReadonlyMap<string, unknown>) {
    this.#values = values
  }

  has(key: string): boolean {
    return this.#values.has(key)
  }

  text(key: string): string | undefined {
    return this.#values.get(key) as string | undefined
  }

  number(key: string): number | undefined {
    return this.#values.get(key) as number | undefined
  }

  qos(key: string): Qos {
    return Number(this.#values.get(key) ?? 0) as Qos
  }

  texts(key: string): readonly string[] {
    return (this.#values.get(key) ?? []) as readonly string[]
  }

  pairs(key: string): readonly (readonly [string, string])[] {
    return (this.#values.get(key) ?? []) as readonly (readonly [string, string])[]
  }
}

/** `words` are those after `pub` or `sub`. */
export const parseMessageLine = (command: 'pub' | 'sub', words: readonly string[]): MessageLine =>
  parseLine(command, optionsOf(command), words)

export function parseLine(command: 'pub' | 'sub' | 'bench', options: readonly MessageOption[], words: readonly string[]): MessageLine {
  const values = new Map<string, unknown>()
  for (let at = 0; at < words.length; at++) {
    const word = words[at] ?? ''
    if (word === '--help') return { kind: 'help' }
    if (word === '-D' || word === '--property') {
      const [about = '', name = ''] = words.slice(at + 1)
      const property = options.find(({ key }) => key === `${about} ${name}`)
      if (property === undefined) return misused(`-D ${about} ${name} is no property that ${command} can set`)
      const value = property.form === 'pairs' ? `${words[at + 3]}=${words[at + 4]}` : words[at + 3]
      at += property.form === 'pairs' ? 4 : 3
      const problem = at < words.length ? take(values, property, value ?? '') : 'its value is missing'
      if (problem !== undefined) return misused(`-D ${about} ${name}: ${problem}`)
      continue
    }
    const equals = word.startsWith('--') ? word.indexOf('=') : -1
    const name = equals === -1 ? word : word.slice(0, equals)
    const option = options.find(({ names }) => names.includes(name))
    if (option === undefined) return misused(unknown(command, name, options))
    if (option.form === 'flag' && equals !== -1) return misused(`${name} takes no value`)
    const value = option.form === 'flag' ? '' : equals === -1 ? words[++at] : word.slice(equals + 1)
    if (value === undefined) return misused(`${name} needs a value: ${name} ${option.value}`)
    const problem = take(values, option, value)
    if (problem !== undefined) return misused(`${name}: ${problem}`)
  }
  return { kind: 'command', given: new Given(values) }
}

/** What is wrong with the value. */
function take(values: Map<string, unknown>, { key, form }: MessageOption, text: string): string | undefined {
  const outcome = read(form, text)
  if ('problem' in outcome) return outcome.problem
  const isList = form === 'list' || form === 'pairs'
  values.set(key, isList ? [...((values.get(key) ?? []) as readonly unknown[]), outcome.value] : outcome.value)
  return undefined
}

function read(form: OptionForm, text: string): { readonly value: unknown } | { readonly problem: string } {
  if (form === 'flag') return { value: true }
  if (form === 'text' || form === 'list') return { value: text }
  if (form === 'pairs') {
    // mqttx writes 'name: value'.
    const [, name, value] = /^(.+?)(?:=|: )(.*)$/su.exec(text) ?? []
    return name === undefined ? { problem: 'expected NAME=VALUE' } : { value: [name, value] }
  }
  if ('from' in form) {
    const number = /^\d{1,15}$/.test(text) ? Number(text) : Number.NaN
    return number >= form.from && number <= form.to ? { value: number } : { problem: `expected a number from ${form.from} to ${form.to}` }
  }
  return form.includes(text) ? { value: text } : { problem: `expected one of ${form.join(', ')}` }
}

function unknown(command: string, word: string, options: readonly MessageOption[]): string {
  if (!word.startsWith('-') && command === 'bench') return `'${word}' stands alone`
  if (!word.startsWith('-'))
    return `'${word}' stands alone; topic and message have options: robustmq ${command} -t TOPIC ${command === 'pub' ? '-m TEXT' : ''}`.trimEnd()
  const names = options.flatMap((option) => option.names).filter((name) => name.startsWith('--'))
  const known = new Map(names.map((name) => [name.slice(2).replaceAll('-', '_'), name]))
  const meant = known.get(nearest(word.replace(/^-+/, ''), [...known.keys()]) ?? '')
  return `${word} is not an option of ${command}${meant === undefined ? '' : `: did you mean ${meant}?`}`
}

const misused = (problem: string): MessageLine => ({ kind: 'misused', problem })
