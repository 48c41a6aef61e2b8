// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { TopicResults } from '../../../../../src/protocol/kafka/topic/request/topic-results.ts'

const PARTITION = { error: 0, leader: 1, leaderEpoch: 4, replicas: [1, 2], inSync: [1, 2], offline: [] as number[] }
const RESULT = { operations: 0, partitions: [PARTITION] }

it("a topic's Metadata result is reused until any part of it changes", () => {
  const changes = [{ error: 5 }, { leader: 2 }, { leaderEpoch: 5 }, { replicas: [2, 1] }, { inSync: [1] }, { offline: [2] }]
  for (const changed of [
    ...changes.map((change) => ({ ...RESULT, partitions: [{ ...PARTITION, ...change }] })),
    { ...RESULT, partitions: [PARTITION, PARTITION] },
    { ...RESULT, operations: 8 },
  ]) {
    const [results, topic] = [new TopicResults<typeof RESULT>(), {}]
    const first = results.intern(topic, structuredClone(RESULT))

    assert.equal(results.intern(topic, structuredClone(RESULT)), first)
    assert.ok(Object.isFrozen(first))
    assert.equal(results.intern(topic, changed), changed)
  }
})
