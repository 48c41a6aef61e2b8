// SPDX-License-Identifier: Apache-2.0
// Time series collections have no unique index on `_id`, so repeated records are looked up before each insert.
import type { Db } from 'mongodb'
import type { Document } from './document.ts'

const UNAUTHORIZED = 13

export interface CollectionOptions {
  readonly timeseries?: { readonly timeField: string }
}

/** Undefined while the collection does not exist. A user who may only insert is assumed to have an ordinary collection. */
export async function collectionOptions(db: Db, name: string): Promise<CollectionOptions | undefined> {
  try {
    const [found] = await firstBatch<{ readonly options?: CollectionOptions }>(db, { listCollections: 1, filter: { name } })
    return found && { ...found.options }
  } catch (error) {
    if ((error as { readonly code?: unknown }).code === UNAUTHORIZED) return {}
    throw error
  }
}

/** The ids of those `documents` that are already stored. Rejects while a failover could still roll one of them back. */
export async function storedIds(
  db: Db,
  { collection, timeout }: { readonly collection: string; readonly timeout: number },
  timeField: string,
  documents: readonly Document[],
): Promise<ReadonlySet<unknown>> {
  const times = documents.map((document) => document.get(timeField)).filter((time) => time instanceof Date)
  if (times.length === 0) return new Set()
  times.sort((one, other) => one.getTime() - other.getTime())
  // The time range lets the server skip all other buckets.
  const $match = { [timeField]: { $gte: times[0], $lte: times.at(-1) }, _id: { $in: documents.map((document) => document.get('_id')) } }
  const query = { aggregate: collection, pipeline: [{ $match }, { $group: { _id: '$_id' } }], cursor: { batchSize: documents.length + 1 } }
  const read = (level: string) => firstBatch<{ readonly _id: unknown }>(db, { ...query, readConcern: { level }, maxTimeMS: timeout })
  const found = await read('local')
  if (found.length > 0 && (await read('majority')).length < found.length) throw new Error('an earlier write is not yet majority-committed')
  return new Set(found.map(({ _id }) => _id))
}

async function firstBatch<T>(db: Db, command: Readonly<Record<string, unknown>>): Promise<readonly T[]> {
  const { cursor } = await db.command(command)
  return (cursor as { readonly firstBatch: readonly T[] }).firstBatch
}
