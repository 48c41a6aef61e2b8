// SPDX-License-Identifier: Apache-2.0
// Finds the packs added to a series after a snapshot, from object names and pack heads.
//
// Every pack holds committed records, even an orphan that its log never accepted, but orphans overlap accepted packs. The chain is
// followed backwards: each pack records where its accepted predecessor ends, so only the last one can be an orphan, and it overlaps
// nothing (D-953).
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import type { StoredObject } from '#contract/client/pack-store'
import type { Pack, PackMetadata } from '../../log/archived/pack.ts'
import type { PackHead } from '../pack/pack-head.ts'
import { type PackName, revisionOf } from '../pack-name.ts'

export type ListedPack = StoredObject & PackName

export interface PositionRange {
  readonly from: Position
  readonly to: Position
}

export interface PackChain {
  /** Ascending, and none overlaps another. */
  readonly packs: readonly Pack[]
  /** Head of the last pack. */
  readonly head: PackHead | undefined
  /** Ranges whose pack is missing or corrupt. */
  readonly gaps: readonly PositionRange[]
  /** One error message per unusable object. */
  readonly damage: readonly string[]
}

export type HeadReader = (object: StoredObject) => Promise<{ readonly head: PackHead; readonly facts: PackMetadata }>

/** Chains the objects of one series from position `known` on. Skips missing and corrupt objects; other errors of `readHead` propagate. */
export async function followChain(listed: readonly ListedPack[], known: Position, readHead: HeadReader): Promise<PackChain> {
  const byEnd = listed.filter(({ to }) => to > known).sort((a, b) => a.to - b.to || revisionOf(a) - revisionOf(b))
  const packs: Pack[] = []
  const gaps: PositionRange[] = []
  const corruption: string[] = []
  /** Packs that overlap a chained pack. Used only if that pack's predecessor is missing. */
  const overlapping: ListedPack[] = []
  let last: PackHead | undefined
  /** The chain is complete from this position on. */
  let chainedFrom = byEnd.at(-1)?.to ?? known
  while (chainedFrom > known) {
    while ((byEnd.at(-1)?.to ?? known) > chainedFrom) overlapping.push(byEnd.pop() as ListedPack)
    const object = byEnd.at(-1)?.to === chainedFrom ? byEnd.pop() : takeFirst(overlapping, ({ from }) => from < chainedFrom)
    if (object === undefined) {
      const from = byEnd.at(-1)?.to ?? known
      gaps.push({ from, to: chainedFrom })
      chainedFrom = from
      continue
    }
    try {
      const { head, facts } = await readHead(object)
      last ??= head
      packs.push({ ...facts, name: object.name, from: Math.max(object.from, known), to: chainedFrom })
      chainedFrom = Math.min(head.after, object.from)
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.dataDamaged) && !isPlatformError(error, ERROR_CODES.notFound)) throw error
      corruption.push(error.message)
    }
  }
  return { packs: packs.reverse(), head: last, gaps: gaps.reverse(), damage: corruption }
}

function takeFirst<Item>(items: Item[], isWanted: (item: Item) => boolean): Item | undefined {
  const at = items.findIndex(isWanted)
  return at === -1 ? undefined : items.splice(at, 1)[0]
}
