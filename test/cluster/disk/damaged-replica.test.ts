// SPDX-License-Identifier: Apache-2.0
// Disk corruption on one replica: its clients miss nothing, and its files are repaired from the other replicas.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { fetchText } from '../process-figures.ts'
import { assertDelivery, distinctReached, Publisher, readAll, subscribeAndLeave } from '../publisher.ts'

const DAMAGED = 3
const SETTINGS = ['roles=meta,broker,engine', 'engine.segment_bytes=1MiB']
const MESSAGES = 800

/** Flips two bits of every fifth message. Returns the files as they were. */
function damageMessages(directory: string): ReadonlyMap<string, Buffer> {
  const files = new Map<string, Buffer>()
  for (const name of readdirSync(directory).filter((file) => file.endsWith('.log'))) {
    const path = join(directory, name)
    const bytes = readFileSync(path)
    const damaged = Buffer.from(bytes)
    for (const { index: at } of bytes.toString('latin1').matchAll(/p\d+:\d*[05]\./g)) {
      damaged[at + 20] = (damaged[at + 20] as number) ^ 4
      damaged[at + 90] = (damaged[at + 90] as number) ^ 16
    }
    if (damaged.equals(bytes)) continue
    files.set(path, bytes)
    writeFileSync(path, damaged)
  }
  return files
}

/** Appends filler messages and waits until the node has them, because corruption at the very end of a log looks like a lost disk. */
async function appendFiller(port: number): Promise<void> {
  await subscribeAndLeave(port, 'end-reader', 1, 'end/#')
  const last = new Publisher('end', { qos: 1, window: 10, topicOf: (sequence) => `end/${sequence}` })
  await last.connect(port)
  await last.untilAcknowledged(50)
  last.stopping = true
  await last.untilAcknowledged(last.sent)
  last.destroy()
  await readAll(port, 'end-reader', distinctReached(last.sent))
}

for (const [ending, count] of [
  ['killed', 2],
  ['stopped', 40],
] as const) {
  test(`E6 messages of ${count} publishers are corrupted on a node that was ${ending}: its clients get all of them, and its files are repaired`, async (context: TestContext) => {
    const cluster = await MetaCluster.start(context, { settings: SETTINGS })
    for (const reader of ['reader', 'later']) await subscribeAndLeave(cluster.process(1).port, reader, 1)
    const publishers = Array.from({ length: count }, (_, at) => new Publisher(`p${at}`, { qos: 1, payloadBytes: 5000, window: 10 }))
    for (const publisher of publishers) await publisher.connect(cluster.process(1).port)
    for (const publisher of publishers) await publisher.untilAcknowledged(MESSAGES / count)
    for (const publisher of publishers) {
      publisher.stopping = true
      await publisher.untilAcknowledged(publisher.sent)
      publisher.destroy()
    }
    await appendFiller(cluster.process(DAMAGED).port)
    if (ending === 'killed') await cluster.process(DAMAGED).kill()
    else assert.equal(await cluster.process(DAMAGED).stop(), 0)
    const files = damageMessages(join(cluster.directoryOf(DAMAGED), 'segments'))
    assert.ok(files.size > 2, 'closed files are damaged, and the one that is written to')
    const sent = publishers.reduce((sum, publisher) => sum + publisher.sent, 0)
    const restoredFor = async (reader: string): Promise<number> => {
      const damaged = await cluster.spawn(DAMAGED)
      await damaged.untilReady()
      assertDelivery(publishers, await readAll(damaged.port, reader, distinctReached(sent)), { qos: 1 })
      const { text } = await fetchText(damaged, '/metrics')
      return Number(/robustmq_raft_entries_restored_total (\d+)/.exec(text)?.[1])
    }
    assert.ok((await restoredFor('reader')) > 0)
    const isRepaired = ([path, bytes]: readonly [string, Buffer]): boolean => readFileSync(path).subarray(0, bytes.length).equals(bytes)
    // An entry that was rewritten elsewhere, as after a leader change, leaves a corrupt copy that is never read.
    await eventually(() => assert.ok([...files].filter(isRepaired).length >= files.size - 1))
    assert.equal(await cluster.process(DAMAGED).stop(), 0)
    assert.equal(await restoredFor('later'), 0)
    for (const node of cluster.nodes) assert.equal(await cluster.process(node).stop(), 0)
  })
}
