// SPDX-License-Identifier: Apache-2.0
// What one command of `robustmq ctl` is: the route of the admin API that it calls, what it takes, and what it shows. Parsing, help, completion and output
// all go by these values.

import { option as defineOption, type Option, type Parameter, type ValueType } from '../options.ts'

/** A word without an option, known by its place. */
export interface Operand extends Parameter {
  readonly name: string
  /** Only the last ones may be left out. */
  readonly isOptional: boolean
}

/** A password that the command always needs. It is asked for, or read from standard input, and stands in no command line. */
export interface Secret {
  readonly to: string
  readonly prompt: string
  /** A new one is asked for twice. */
  readonly isNew: boolean
  /** Place of a value that makes it needless. */
  readonly unless?: string
}

export interface Column {
  readonly heading: string
  /** Of the value in an entry: 'inFlight.out'. */
  readonly path: string
  readonly form: 'text' | 'number' | 'bytes' | 'seconds' | 'ago' | 'time' | 'flag'
}

export interface Command {
  /** 'clients list', or one word alone: 'publish'. */
  readonly words: string
  /** 'GET /clients/{clientId}', below /api/v1. '' for what asks no node. */
  readonly call: string
  readonly text: string
  readonly operands: readonly Operand[]
  readonly options: readonly Option[]
  readonly secrets: readonly Secret[]
  /**
   * 'pages', 'series' (which comes in parts that are added up), 'list', 'lines' and 'events' have columns; 'lines' are a list of sentences, which no table cuts. 'one' shows all that the API says. 'nothing' says `done`. 'events' come until the
   * node or the user ends them. 'backup' saves the answer in the file of the place `local.file`, and shows what it holds.
   */
  readonly shows: 'pages' | 'series' | 'list' | 'lines' | 'events' | 'one' | 'nothing' | 'backup'
  readonly columns: readonly Column[]
  /** Said when it is done; {clientId} is the operand of that place. */
  readonly done: string
  /** Its last page, too, says where to go on: later entries may follow. */
  readonly isEndless: boolean
  /** Of a list: a word after the noun that is no verb is its operand. */
  readonly isImplied?: boolean
}

type Parts = Partial<Omit<Command, 'words' | 'call' | 'text'>>

export function command(words: string, call: string, text: string, parts: Parts = {}): Command {
  const shows = parts.shows ?? (parts.columns !== undefined ? 'list' : parts.done !== undefined ? 'nothing' : 'one')
  return { words, call, text, operands: [], options: [], secrets: [], columns: [], done: '', isEndless: false, ...parts, shows }
}

export const operand = (name: string, key: string, help: string, type: ValueType = 'text'): Operand => ({
  name,
  key,
  help,
  type,
  isOptional: false,
})

const SHORT_NAMES: Readonly<Record<string, string>> = { config: '-c ', output: '-o ', help: '-h ', limit: '-n ' }

/** `usage` is 'username NAME', or just 'retain' for a flag. `key` is the request field: 'query.limit', 'body.properties.contentType'. */
export function option(usage: string, key: string, help: string, type?: ValueType): Option {
  const [name = ''] = usage.split(' ')
  return defineOption(key, `${SHORT_NAMES[name] ?? ''}--${usage}`, help, type)
}

/** `written`: 'CLIENT clientId', 'OUT inFlight.out number'. */
export function columns(...written: readonly string[]): readonly Column[] {
  return written.map((text) => {
    const [heading = '', path = '', form = 'text'] = text.split(' ')
    return { heading: heading.replaceAll('_', ' '), path, form: form as Column['form'] }
  })
}
