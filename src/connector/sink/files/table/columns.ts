// SPDX-License-Identifier: Apache-2.0
// The typed columns of a table. They are only ever added: readers merge files by column name, and round silently if its type differs.
import type { MemberType } from '#schema'
import { JOURNAL_BYTES_MAX, journalBytesOf, type TableColumn } from '../../table-journal.ts'

/** Further members go into `mqtt_rest`, as do those whose names no longer fit in the journal. */
export const COLUMNS_MAX = 1_000
const NAME_LENGTH_MAX = 256

/** The columns of every table, and its partition key. */
const RESERVED = ['', 'event_date', 'event_time', 'mqtt_id', 'mqtt_topic', 'mqtt_time', 'mqtt_rest', 'mqtt_payload', 'mqtt_error']

export class TableColumns {
  readonly #all: TableColumn[] = []
  /** By 'TYPE MEMBER'. */
  readonly #indexes = new Map<string, number>()
  /** In lower case, because readers ignore case. */
  readonly #names = new Set(RESERVED)
  #journalBytes = 0

  constructor(known: readonly TableColumn[]) {
    for (const column of known) this.#add(column)
  }

  get all(): readonly TableColumn[] {
    return this.#all
  }

  /** Adds the column if it is new. Undefined if the table cannot have it. */
  indexOf(member: string, type: MemberType): number | undefined {
    const known = this.#indexes.get(`${type} ${member}`)
    if (known !== undefined || this.#all.length >= COLUMNS_MAX) return known
    if (member.length > NAME_LENGTH_MAX || /[\p{Surrogate}\0]/u.test(member)) return undefined
    let name = member
    for (let count = 1; this.#names.has(name.toLowerCase()); count++) name = `${member}_${type}${count > 1 ? `_${count}` : ''}`
    const column = { name, member, type }
    return this.#journalBytes + journalBytesOf(column) > JOURNAL_BYTES_MAX.columns ? undefined : this.#add(column)
  }

  #add(column: TableColumn): number {
    this.#journalBytes += journalBytesOf(column)
    this.#names.add(column.name.toLowerCase())
    this.#indexes.set(`${column.type} ${column.member}`, this.#all.length)
    return this.#all.push(column) - 1
  }
}
