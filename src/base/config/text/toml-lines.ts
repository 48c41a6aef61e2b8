// SPDX-License-Identifier: Apache-2.0
// Finds the line number of each key in a TOML document. Syntax checking is left to the parser.
import { rowPath } from '../schema.ts'
import { canonicalName } from './normalize.ts'

const NAME = String.raw`(?:[\w-]+|"[^"]*"|'[^']*')`
const PATH = String.raw`${NAME}(?:\s*\.\s*${NAME})*`
const NAMES = new RegExp(NAME, 'g')
const PLAIN = /^[\w-]*$/
const HEADER = new RegExp(String.raw`^\s*\[(\[?)\s*(${PATH})\s*\]\]?`)
const ASSIGNMENT = new RegExp(String.raw`^\s*(${PATH})\s*=(.*)$`)

/** A section, or a table of a list. */
interface TomlSection {
  /** 'mqtt', 'topic[1]', and '' above the first header. */
  readonly path: string
  /** The list to which the table belongs. */
  readonly list: string | undefined
}

export interface TomlLocation {
  readonly path: string
  /** One-based. */
  readonly line: number
  readonly isHeader: boolean
}

/** Line numbers of a list's tables and keys, in typed arrays because a list may have 100,000 tables. */
export interface TableLines {
  /** Names of keys as they are written, each once. */
  readonly names: readonly string[]
  /** For each header and key, from top to bottom: its line. */
  readonly lines: Int32Array
  /** Parallel to `lines`: an index into `names`, or -1 for a header. */
  readonly keys: Int32Array
  /** For each table, the index of its header in `lines`. */
  readonly tables: Int32Array
}

export interface TomlLines {
  /** The first line of each path that `tables` does not cover. */
  readonly paths: ReadonlyMap<string, number>
  /** By the path of the list. */
  readonly tables: ReadonlyMap<string, TableLines>
}

export function tomlLines(text: string): TomlLines {
  const paths = new Map<string, number>()
  const lists = new Map<string, TableLinesWriter>()
  visitLocations(text, (section, name, line) => {
    if (section.list === undefined) {
      const path = name === undefined ? section.path : join(section.path, name)
      if (!paths.has(path)) paths.set(path, line)
      return
    }
    const known = lists.get(section.list)
    const list = known ?? new TableLinesWriter()
    if (known === undefined) lists.set(section.list, list)
    if (name === undefined) list.addTable(line)
    else list.addKey(name, line)
  })
  return { paths, tables: new Map(Array.from(lists, ([path, list]) => [path, list.finish()])) }
}

class TableLinesWriter {
  readonly #names = new Map<string, number>()
  readonly #lines: number[] = []
  readonly #keys: number[] = []
  readonly #tables: number[] = []

  addTable(line: number): void {
    this.#tables.push(this.#lines.length)
    this.#lines.push(line)
    this.#keys.push(-1)
  }

  addKey(name: string, line: number): void {
    const known = this.#names.get(name)
    if (known === undefined) this.#names.set(name, this.#names.size)
    this.#lines.push(line)
    this.#keys.push(known ?? this.#names.size - 1)
  }

  finish(): TableLines {
    const [lines, keys, tables] = [this.#lines, this.#keys, this.#tables].map((numbers) => Int32Array.from(numbers))
    return { names: [...this.#names.keys()], lines, keys, tables } as TableLines
  }
}

/** The line of a key in the table `index`, or of the table itself. The key may be written in another spelling than `name`. */
export function lineInTable({ names, lines, keys, tables }: TableLines, index: number, name?: string): number | undefined {
  const header = tables[index]
  if (header === undefined || name === undefined) return lines[header ?? -1]
  const end = tables[index + 1] ?? lines.length
  const find = (isMeant: (written: string) => boolean): number | undefined => {
    for (let at = header + 1; at < end; at++) if (isMeant(names[keys[at] ?? -1] ?? '')) return lines[at]
    return undefined
  }
  return find((written) => written === name) ?? find((written) => canonicalName(written) === canonicalName(name)) ?? lines[header]
}

/**
 * Headers and keys from top to bottom: 'mqtt.max_qos', and 'mqtt' for the header of a section. The n-th table of a list is 'topic[n]', from 0; 'topic'
 * is where the list begins. Keys inside inline tables have none.
 */
export function tomlLocations(text: string): readonly TomlLocation[] {
  const locations: TomlLocation[] = []
  visitLocations(text, ({ path }, name, line) => {
    locations.push({ path: name === undefined ? path : join(path, name), line, isHeader: name === undefined })
  })
  return locations
}

/** `visit` gets no name for a section header. */
function visitLocations(text: string, visit: (section: TomlSection, name: string | undefined, line: number) => void): void {
  /** Tables so far, by the path of their list. */
  const counts = new Map<string, number>()
  let section: TomlSection = { path: '', list: undefined }
  let header = ''
  const hasLongStrings = /"""|'''/.test(text)
  /** The closing quotes of the current multi-line string. */
  let open: string | undefined
  let start = 0
  for (let number = 1; start <= text.length; number++) {
    const end = text.indexOf('\n', start)
    const line = text.slice(start, end === -1 ? text.length : text[end - 1] === '\r' ? end - 1 : end)
    start = end === -1 ? text.length + 1 : end + 1
    if (open !== undefined) {
      if (line.includes(open)) open = undefined
      continue
    }
    // Fast path: consecutive tables of a list repeat the same header.
    const next = line === header && section.list !== undefined ? section.list : undefined
    const match = next === undefined ? HEADER.exec(line) : null
    if (next !== undefined || match !== null) {
      const path = next ?? withinLists(normalPath(match?.[2] ?? ''), counts)
      header = line
      if (next === undefined && match?.[1] !== '[') section = { path, list: undefined }
      else {
        const count = counts.get(path) ?? 0
        counts.set(path, count + 1)
        if (count === 0) visit({ path, list: undefined }, undefined, number)
        section = { path: rowPath(path, count), list: path }
      }
      visit(section, undefined, number)
      continue
    }
    const equals = line.indexOf('=')
    if (equals === -1) continue
    const name = line.slice(0, equals).trim()
    const path = name !== '' && PLAIN.test(name) ? name : normalPath(ASSIGNMENT.exec(line)?.[1] ?? '')
    if (path === '') continue
    visit(section, path, number)
    if (hasLongStrings) open = openedString(ASSIGNMENT.exec(line)?.[2] ?? '')
  }
}

const join = (section: string, path: string): string => (section === '' ? path : `${section}.${path}`)

const normalPath = (written: string): string =>
  PLAIN.test(written) ? written : Array.from(written.matchAll(NAMES), ([name]) => name.replace(/^(["'])(.*)\1$/, '$2')).join('.')

/** A header under a list belongs to its latest table: after two [[a]], [a.b] is 'a[1].b'. */
function withinLists(path: string, counts: ReadonlyMap<string, number>): string {
  const names = path.split('.')
  return names.reduce((above, name, at) => {
    const whole = join(above, name)
    const count = at < names.length - 1 ? counts.get(whole) : undefined
    return count === undefined ? whole : rowPath(whole, count - 1)
  }, '')
}

/** The quotes of a string that begins in `value` and does not end there. */
function openedString(value: string): string | undefined {
  const quotes = /^\s*("""|''')/.exec(value)?.[1]
  return quotes !== undefined && value.split(quotes).length === 2 ? quotes : undefined
}
