// SPDX-License-Identifier: Apache-2.0
// Membership changes that `ctl` refuses, and leadership transfer before a removal.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { done, picture, refused } from '../operator-command.ts'
import { fetchText } from '../process-figures.ts'
import type { ServerProcess } from '../server-process.ts'

test('a change that would lose the quorum is refused with advice, and leadership is transferred on demand (R34, R37)', async (context) => {
  const cluster = await MetaCluster.start(context)
  await done(cluster.ctl('transfer', '2'))
  const { groups } = await picture(cluster)
  for (const { leader } of groups) assert.equal(leader, 2)
  await refused(cluster.ctl('transfer', '7'), /node 7 does not vote in/)
  await refused(cluster.ctl('transfer', '1', '--group', '9'), /no group 9/)
  await refused(cluster.ctl('add', '5', cluster.addressOf(1)), /is the address of node 1/)
  await cluster.process(3).kill()
  await refused(cluster.ctl('remove', '1'), /would have no quorum, since node 3 does not answer/)
  const table = await done(cluster.ctl('status', '--node', '1'))
  assert.match(table, /\n3 .* down /)
  assert.match(table, /! node 3 does not answer/)
  // A leader that is removed transfers its leadership first.
  await (await cluster.spawn(3)).untilReady()
  await done(cluster.ctl('remove', '2'))
  for (const { voters } of (await picture(cluster)).groups) assert.deepEqual(voters, [1, 3])
  await cluster.client(1).put(Buffer.from('a'), Buffer.from('1'))
})

test('a command with the wrong secret or an impossible request fails with the reason', async (context) => {
  const cluster = await MetaCluster.start(context, { nodes: 1 })
  await refused(cluster.ctl('status', '--set', 'cluster.secret=another_secret_than_it_has'), /secret/)
  const { code, stdout } = await cluster.ctl('remove', '1', '--json')
  const answer = JSON.parse(stdout) as Record<string, unknown>
  assert.deepEqual([code, answer['done'], answer['code']], [1, false, 'invalid'])
  assert.match(String(answer['problem']), /the only voter/)
})

/** Polls until /health/ready returns 503 with the expected reason. The process may exit meanwhile. */
async function untilUnready(server: ServerProcess, words: RegExp): Promise<void> {
  await until(
    async () => {
      const answer = await Promise.race([fetchText(server, '/health/ready').catch(() => undefined), server.exited])
      if (typeof answer === 'number' || typeof answer === 'string')
        assert.fail(`the node ended with ${answer} before it said so: ${server.stderr}`)
      return answer?.status === 503 && words.test(answer.text)
    },
    { intervalMs: 20 },
  )
}

test('a member that was removed, whether down or running, exits with advice (R35)', {
  timeout: 240_000,
}, async (context) => {
  const cluster = await MetaCluster.start(context, { nodes: 4 })
  await cluster.process(3).kill()
  await done(cluster.ctl('remove', '3'))
  const removedWhileDown = await cluster.spawn(3)
  await untilUnready(removedWhileDown, /node 3 was removed from the cluster/)
  assert.equal(await removedWhileDown.exited, 1)
  assert.match(removedWhileDown.stderr, /robustmq: fatal: node 3 was removed from the cluster.*ctl cluster add 3 HOST:PORT/)

  const running = cluster.process(4)
  // The node reports its removal for two seconds, which may be over when the command ends.
  await Promise.all([done(cluster.ctl('remove', '4')), untilUnready(running, /node 4 was removed from the cluster/)])
  assert.equal(await running.exited, 1)
  assert.match(running.stderr, /robustmq: fatal: node 4 was removed/)
  await cluster.client(1).put(Buffer.from('a'), Buffer.from('1'))
})
