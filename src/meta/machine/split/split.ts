// SPDX-License-Identifier: Apache-2.0
// State machine for both sides of a split. The parent freezes a page, the child imports its rows, and the parent evicts them.
//
// A frozen page cannot change, so any number of drivers read the same rows, and a row that the child already has is skipped. Eviction
// begins only after the child has the whole page, and from then on the child ignores imports of it: they would undo newer writes.
import { assertNever, must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { decodeCount, encodeCount } from '../../codec/count-codec.ts'
import { decodeCursor, decodeHolder } from '../../codec/cursor-codec.ts'
import { type GroupKeys, TABLE } from '../../codec/key.ts'
import {
  END_POSITION,
  FIRST_POSITION,
  rowIn,
  type Section,
  type SplittableKind,
  sectionOfRow,
  unitNameOf,
} from '../../codec/movable-rows.ts'
import { decodeBody, decodeHead } from '../../codec/retained-codec.ts'
import { decodeSession, decodeSubscription, decodeWill } from '../../codec/session-codec.ts'
import { decodeSplitState, encodeSplitState, hasFrozenPage, type SplitState } from '../../codec/split-codec.ts'
import { COMMAND } from '../../command/command.ts'
import {
  decodeSplitCommand,
  type EvictCommand,
  type ImportCommand,
  type MovedRow,
  type SplitCommand,
  type SplitPage,
} from '../../command/split-command.ts'
import type { Machine, ReadSet, StateView } from '../state-machine.ts'
import { MovedRetained } from './moved-retained.ts'

export class SplitMachine implements Machine<SplitCommand> {
  readonly commandTypes = [COMMAND.freezePage, COMMAND.importRows, COMMAND.evictRows]
  readonly #kind: SplittableKind
  readonly #keys: GroupKeys
  readonly #initial: SplitState

  /** `initial` is the state of this group before it stores one. */
  constructor(kind: SplittableKind, keys: GroupKeys, initial: SplitState) {
    this.#kind = kind
    this.#keys = keys
    this.#initial = initial
  }

  decode(type: number, body: Buffer): SplitCommand {
    const command = decodeSplitCommand(type, body)
    if (rowsOf(command).every((row) => sectionOfRow(this.#kind, row) !== undefined)) return command
    throw new PlatformError(ERROR_CODES.dataVersion, 'a split moves a row of a table that this program does not know; run a newer one')
  }

  validate(command: SplitCommand): void {
    if (command.kind === 'import') for (const row of command.rows) validateRow(row)
  }

  declareReads(command: SplitCommand, reads: ReadSet): void {
    const keys = this.#keys
    for (const key of [keys.split, keys.sessionCounter, keys.retainedCount, keys.retainedBytes]) reads.key(key)
    for (const row of rowsOf(command)) reads.key(keys.ofRow(row))
  }

  apply(command: SplitCommand, view: StateView): undefined {
    const before = decodeSplitState(view.get(this.#keys.split)) ?? this.#initial
    const after = this.#next(command, before, view)
    if (after !== before) view.put(this.#keys.split, encodeSplitState(after))
  }

  #next(command: SplitCommand, state: SplitState, view: StateView): SplitState {
    const { page } = command
    switch (command.kind) {
      case 'freeze':
        return isNextPage(page, state) && !hasFrozenPage(state) ? { ...state, frozenBefore: page.to } : state
      case 'import':
        return page.to.compare(state.importedBefore) > 0 ? this.#import(command, state, view) : state
      case 'evict':
        return isNextPage(page, state) && page.to.equals(state.frozenBefore) ? this.#evict(command, state, view) : state
      default:
        return assertNever(command)
    }
  }

  #import({ page, epoch, rows, isLast }: ImportCommand, state: SplitState, view: StateView): SplitState {
    // A client's next epoch must exceed all its earlier ones, including those of a session that has ended and left no row.
    if (epoch > decodeCount(view.get(this.#keys.sessionCounter))) view.put(this.#keys.sessionCounter, encodeCount(epoch))
    const retained = new MovedRetained(this.#keys, view)
    for (const { row, value, body } of rows) {
      const section = this.#sectionOf(row)
      const key = this.#keys.ofRow(row)
      // A recovery can pair this child with an older replica of the parent, whose pages end elsewhere.
      const isOutdated = rowIn(section.table, unitNameOf(section, row)).compare(state.importedBefore) < 0
      if (isOutdated || view.get(key) !== undefined) continue
      if (row[0] === section.table) view.put(key, value)
      else view.putItem(...this.#itemOf(section, row), value)
      if (row[0] === TABLE.retainedHead) retained.arrived(row, value, body)
    }
    retained.storeTotals()
    return isLast ? { ...state, importedBefore: page.to } : state
  }

  #evict({ page, rows, isLast }: EvictCommand, state: SplitState, view: StateView): SplitState {
    const retained = new MovedRetained(this.#keys, view)
    let { movedRows } = state
    for (const row of rows) {
      const section = this.#sectionOf(row)
      const key = this.#keys.ofRow(row)
      const value = view.get(key)
      if (value === undefined) continue
      if (row[0] === section.table) view.evict(key)
      else view.deleteItem(...this.#itemOf(section, row))
      if (row[0] === TABLE.retainedHead) retained.left(row, value)
      movedRows++
    }
    retained.storeTotals()
    if (!isLast) return { ...state, movedRows }
    if (!page.to.equals(END_POSITION)) return { ...state, movedRows, movedBefore: page.to }
    return { ...state, modulus: 2 * state.modulus, movedRows: 0, movedBefore: FIRST_POSITION, frozenBefore: FIRST_POSITION }
  }

  #sectionOf(row: Buffer): Section {
    return must(sectionOfRow(this.#kind, row), 'decoding has checked the tables')
  }

  /** Rows of collections are written as items, because a later command of the batch may have prefetched the collection. */
  #itemOf({ items }: Section, row: Buffer): readonly [collection: Buffer, item: Buffer] {
    const prefixBytes = must(items, 'a row that is not the first of its unit is an item').prefixBytes(row)
    return [this.#keys.ofRow(row.subarray(0, prefixBytes)), row.subarray(prefixBytes)]
  }
}

const isNextPage = ({ modulus, from, to }: SplitPage, state: SplitState): boolean =>
  modulus === state.modulus && from.equals(state.movedBefore) && to.compare(from) > 0

function rowsOf(command: SplitCommand): readonly Buffer[] {
  if (command.kind === 'freeze') return []
  return command.kind === 'evict' ? command.rows : command.rows.map(({ row }) => row)
}

function validateRow({ row: [table], value, body }: MovedRow): void {
  if (table === TABLE.session) {
    const { will, pendingWill, laterWills = [] } = decodeSession(value)
    for (const bytes of [will, pendingWill?.will, ...laterWills.map((due) => due.will)]) if (bytes !== undefined) decodeWill(bytes)
  } else if (table === TABLE.subscription) decodeSubscription(value)
  else if (table === TABLE.retainedHead) decodeHead(value)
  else if (table === TABLE.cursorHolder) decodeHolder(value)
  else decodeCursor(value)
  if (body !== undefined) decodeBody('', body)
}
