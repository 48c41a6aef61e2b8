// SPDX-License-Identifier: Apache-2.0
// Moves the units of a split from the parent to the child, one page at a time. All progress is in the two groups, so any node can
// continue at any point, also beside another that does the same (D-2101).
import { scanPages } from '#base/collection/kv-pages'
import { slicesOf } from '#base/collection/slices'
import type { Probe } from '#base/port/probe'
import { decodeCount } from '../../codec/count-codec.ts'
import { type KeyRange, TABLE } from '../../codec/key.ts'
import {
  bodyKeyOf,
  END_POSITION,
  rowIn,
  rowOf,
  SECTIONS,
  type Section,
  type SplittableKind,
  sectionAt,
  unitNameOf,
} from '../../codec/movable-rows.ts'
import { decodeHead } from '../../codec/retained-codec.ts'
import { decodeSplitState, hasFrozenPage, type SplitState, watermarkOf } from '../../codec/split-codec.ts'
import { evictRows, freezePage, importRows, type MovedRow, type SplitPage } from '../../command/split-command.ts'
import type { Split } from '../../group-tree.ts'
import { scanRange } from '../../scan.ts'
import type { GroupClient } from '../group-client.ts'

/** Limits per table of a page, about half of which moves. Requests for those units wait meanwhile. A unit is never divided. */
const PAGE_ROWS = 1_000
const PAGE_BYTES = 1 << 20
/** Limits per command, which is applied without yielding. */
const COMMAND_ROWS = 2_000
const COMMAND_BYTES = 1 << 18

export type SplitGroup = Pick<GroupClient, 'keys' | 'kv' | 'submit' | 'barrier'>

/** A linearizable read. */
export async function readSplitState(group: SplitGroup): Promise<SplitState | undefined> {
  await group.barrier()
  return decodeSplitState(await group.kv.get(group.keys.split))
}

export class PageMover {
  readonly #kind: SplittableKind
  readonly #split: Split
  readonly #parent: SplitGroup
  readonly #child: SplitGroup
  readonly #probe: Probe

  constructor(kind: SplittableKind, split: Split, parent: SplitGroup, child: SplitGroup, probe: Probe) {
    this.#kind = kind
    this.#split = split
    this.#parent = parent
    this.#child = child
    this.#probe = probe
  }

  /** Moves the next page, or resolves with false if the split is complete. */
  async moveNext(): Promise<boolean> {
    const { modulus } = this.#split
    const from = watermarkOf(await readSplitState(this.#parent), modulus)
    if (from.equals(END_POSITION)) return false
    // Nothing is frozen while the child cannot take it.
    const [to] = await Promise.all([this.#endOfPage(from), this.#child.barrier()])
    await this.#parent.submit(freezePage({ modulus, from, to }))
    await this.finishFrozen()
    return true
  }

  /** Moves the frozen page, if there is one. */
  async finishFrozen(): Promise<void> {
    const state = await readSplitState(this.#parent)
    if (state?.modulus !== this.#split.modulus || !hasFrozenPage(state)) return
    const page = { modulus: state.modulus, from: state.movedBefore, to: state.frozenBefore }
    this.#probe.reached('split.meta-frozen')
    const rows = await this.#copy(page)
    this.#probe.reached('split.meta-imported')
    const slices = rows.length === 0 ? [rows] : [...slicesOf(rows, COMMAND_ROWS)]
    for (const [at, slice] of slices.entries()) await this.#parent.submit(evictRows(page, slice, at === slices.length - 1))
    this.#probe.reached('split.meta-evicted')
  }

  async #endOfPage(from: Buffer): Promise<Buffer> {
    const section = sectionAt(this.#kind, from)
    const rowsMax = this.#probe.fault('split.meta-small-page') ? 1 : PAGE_ROWS
    const next = SECTIONS[this.#kind].find(({ table }) => table > section.table)
    let to: Buffer = next === undefined ? END_POSITION : Buffer.of(next.table)
    for (const table of tablesOf(section)) {
      let rows = 0
      let bytes = 0
      await scanRange(this.#parent.kv, this.#rangeOf(section, table, from, to), ({ key, value }) => {
        bytes += key.length + value.length + (table === TABLE.retainedHead ? decodeHead(value).sizeBytes : 0)
        if (++rows < rowsMax && bytes < PAGE_BYTES) return true
        to = rowIn(section.table, section.after(unitNameOf(section, rowOf(key))))
        return false
      })
    }
    return to
  }

  /** Resolves with the page's rows once the child has them. */
  async #copy(page: SplitPage): Promise<readonly Buffer[]> {
    const { kv, keys } = this.#parent
    const epoch = decodeCount(await kv.get(keys.sessionCounter))
    const copied: Buffer[] = []
    const pending: MovedRow[] = []
    let bytes = 0
    for await (const rows of this.#rowsOf(page))
      for (const moved of rows) {
        if (pending.length === COMMAND_ROWS || bytes >= COMMAND_BYTES) {
          await this.#child.submit(importRows(page, epoch, pending.splice(0), false))
          bytes = 0
        }
        pending.push(moved)
        copied.push(moved.row)
        bytes += moved.row.length + moved.value.length + (moved.body?.length ?? 0)
      }
    await this.#child.submit(importRows(page, epoch, pending, true))
    return copied
  }

  /** The first rows of all units come before their items, as the directories of collections require. */
  async *#rowsOf({ modulus, from, to }: SplitPage): AsyncGenerator<readonly MovedRow[], void> {
    const { kv, keys } = this.#parent
    const section = sectionAt(this.#kind, from)
    for (const table of tablesOf(section))
      for await (const pairs of scanPages(kv, this.#rangeOf(section, table, from, to))) {
        const moving = pairs.filter(({ key }) => section.hash(unitNameOf(section, rowOf(key))) % (2 * modulus) === this.#split.child)
        const hasBodies = table === TABLE.retainedHead && moving.length > 0
        const bodies = hasBodies ? await kv.getMany(moving.map(({ key }) => bodyKeyOf(keys, rowOf(key)))) : []
        yield moving.map(({ key, value }, at) => ({ row: rowOf(key), value, body: bodies[at] }))
      }
  }

  /** The parent's keys in one of a section's tables, for the units between two positions. */
  #rangeOf(section: Section, table: number, from: Buffer, to: Buffer): KeyRange {
    const { keys } = this.#parent
    const end = to[0] === section.table ? rowIn(table, to.subarray(1)) : Buffer.of(table + 1)
    return { gte: keys.ofRow(rowIn(table, from.subarray(1))), lt: keys.ofRow(end) }
  }
}

const tablesOf = ({ table, items }: Section): readonly number[] => (items === undefined ? [table] : [table, items.table])
