// SPDX-License-Identifier: Apache-2.0
// Measures the appends to stripes. Their size and their topics are estimated from the newest records.
import { type GroupLoad, hottestShareOf, LOAD_SAMPLE, type LoadProbe } from '#contract/client/cluster/group-load'
import type { EngineClient, LogId, Position } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'

type Logs = Pick<EngineClient, 'logs' | 'extent' | 'read'>

const ALL_TOPICS = ['#']
const SAMPLE_BYTES = 4 * 1024 * 1024

/** `firstGroup` is the Raft group of log 0. */
export const stripeLoadProbe =
  (engine: Logs, firstGroup: number, leads: (group: number) => boolean): LoadProbe =>
  async (elapsed) => {
    const stripes = engine
      .logs()
      .filter(
        ({ id, model, storage, holdsPartitions }) =>
          model === 'shared' && storage !== 'memory' && !holdsPartitions && leads(firstGroup + id),
      )
    const starts = stripes.map(({ id }) => ({ log: id, from: engine.extent(id).end }))
    await elapsed
    const ranges = starts.map(({ log, from }) => ({ log, from, to: engine.extent(log).end }))
    const loads: GroupLoad[] = []
    for (const { log, from, to } of ranges)
      if (to > from) loads.push({ kind: 'stripes', group: firstGroup + log, ...(await estimate(engine, log, from, to)) })
    return loads
  }

async function estimate(engine: Logs, log: LogId, from: Position, to: Position): Promise<Omit<GroupLoad, 'kind' | 'group'>> {
  const request = { log, from: Math.max(from, to - LOAD_SAMPLE), filters: ALL_TOPICS, bytesMax: SAMPLE_BYTES, recordsMax: LOAD_SAMPLE }
  const topics: string[] = []
  const cursor = new RecordCursor()
  let bytes = 0
  for (const batch of (await engine.read(request)).batches) {
    bytes += batch.bytes.length
    for (cursor.reset(batch); cursor.next(); ) topics.push(batch.topics[cursor.topic] as string)
  }
  return { writes: to - from, bytes: ((to - from) * bytes) / Math.max(1, topics.length), hottestShare: hottestShareOf(topics) }
}
