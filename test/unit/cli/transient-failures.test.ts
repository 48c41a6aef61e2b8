// SPDX-License-Identifier: Apache-2.0
// `ctl cluster drain`, `remove` and `wait` outlast transient states, and their safety checks stay in force meanwhile.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR_CODES } from '#base/error-code'
import { parseCtl, runCtl } from '#cli'
import { FakeCluster, type FakeGroup, WaitingClock } from './fake-cluster.ts'

const QUERY_TIMEOUT_MS = 3000
const REMOVED = ['addLearner 1 3', 'remove 1 3', 'no address 3']

function setUp(voters: readonly number[] = [1, 2, 3]) {
  const cluster = new FakeCluster(voters)
  const clock = new WaitingClock()
  const at = (atMs: number, act: () => void): void => void clock.waits.push(() => (clock.nowMs >= atMs ? act() : at(atMs, act)))
  /** Queries to the node time out. With `isAlive`, the root leader still counts it as alive. */
  const stall = (node: number, isAlive = true): void => {
    cluster.down.add(node)
    cluster.known = [{ node, roles: ['engine'], release: '', commit: '', build: '', drained: undefined, isAlive }]
    cluster.onSilence = async () => {
      clock.nowMs += QUERY_TIMEOUT_MS
    }
  }
  const addLog = (hosts: readonly number[]): FakeGroup => {
    const log = { group: 4100, leader: hosts[0] ?? 0, voters: [...hosts], learners: [], commit: 10, votesMax: hosts.length }
    cluster.groups.push(log)
    return log
  }
  const run = async (line: string) => {
    const command = parseCtl(['cluster', ...line.split(' ')])
    assert.ok(command.kind === 'ctl')
    let text = ''
    const print = (more: string): void => {
      text += more
    }
    return { isDone: await runCtl(command, new Map([[1, 'h1:1']]), cluster, clock, { out: print, err: print }), text }
  }
  return { cluster, clock, at, stall, addLog, run }
}

for (const flag of ['', ' --dry-run'])
  test(`remove${flag} waits for another node that is slow`, async () => {
    const { cluster, at, stall, addLog, run } = setUp([1, 2, 3, 4])
    const log = addLog([3, 2])
    stall(2)
    at(40_000, () => {
      cluster.down.clear()
      at(0, () => Object.assign(log, { leader: 1, voters: [1, 2] }))
    })
    const { isDone, text } = await run(`remove 3${flag}`)
    assert.ok(isDone, text)
    assert.equal(text.match(/waiting for node 2 to answer: node 2 is slow, not down/g)?.length, 1)
    assert.deepEqual(cluster.changes, flag === '' ? REMOVED : [])
  })

test('remove waits for a voter that restarts, and refuses without a change if it stays down', async () => {
  const { cluster, clock, at, run } = setUp()
  cluster.down.add(2)
  for (const flags of ['--json', '--json --timeout 1s']) assert.match((await run(`remove 3 ${flags}`)).text, /"code":"invalid".*no quorum/)
  assert.ok(clock.nowMs < 20_000, 'the refusal does not wait for the timeout')
  assert.deepEqual(cluster.changes, [])
  at(clock.nowMs + 10_000, () => cluster.down.clear())
  const { isDone, text } = await run('remove 3')
  assert.ok(isDone, text)
  assert.deepEqual(cluster.changes, REMOVED)
})

test('remove waits for a voter that falls silent after the checks', async () => {
  const { cluster, at, run } = setUp()
  cluster.failures.push(ERROR_CODES.conflict)
  at(0, () => cluster.down.add(2))
  at(10_000, () => {
    assert.deepEqual(cluster.changes, [])
    cluster.down.clear()
  })
  const { isDone, text } = await run('remove 3')
  assert.ok(isDone, text)
})

test('the logs of a node that was slow are not discarded when it goes down during the wait', async () => {
  const { cluster, at, stall, addLog, run } = setUp()
  addLog([3])
  stall(3)
  at(10_000, () => stall(3, false))
  assert.match((await run('remove 3 --lose-messages')).text, /cluster remove: node 3 was running during this command/)
  assert.deepEqual(cluster.changes, [])
})

test('no log is discarded by a removal that the root group then refuses', async () => {
  const { cluster, addLog, run } = setUp([1, 2, 3, 4, 5])
  addLog([3])
  cluster.down.add(3).add(4).add(5)
  assert.match((await run('remove 3 --lose-messages')).text, /group 1 would have no quorum/)
  assert.deepEqual(cluster.changes, [])
})

test('remove continues after a discard whose outcome was unknown', async () => {
  const { cluster, addLog, run } = setUp()
  addLog([3])
  cluster.down.add(3)
  cluster.failures.push(ERROR_CODES.outcomeUnknown)
  const { isDone, text } = await run('remove 3 --lose-messages')
  assert.ok(isDone, text)
  assert.deepEqual(cluster.changes, ['drop 4100', ...REMOVED])
})

for (const verb of ['drain', 'remove']) {
  test(`${verb} waits for a cluster whose nodes all time out at first, but not for one that refuses connections`, async () => {
    const { cluster, clock, at, stall, run } = setUp()
    cluster.down.add(1)
    assert.deepEqual([(await run(`${verb} 3`)).isDone, clock.nowMs], [false, 0])
    stall(1)
    at(30_000, () => cluster.down.clear())
    const { isDone, text } = await run(`${verb} 3`)
    assert.ok(isDone, text)
    assert.match(text, /waiting: no node of the cluster answers/)
  })

  test(`${verb} retries every transient error, and says so`, async () => {
    const { cluster, run } = setUp()
    const { diskFull, quotaExceeded, sessionExpired, notFound, outcomeUnknown } = ERROR_CODES
    cluster.failures.push(diskFull, quotaExceeded, sessionExpired, notFound, outcomeUnknown)
    const { isDone, text } = await run(`${verb} 3`)
    assert.ok(isDone, text)
    assert.match(text, /waiting.*as the test wants it/)
  })
}

test('drain waits for a target that restarts, and leaves the replica if the target stays down', async () => {
  const { cluster, clock, at, addLog, run } = setUp()
  const log = addLog([3])
  cluster.assignments = () => [{ group: log.group, replicas: 1, voters: [2], learners: [], leaving: [3] }]
  cluster.down.add(2)
  assert.match((await run('drain 3')).text, /node 3 is drained.*keeps its vote in 1 logs/)
  at(clock.nowMs + 10_000, () => {
    cluster.down.clear()
    Object.assign(log, { leader: 2, voters: [2] })
  })
  assert.match((await run('drain 3')).text, /group 4100: node 2 does not answer\nnode 3 is drained, and leads nothing. To take it out/)
})

test('a slow node is drained at once if no node can take its replicas', async () => {
  const { stall, addLog, run } = setUp()
  addLog([1, 2, 3])
  stall(3)
  assert.match((await run('drain 3')).text, /^node 3 is drained/)
})

test('wait returns only when the assigned voters have been added and promoted', async () => {
  const { cluster, clock, at, addLog, run } = setUp()
  const log = addLog([1])
  cluster.assignments = () => [{ group: log.group, replicas: 3, voters: [1, 2, 3], learners: [], leaving: [] }]
  at(1000, () => log.learners.push(2, 3))
  at(2000, () => Object.assign(log, { voters: [1, 2, 3], learners: [] }))
  const { isDone, text } = await run('wait')
  assert.ok(isDone, text)
  assert.match(text, /group 4100: node 2 does not vote yet/)
  assert.ok(clock.nowMs >= 2000, `returned after ${clock.nowMs} ms`)
})
