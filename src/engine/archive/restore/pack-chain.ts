// SPDX-License-Identifier: Apache-2.0
// Finds the packs by which a series went on after a snapshot, from the names of the objects and their heads.
//
// Every pack holds committed records, also one that its log never accepted. Such an orphan overlaps those that were accepted. The chain is followed from its end: a pack
// names where the accepted pack before it ends, so only the last one can be an orphan, and that overlaps nothing (D-953).
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import type { StoredObject } from '#contract/client/pack-store'
import type { Pack, PackFacts } from '../../log/archived/pack.ts'
import type { PackHead } from '../pack/pack-head.ts'
import type { PackName } from '../pack-name.ts'

export type ListedPack = StoredObject & PackName

export interface Stretch {
  readonly from: Position
  readonly to: Position
}

export interface PackChain {
  /** Ascending, and none overlaps another. */
  readonly packs: readonly Pack[]
  /** Of the last pack. */
  readonly head: PackHead | undefined
  /** Stretches that had a pack, which is gone or damaged. */
  readonly gaps: readonly Stretch[]
  /** What is wrong with the objects that could not be used, a sentence for each. */
  readonly damage: readonly string[]
}

export type HeadReader = (object: StoredObject) => Promise<{ readonly head: PackHead; readonly facts: PackFacts }>

/** `listed`: objects of one series. What they have before `known` is left out. Rejects as `readHead` does, but for objects that are damaged or gone. */
export async function followChain(listed: readonly ListedPack[], known: Position, readHead: HeadReader): Promise<PackChain> {
  const byEnd = listed.filter(({ to }) => to > known).sort((a, b) => a.to - b.to)
  const packs: Pack[] = []
  const gaps: Stretch[] = []
  const damage: string[] = []
  /** Those that reach into a pack which is taken. Of use only where the pack before that one is missing. */
  const overlapping: ListedPack[] = []
  let last: PackHead | undefined
  /** From here on the chain is found. */
  let reach = byEnd.at(-1)?.to ?? known
  while (reach > known) {
    while ((byEnd.at(-1)?.to ?? known) > reach) overlapping.push(byEnd.pop() as ListedPack)
    const object = byEnd.at(-1)?.to === reach ? byEnd.pop() : takeFirst(overlapping, ({ from }) => from < reach)
    if (object === undefined) {
      const from = byEnd.at(-1)?.to ?? known
      gaps.push({ from, to: reach })
      reach = from
      continue
    }
    try {
      const { head, facts } = await readHead(object)
      last ??= head
      packs.push({ ...facts, name: object.name, from: Math.max(object.from, known), to: reach })
      reach = Math.min(head.after, object.from)
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.dataDamaged) && !isPlatformError(error, ERROR_CODES.notFound)) throw error
      damage.push(error.message)
    }
  }
  return { packs: packs.reverse(), head: last, gaps: gaps.reverse(), damage }
}

function takeFirst<Item>(items: Item[], isWanted: (item: Item) => boolean): Item | undefined {
  const at = items.findIndex(isWanted)
  return at === -1 ? undefined : items.splice(at, 1)[0]
}
