// SPDX-License-Identifier: Apache-2.0
// docs/operate/recovery.md: a disk is rolled back while the only node that could tell is down. That node then stays up and reports the conflict.
import assert from 'node:assert/strict'
import { appendFileSync, cpSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { fetchText } from '../process-figures.ts'
import { subscribeAndLeave } from '../publisher.ts'

test('a node that detects a conflicting history keeps running, raises the alarm, and can be removed', async (context) => {
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine'] })
  await cluster.mustCtl('transfer', '1')
  await cluster.mustCtl('wait')
  await cluster.process(2).kill()
  const [directory, copy] = [cluster.directoryOf(3), `${cluster.directoryOf(3)}-copy`]
  process.kill(cluster.process(3).pid, 'SIGSTOP')
  cpSync(directory, copy, { recursive: true })
  process.kill(cluster.process(3).pid, 'SIGCONT')
  for (let client = 0; client < 10; client++) await subscribeAndLeave(cluster.process(1).port, `first-${client}`, 1)
  await Promise.all([1, 3].map((node) => cluster.process(node).kill()))

  rmSync(directory, { recursive: true })
  renameSync(copy, directory)
  for (const node of [await cluster.spawn(2), await cluster.spawn(3)]) await node.untilReady()
  const wal = join(cluster.directoryOf(1), 'wal')
  const file = join(wal, readdirSync(wal).findLast((name) => name.endsWith('.log')) ?? assert.fail('there is no log file'))
  appendFileSync(file, Buffer.alloc(10))
  const first = await cluster.spawn(1)

  await first.untilWritten('leads without entries that are committed on this node')
  assert.ok(first.stderr.split('\n').some((line) => line.includes('discarded an incomplete write') && line.includes(file)))
  await eventually(async () => {
    const { text } = await fetchText(first, '/metrics')
    assert.match(text, /robustmq_alarm\{alarm="divergence"\} 1/)
    assert.match(text, /robustmq_raft_messages_rejected_total \d{2,}/)
    assert.equal((await fetchText(first, '/health/ready')).status, 503)
  })
  assert.equal(await first.stop(), 0)
  await cluster.mustCtl('remove', '1')
  await subscribeAndLeave(cluster.process(2).port, 'second', 1)
})
