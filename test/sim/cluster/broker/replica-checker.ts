// SPDX-License-Identifier: Apache-2.0
// Checks that all nodes have the same bytes at each position of each stored log.
import type { EngineClient, LogId } from '#contract/client/engine-client'
import { RecordCursor } from '#contract/record/record-batch'
import { SimFailure } from '../../world/world.ts'

const READ_BYTES = 1 << 20

interface Replica {
  readonly node: number
  readonly engine: EngineClient
}

/** If nothing has expired, every log must be readable from its first record, even on a node that dropped its replica. */
export function checkBeginnings(replicas: readonly Replica[], startOf: (log: LogId) => number): void {
  for (const { node, engine } of replicas)
    for (const { id, storage } of engine.logs()) {
      const { first } = engine.extent(id)
      if (storage !== 'memory' && first > startOf(id))
        throw new SimFailure(`node ${node} says that log ${id} begins at ${first}, and nobody has removed anything`)
    }
}

/** To be called when nothing is published and all nodes have caught up. Resolves with the number of records. */
export async function compareReplicas(replicas: readonly Replica[]): Promise<number> {
  const [reference, ...others] = replicas
  if (reference === undefined) return 0
  let count = 0
  for (const { id, storage } of reference.engine.logs()) {
    if (storage === 'memory') continue
    const expected = await recordsOf(reference.engine, id)
    count += expected.size
    for (const { node, engine } of others) {
      const found = await recordsOf(engine, id)
      // Nodes apply retention at different times.
      const first = Math.max(reference.engine.extent(id).first, engine.extent(id).first)
      for (const position of new Set([...expected.keys(), ...found.keys()])) {
        const [one, other] = [expected.get(position), found.get(position)]
        if (one === other || position < first) continue
        throw new SimFailure(
          `log ${id} at ${position}: node ${reference.node} has ${one ?? 'nothing'}, node ${node} has ${other ?? 'nothing'}`,
        )
      }
      const [ends, otherEnds] = [reference.engine.extent(id).end, engine.extent(id).end]
      if (ends !== otherEnds) throw new SimFailure(`log ${id} ends at ${ends} on node ${reference.node}, at ${otherEnds} on node ${node}`)
    }
  }
  return count
}

/** Each record's topic and bytes by position, independent of its batch encoding. */
async function recordsOf(engine: EngineClient, log: LogId): Promise<ReadonlyMap<number, string>> {
  const records = new Map<number, string>()
  const cursor = new RecordCursor()
  for (let from = 0, atEnd = false; !atEnd; ) {
    const result = await engine.read({ log, from, filters: ['#'], bytesMax: READ_BYTES })
    for (const batch of result.batches) {
      cursor.reset(batch)
      while (cursor.next()) {
        const { position, topic, attributes, publisher, sequence, expiryMs, headersStart, end } = cursor
        const content = batch.bytes.toString('latin1', headersStart, end)
        records.set(position, [batch.topics[topic], attributes, publisher, sequence, expiryMs, content].join(' '))
      }
    }
    from = result.next
    atEnd = result.atEnd
  }
  return records
}
