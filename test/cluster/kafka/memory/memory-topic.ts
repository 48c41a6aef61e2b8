// SPDX-License-Identifier: Apache-2.0
// Creates Kafka topics in memory, and checks what clients have seen of their offsets.
import assert from 'node:assert/strict'
import { METADATA } from '../../../../src/protocol/kafka/topic/request/metadata.ts'
import { until } from '../../eventually.ts'
import { TopicClient } from '../shared/shared-topic.ts'
import type { WireClient } from '../wire-client.ts'

export const IN_MEMORY = { 'robustmq.storage': 'memory' } as const

export async function createInMemory(
  wire: WireClient,
  name: string,
  partitionCount: number,
  settings: Readonly<Record<string, string | number>> = {},
): Promise<TopicClient> {
  const topic = new TopicClient(wire, name)
  const { error, message } = await topic.tryCreate(partitionCount, { ...IN_MEMORY, ...settings })
  assert.equal(error, 0, message ?? '')
  return topic
}

export async function placementOf(wire: WireClient, name: string, index: number) {
  return (
    (await wire.call(METADATA, { topics: [{ name }] })).topics[0]?.partitions[index] ?? assert.fail(`'${name}' has no partition ${index}`)
  )
}

/** Waits until Metadata names a leader. */
export const homeOf = (wire: WireClient, name: string, index: number): Promise<number> =>
  until(async () => {
    const { leader } = await placementOf(wire, name, index)
    return leader >= 0 && leader
  })

/** A numbered record, as a producer or a consumer has seen it. */
export interface Sighting {
  readonly partition: number
  readonly offset: number
  readonly number: number
}

export function assertOneRecordPerOffset(sightings: readonly Sighting[]): void {
  const records = new Map<string, number>()
  for (const { partition, offset, number } of sightings) {
    const place = `${partition}@${offset}`
    assert.equal(number, records.get(place) ?? number, `the record at ${place}`)
    records.set(place, number)
  }
}
