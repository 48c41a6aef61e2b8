// SPDX-License-Identifier: Apache-2.0
// Cluster commands that name the wrong node change nothing, and say why.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseCtl, runCtl } from '#cli'
import { FakeCluster, WaitingClock } from './fake-cluster.ts'

async function refusalOf(cluster: FakeCluster, line: string): Promise<string> {
  const command = parseCtl(['cluster', ...line.split(' ')])
  assert.ok(command.kind === 'ctl')
  const lines: string[] = []
  const print = (text: string): void => void lines.push(text)
  const isDone = await runCtl(command, new Map([[1, 'h1:1']]), cluster, new WaitingClock(), { out: print, err: print })
  assert.deepEqual([isDone, cluster.changes], [false, []])
  return lines.join()
}

for (const [node, voters, absent] of [
  [4, [3, 4, 5], 'node 5'],
  [3, [3, 4, 5], 'nodes 4 and 5'],
  [3, [3, 4], 'node 4'],
] as const)
  test(`removing node ${node} discards nothing while a log on ${voters} waits for ${absent}`, async () => {
    const cluster = new FakeCluster([1, 2, 3, 4, 5])
    cluster.groups.push({ group: 4100, leader: 0, voters: [4], learners: [], commit: 10, votesMax: 1 })
    cluster.groups.push({ group: 4101, leader: 0, voters: [...voters], learners: [], commit: 10, votesMax: 3 })
    cluster.down.add(4).add(5)
    assert.match(await refusalOf(cluster, `remove ${node} --lose-messages`), new RegExp(`no quorum in group 4101: start ${absent} first`))
  })

test('cancelling the drain of an unknown node is refused', async () => {
  assert.match(await refusalOf(new FakeCluster([1, 2, 3]), 'drain 33 --undo'), /node 33 is not a member/)
})
