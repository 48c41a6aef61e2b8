// SPDX-License-Identifier: Apache-2.0
// The records and bytes that a topic has in a chunk, for retention accounting.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Position } from '#contract/client/engine-client'
import type { Chunk } from '../store/key-layout.ts'
import type { StoredLog } from '../store/stored-log.ts'

export interface TopicShare {
  readonly records: number
  readonly bytes: number
}

/** Stands in for an unreadable run, which can still be removed and holds at least one record. */
const UNKNOWN: TopicShare = { records: 1, bytes: 0 }

/** The usage of each topic, in order. The chunk must list all of them. */
export async function sharesOf(log: StoredLog, chunk: Chunk, topicIds: readonly number[]): Promise<readonly TopicShare[]> {
  try {
    return (await read(log, chunk, topicIds)).map((share) => share ?? UNKNOWN)
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
  }
  if (topicIds.length <= 1) return topicIds.map(() => UNKNOWN)
  const shares: TopicShare[] = []
  for (const id of topicIds) shares.push(...(await sharesOf(log, chunk, [id])))
  return shares
}

/** Up to `limit` shares of one topic, in the chunks whose base is in [from, to). Rejects with dataDamaged. */
export async function sharesOfTopic(
  log: StoredLog,
  topicId: number,
  from: Position,
  to: Position,
  limit: number,
): Promise<readonly (TopicShare & { readonly base: Position })[]> {
  if (log.hasExtents) {
    const references = await log.references(topicId, from, to, limit)
    return references.map(({ base, recordCount, recordBytes }) => ({ base, records: recordCount, bytes: recordBytes }))
  }
  const runs = await log.runs(topicId, from, to, limit)
  return runs.map(({ basePosition, recordCount, bytes }) => ({ base: basePosition, records: recordCount, bytes: bytes.length }))
}

async function read(log: StoredLog, { base, extent }: Chunk, topicIds: readonly number[]): Promise<readonly (TopicShare | undefined)[]> {
  const locations = topicIds.map((topicId) => ({ topicId, base }))
  if (extent === undefined) return (await log.runsAt(locations)).map((run) => run && { records: run.recordCount, bytes: run.bytes.length })
  return (await log.referencesAt(locations)).map(
    (reference) => reference && { records: reference.recordCount, bytes: reference.recordBytes },
  )
}
