// SPDX-License-Identifier: Apache-2.0
// What one command of `robustmq ctl` is: the route of the admin API that it calls, what it takes, and what it shows. Parsing, help, completion and output
// all go by these values.

/** How a word of the command line becomes a value of the request. An array holds the words that are accepted. */
export type Form =
  | 'text'
  | 'number'
  /** Name of a file, whose text is the value. */
  | 'file'
  /** Takes no value. */
  | 'flag'
  /** Takes no value and gives false, where the API means yes by default. */
  | 'no'
  /** NAME=VALUE, any number of times: pairs in order. */
  | 'pairs'
  /** KEY=VALUE, any number of times: the keys of a table. */
  | 'table'
  /** Any number of times: keys of a table that are to have no value. */
  | 'absent'
  /** Any number of times. */
  | 'list'
  | 'numbers'
  /** Takes no value: the password is asked for. */
  | 'secret'
  | readonly string[]

interface Field {
  /** Place of the value in the request: 'path.clientId', 'query.limit', 'body.properties.contentType'. */
  readonly to: string
  readonly text: string
  readonly form: Form
}

/** A word without an option, known by its place. */
export interface Operand extends Field {
  readonly name: string
  /** Only the last ones may be left out. */
  readonly isOptional: boolean
}

export interface Option extends Field {
  /** Without dashes. */
  readonly name: string
  /** What its value is called in the help; '' when it takes none. */
  readonly value: string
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

export const operand = (name: string, to: string, text: string, form: Form = 'text'): Operand => ({
  name,
  to,
  text,
  form,
  isOptional: false,
})

/** `written`: 'username NAME', or 'retain' alone for what takes no value. */
export function option(written: string, to: string, text: string, form?: Form): Option {
  const [name = '', value = ''] = written.split(' ')
  return { name, value, to, text, form: form ?? (value === '' ? 'flag' : 'text') }
}

/** `written`: 'CLIENT clientId', 'OUT inFlight.out number'. */
export function columns(...written: readonly string[]): readonly Column[] {
  return written.map((text) => {
    const [heading = '', path = '', form = 'text'] = text.split(' ')
    return { heading: heading.replaceAll('_', ' '), path, form: form as Column['form'] }
  })
}
