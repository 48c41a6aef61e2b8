// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvClient, KvItem } from '#contract/client/kv-client'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { ProducerIds } from '../../../../../src/protocol/kafka/produce/producer-ids.ts'
import { FakeCaller } from '../record/fake-logs.ts'

/** `loseAnswer`: the next write is done, and its caller is not told. */
function oneKey(): Pick<KvClient, 'get' | 'compareAndSet'> & { loseAnswer: boolean } {
  let item: KvItem | undefined
  return {
    loseAnswer: false,
    get: async () => ({ revision: 0, item }),
    async compareAndSet(key, expected, value = Buffer.alloc(0)) {
      if (expected !== (item?.modRevision ?? 0)) return { kind: 'conflict', revision: 0, item }
      item = { key, value, createRevision: 1, modRevision: expected + 1, version: expected + 1 }
      if (!this.loseAnswer) return { kind: 'done', revision: expected + 1 }
      this.loseAnswer = false
      throw new PlatformError(ERROR_CODES.outcomeUnknown, 'no answer')
    },
  }
}

const ask = (ids: ProducerIds, transactionalId: string | null = null) =>
  ids.answer({ transactionalId, transactionTimeoutMs: 0, producer: -1, producerEpoch: -1 }, new FakeCaller())

test('nodes that are asked at the same moment never give the same producer id', async () => {
  const kv = oneKey()
  const nodes = [new ProducerIds(kv), new ProducerIds(kv)]
  const answers = await Promise.all(nodes.flatMap((ids) => Array.from({ length: 2500 }, () => ask(ids))))
  assert.equal(new Set(answers.map(({ producer }) => producer)).size, 5000)
})

test('a producer tries again when the metadata does not answer, and gives up at once when it wants transactions', async () => {
  const kv = oneKey()
  const ids = new ProducerIds(kv)
  kv.loseAnswer = true
  assert.deepEqual(await ask(ids), { error: KAFKA_ERROR.coordinatorLoadInProgress })
  assert.deepEqual(await ask(ids), { error: KAFKA_ERROR.none, producer: 1000, producerEpoch: 0 })
  assert.deepEqual(await ask(ids, 'payments'), { error: KAFKA_ERROR.transactionalIdAuthorizationFailed })
})
