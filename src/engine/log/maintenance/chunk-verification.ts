// SPDX-License-Identifier: Apache-2.0
// Verifies all data that a chunk refers to, bypassing the caches, and reports the unreadable positions and topics.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import { RecordBatch } from '#contract/record/record-batch'
import type { EntryBatches } from '../store/entry-batches.ts'
import { type Chunk, corruptLog } from '../store/key-layout.ts'
import type { Reference } from '../store/reference.ts'
import type { StoredLog } from '../store/stored-log.ts'

/** Records of these topics at positions [from, to) can't be read. */
export interface CorruptPart {
  readonly from: Position
  readonly to: Position
  readonly topicIds: readonly number[]
}

/** A batch that can be read, and the index of its entry. */
export interface VerifiedBatch {
  readonly entry: number
  readonly batch: RecordBatch
}

/** The result of verifying a chunk of a segment log. */
export interface ChunkVerification {
  /** In entry order. */
  readonly batches: readonly VerifiedBatch[]
  /** The indexes of unreadable entries, ascending, including entries without records. */
  readonly corruptEntries: readonly number[]
  /** By topic id; undefined for an unreadable reference. Deleted references are omitted. */
  readonly references: ReadonlyMap<number, Reference | undefined>
}

/** Finds the corrupt and the missing runs of a chunk whose records are in the key-value store. */
export async function findCorruptRuns(log: StoredLog, { base, end, topicIds, extent }: Chunk): Promise<readonly CorruptPart[]> {
  const read = async (ids: readonly number[]): Promise<void> => {
    const locations = ids.map((topicId) => ({ topicId, base }))
    const runs = await (extent === undefined ? log.runsAt(locations) : log.referencesAt(locations))
    for (const [at, topicId] of ids.entries())
      if (runs[at] === undefined && (await log.lists(base, topicId))) throw corruptLog(`a run of chunk ${base} is missing`)
  }
  if (await isReadable(() => read(topicIds))) return []
  const corrupt: number[] = []
  for (const topicId of topicIds) if (!(await isReadable(() => read([topicId])))) corrupt.push(topicId)
  return corrupt.length === 0 ? [] : [{ from: base, to: end, topicIds: corrupt }]
}

/** Finds the corrupt entries and references of a chunk of a segment log. */
export async function corruptEntries(log: StoredLog, entries: EntryBatches, chunk: Chunk): Promise<readonly CorruptPart[]> {
  const { base, extent, topicIds } = chunk
  if (extent === undefined) return []
  if (extent.count === 0) return findCorruptRuns(log, chunk)
  const locations = topicIds.map((topicId) => ({ topicId, base }))
  const isIntact = await isReadable(() => entries.verify(extent.first, extent.first + extent.count))
  if (isIntact && (await isReadable(() => log.referencesAt(locations)))) return []
  try {
    return corruptPartsOf(chunk, await verifyChunkEntries(log, entries, chunk))
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
    return [{ from: base, to: chunk.end, topicIds }]
  }
}

/** Reads a chunk's entries one by one, skipping any that retention has removed meanwhile. */
export async function verifyChunkEntries(
  log: StoredLog,
  entries: EntryBatches,
  { base, extent, topicIds }: Chunk,
): Promise<ChunkVerification> {
  const batches: VerifiedBatch[] = []
  const corruptEntries: number[] = []
  const { first, count } = extent ?? { first: 0, count: 0 }
  for (let entry = first; entry < first + count; entry++) {
    if (!(await isReadable(() => entries.verify(entry, entry + 1)))) {
      corruptEntries.push(entry)
      continue
    }
    const [content] = await entries.read([entry], 1)
    if (content instanceof RecordBatch) batches.push({ entry, batch: content })
  }
  const references = new Map<number, Reference | undefined>()
  for (const topicId of topicIds) {
    const read = (): Promise<void> =>
      log.referencesAt([{ topicId, base }]).then(([reference]) => void (reference && references.set(topicId, reference)))
    if (!(await isReadable(read))) references.set(topicId, undefined)
  }
  return { batches, corruptEntries, references }
}

/** Converts the findings to position ranges: the gaps between readable batches. */
export function corruptPartsOf(chunk: Chunk, { batches, corruptEntries, references }: ChunkVerification): readonly CorruptPart[] {
  const parts: CorruptPart[] = []
  for (let at = 0; at < corruptEntries.length; ) {
    const first = corruptEntries[at] as number
    const next = batches.find(({ entry }) => entry > first)
    const before = batches.findLast(({ entry }) => entry < first)?.batch
    const lost = new Set<number>()
    for (; at < corruptEntries.length && (corruptEntries[at] as number) < (next?.entry ?? Number.POSITIVE_INFINITY); at++)
      lost.add(corruptEntries[at] as number)
    const topicIds = [...references].flatMap(([id, reference]) => (reference?.entries.some((entry) => lost.has(entry)) ? [id] : []))
    const from = before === undefined ? chunk.base : before.basePosition + before.recordCount
    parts.push({ from, to: next?.batch.basePosition ?? chunk.end, topicIds })
  }
  const unreferred = [...references].flatMap(([id, reference]) => (reference === undefined ? [id] : []))
  if (unreferred.length > 0) parts.push({ from: chunk.base, to: chunk.end, topicIds: unreferred })
  return parts
}

async function isReadable(read: () => Promise<unknown>): Promise<boolean> {
  try {
    await read()
    return true
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
    return false
  }
}
