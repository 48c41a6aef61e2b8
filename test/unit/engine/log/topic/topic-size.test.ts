// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { topicRoutes } from '#engine'
import { isRunKey } from '../../../../../src/engine/log/store/key-layout.ts'
import { EngineNode, STORED_LOGS } from '../../engine-node.ts'

const NOBODY = { name: '', role: 'viewer', address: '', login: 'none' } as const

/** What the admin API says of a topic. */
async function stored(node: EngineNode, topic: string) {
  const routes = topicRoutes(node.engine.defaultTenant.topics)
  const route = routes.find(({ method, path }) => method === 'get' && path === '/topics/{topic}')
  const reply = await route?.handle({ params: { topic }, query: {}, body: undefined, caller: NOBODY })
  const { data } = reply as {
    readonly data: readonly { readonly stored: { readonly messages: number; readonly bytes: number; readonly isMore: boolean } }[]
  }
  assert.equal(data.length, 1)
  return data[0]?.stored
}

for (const { storage, log } of STORED_LOGS) {
  describe(`a topic's stored size in the admin API, type ${storage}`, () => {
    test('counts flushed and unflushed records, but not deleted ones', async () => {
      const node = await EngineNode.start()
      const payload = 'x'.repeat(100)
      for (let round = 0; round < 3; round++) {
        await node.write(
          log,
          ['a', 'b', 'a'].map((topic) => ({ topic, payload })),
        )
        if (round < 2) await node.flush()
      }
      const size = await stored(node, 'a')
      assert.deepEqual([size?.messages, size?.isMore], [6, false])
      assert.ok(size !== undefined && size.bytes >= 600 && size.bytes < 1200, `${size?.bytes} bytes`)
      await node.flush()
      assert.equal((await stored(node, 'a'))?.messages, 6)
      await node.engine.defaultTenant.removeTopic(storage, 'a')
      await assert.rejects(stored(node, 'a'), /no messages of 'a' are stored/)
      assert.equal((await stored(node, 'b'))?.messages, 3)
    })

    test('counts the readable records around corruption, and marks the result as incomplete', async () => {
      const node = await EngineNode.start({ tailBytes: 0 })
      await node.write(log, [{ topic: 'a', payload: 'x' }])
      await node.flush()
      const pairs = await node.kv.scan({ gte: Buffer.from('e'), lt: Buffer.from('f') })
      const runs = pairs.filter(({ key }) => isRunKey(key))
      assert.equal(runs.length, 1)
      for (const { key } of runs) await node.kv.write([{ key, value: Buffer.from('damaged') }], { sync: false })
      assert.equal((await stored(node, 'a'))?.isMore, true)
    })
  })
}
