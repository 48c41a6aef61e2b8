// SPDX-License-Identifier: Apache-2.0
// A replicated log stores each marked record once, and drops none that it lacks.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { NumberedOutcome } from '../../../../src/engine/log/append/append-number.ts'
import { encodeForgetOrigins, encodeInheritOrigins, type OriginKey } from '../../../../src/engine/log/state/origin-table.ts'
import { batchOf, type SampleRecord } from '../engine-node.ts'
import { type StoredType, StripeCluster } from './stripe-cluster.ts'

const output = (position: number, index = 0, floor = 0, origin = 7, publisher = 5): SampleRecord => ({
  topic: 't',
  payload: `${publisher}/${origin}/${position}.${index}`,
  publisher,
  mark: { origin, position, index, floor },
})
const payloadsOf = (records: readonly SampleRecord[]) => records.map(({ payload }) => payload)

function openLog(storage: StoredType) {
  const cluster = new StripeCluster(storage, 1)
  for (const id of [1, 2, 3]) cluster.begin(id)
  let number = 0
  return {
    cluster,
    /** The batches are in flight together. */
    async append(...batches: readonly (readonly SampleRecord[])[]): Promise<void> {
      const { stripe } = await cluster.led()
      const outcomes: NumberedOutcome[] = []
      const lowest = number + 1
      for (const records of batches)
        stripe.appendNumbered({ node: 9, boot: 1, number: ++number, lowest }, batchOf(records), (outcome) => outcomes.push(outcome))
      await cluster.until(() => outcomes.length === batches.length, 'every batch has an outcome')
      assert.deepEqual(new Set(outcomes.map(({ kind }) => kind)), new Set(['appended']))
    },
    async restart(): Promise<void> {
      await cluster.agreed()
      for (const id of [1, 2, 3]) {
        await cluster.replica(id).stripe.machine.persist()
        cluster.restart(cluster.stop(id), false)
      }
    },
    payloads: async () => (await (await cluster.led()).records()).map((record) => record.split(' ')[2]),
  }
}

for (const storage of ['rocksdb', 'segment'] as const) {
  test(`${storage}: a repeat is dropped in the same batch, in flight, once committed, and after a restart`, async () => {
    const log = openLog(storage)
    const plain = { topic: 't', payload: 'plain' }
    await log.append([output(1), output(1, 1), output(1)], [output(1, 1), plain, output(2)])
    await log.append([output(2), output(3)])
    await log.restart()
    await log.append([output(1), output(1, 1), output(2), output(3)], [output(1, 0, 0, 8), output(1, 0, 0, 7, 6)])
    const stored = [output(1), output(1, 1), plain, output(2), output(3), output(1, 0, 0, 8), output(1, 0, 0, 7, 6)]
    assert.deepEqual(await log.payloads(), payloadsOf(stored))
  })

  test(`${storage}: only the floor covers an output that the log has not seen`, async () => {
    const log = openLog(storage)
    await log.append([output(20, 0, 10)])
    await log.append([output(9), output(15, 0, 10), output(20, 1, 10)])
    await log.append([output(30, 0, 21)])
    await log.restart()
    await log.append([output(15, 0, 10), output(20, 2, 10), output(21, 0, 10)])
    assert.deepEqual(await log.payloads(), payloadsOf([output(20), output(15), output(20, 1), output(30), output(21)]))
  })

  test(`${storage}: a split's child inherits the marks in pages, until their publisher is forgotten`, async () => {
    const [parent, child] = [openLog(storage), openLog(storage)]
    const origins = Array.from({ length: 40 }, (_, at) => 40 - at)
    for (const origin of origins) await parent.append(Array.from({ length: 1000 }, (_, index) => output(3, index, 2, origin)))
    const execute = async (command: Buffer): Promise<void> => {
      let isDone = false
      void (await child.cluster.led()).stripe.executeAsLeader(command).then(() => {
        isDone = true
      })
      await child.cluster.until(() => isDone, 'the command is applied')
    }
    const table = (await parent.cluster.led()).stripe.machine.tables.origins
    let pages = 0
    for (let after: OriginKey = [0, 0], page = table.pageAfter(after); page !== undefined; page = table.pageAfter(after), pages++) {
      await execute(encodeInheritOrigins(page.bytes))
      after = page.last
    }
    await child.restart()
    await child.append([...origins.flatMap((origin) => [output(1, 0, 0, origin), output(3, 999, 0, origin)]), output(4)])
    await execute(encodeForgetOrigins(5))
    await child.restart()
    await child.append([output(1)])
    assert.deepEqual([pages, await child.payloads()], [2, payloadsOf([output(4), output(1)])])
  })
}
