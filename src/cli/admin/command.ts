// SPDX-License-Identifier: Apache-2.0
// Declares a `robustmq ctl` command: its admin API route, arguments and output. Parsing, help and completion derive from the
// declaration.

import type { Effect } from '#contract/change/effect'
import { option as defineOption, type Option, type Parameter, type ValueType } from '../options.ts'

/** A positional argument. */
export interface Operand extends Parameter {
  readonly name: string
  /** Only trailing operands may be optional. */
  readonly isOptional: boolean
}

/** A required password. It comes from a prompt or standard input, never from the command line. */
export interface Secret {
  readonly to: string
  readonly prompt: string
  /** A new password is typed twice. */
  readonly isNew: boolean
  /** Skips the prompt if this request field is set. */
  readonly unless?: string
}

export interface Column {
  readonly heading: string
  /** The path of the value within an entry, such as 'inFlight.out'. */
  readonly path: string
  readonly form: 'text' | 'number' | 'bytes' | 'seconds' | 'ago' | 'time' | 'flag'
  /** Left out until an entry has a value for it. */
  readonly isOptional?: boolean
}

/** How the JSON of an item maps to the command that writes it. A member is the operand or option whose key ends in its name. */
export interface ItemForm {
  /** The members that are ignored, because they report state or cannot be set by this command. */
  readonly readOnly: readonly string[]
  /** The request fields of members that have no operand or option. */
  readonly otherKeys?: readonly string[]
  /** A member whose own members count as those of the item. */
  readonly wrapper?: string
  /** The members that tell the items of a list apart; by default `name`. */
  readonly identity?: readonly string[]
  /** A list holds the versions of one item, the newest first. */
  readonly isHistory?: boolean
}

export interface Command {
  /** The command's name, such as 'clients list' or 'publish'. */
  readonly words: string
  /** Method and path relative to /api/v1, such as 'GET /clients/{clientId}'; '' for a local command. */
  readonly call: string
  readonly text: string
  readonly operands: readonly Operand[]
  readonly options: readonly Option[]
  readonly secrets: readonly Secret[]
  /**
   * How the response is printed:
   * - 'list', 'pages', 'series': a table of `columns`, from one response, from pages, or from merged partial results
   * - 'lines', 'events': one untruncated line per entry; events stream until interrupted
   * - 'one': every field
   * - 'json': the response itself
   * - 'report': a table of `columns`, after the response's `warnings`
   * - 'bulk': the count after the `done` participle; a dry run also lists its sample
   * - 'move': the progress of the move that the request has started, until it ends
   * - 'rescue': likewise, after uploading `local.file`
   * - 'split': the progress of the split that the request has started, until it ends
   * - 'usage': a table of a tenant's quotas, after its alarms
   * - 'erasure': the progress of a tenant's deletion, until it ends; a dry run shows the tenant's usage
   * - 'explanation': the settings and the limits of a topic
   * - 'changes': held changes with their effects
   * - 'undo': the `done` message, or the lines that the operator has to restore
   * - 'bundle': the responses of several routes, as one JSON document
   * - 'sizes': a table of `columns` and their totals, once the measurement is complete
   * - 'cluster': the nodes and Raft groups of the cluster
   * - 'nothing': the `done` message
   * - 'backup': a summary, after saving the body to `local.file`
   * - 'export', 'import': messages as NDJSON, or the count of those that were read from it, with progress
   * - 'resources': a resource file, or the changes that it makes
   */
  readonly shows:
    | 'pages'
    | 'series'
    | 'list'
    | 'lines'
    | 'events'
    | 'one'
    | 'json'
    | 'report'
    | 'bulk'
    | 'move'
    | 'rescue'
    | 'split'
    | 'usage'
    | 'erasure'
    | 'explanation'
    | 'changes'
    | 'undo'
    | 'bundle'
    | 'sizes'
    | 'cluster'
    | 'nothing'
    | 'backup'
    | 'export'
    | 'import'
    | 'resources'
  readonly columns: readonly Column[]
  /** The success message. A placeholder such as {clientId} is replaced with that operand. */
  readonly done: string
  /** Even the last page has a cursor, because entries may be appended later. */
  readonly isEndless: boolean
  /** The node may take minutes to respond. */
  readonly isSlow?: boolean
  /** The verb may be omitted: an unknown word after the noun is this command's operand. */
  readonly isImplied?: boolean
  /** Set if the route can lose data or widen access. The command 'warns' of the effects, or on a terminal 'asks' before it acts. */
  readonly preview?: 'warns' | 'asks'
  /** Set if the command writes an item that `show` or `list` prints. It then takes that JSON with --file. */
  readonly item?: ItemForm
  /** What a command without a preview warns of, given its reply. */
  readonly noticesOf?: (reply: unknown) => readonly Effect[]
}

/** The key of a file operand whose content is the whole request body. */
export const UPLOAD = 'local.upload'

/** The key of an option that names a file with a connector's settings. */
export const CONNECTOR_FILE = 'local.connectorFile'

/** The key of the --file option of a command with an `item`. */
export const ITEM_FILE = 'local.itemFile'

/** `readOnly` is a list of names with spaces between them. */
export const itemForm = (readOnly = '', more: Omit<ItemForm, 'readOnly'> = {}): ItemForm => ({ readOnly: readOnly.split(' '), ...more })

type CommandDetails = Partial<Omit<Command, 'words' | 'call' | 'text'>>

export function command(words: string, call: string, text: string, details: CommandDetails = {}): Command {
  const shows = details.shows ?? (details.columns !== undefined ? 'list' : details.done !== undefined ? 'nothing' : 'one')
  return { words, call, text, operands: [], options: [], secrets: [], columns: [], done: '', isEndless: false, ...details, shows }
}

/** A command whose route can lose data or widen access. It gets --dry-run and --yes. */
export const riskyCommand: typeof command = (words, call, text, details) => command(words, call, text, { preview: 'warns', ...details })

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

/** Each spec is 'HEADING path [form]', such as 'OUT inFlight.out number'. */
export function columns(...specs: readonly string[]): readonly Column[] {
  return specs.map((text) => {
    const [heading = '', path = '', form = 'text'] = text.split(' ')
    return { heading: heading.replaceAll('_', ' '), path, form: form as Column['form'] }
  })
}
