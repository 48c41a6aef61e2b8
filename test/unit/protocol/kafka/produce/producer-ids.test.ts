// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvClient, KvItem } from '#contract/client/kv-client'
import { ProducerIds } from '../../../../../src/protocol/kafka/produce/producer-ids.ts'

/** `loseAnswer`: the next write succeeds, but its reply is lost. */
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

test('nodes never allocate the same producer id concurrently', async () => {
  const kv = oneKey()
  const nodes = [new ProducerIds(kv), new ProducerIds(kv)]
  const answers = await Promise.all(nodes.flatMap((ids) => Array.from({ length: 2500 }, () => ids.take())))
  assert.equal(new Set(answers).size, 5000)
})

test('a block whose reservation has an unknown outcome is not used', async () => {
  const kv = oneKey()
  const ids = new ProducerIds(kv)
  kv.loseAnswer = true
  await assert.rejects(ids.take(), { code: ERROR_CODES.outcomeUnknown })
  assert.deepEqual([await ids.take(), await ids.take((id) => id % 1000 === 0)], [1000, 2000])
})
