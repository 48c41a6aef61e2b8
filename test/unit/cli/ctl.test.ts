// SPDX-License-Identifier: Apache-2.0
// Which requests the cluster commands send to which node, and in what order (R34, R35).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ERROR_CODES } from '#base/error-code'
import { parseCtl, runCtl } from '#cli'
import { FakeCluster, type FakeGroup, WaitingClock } from './fake-cluster.ts'

interface Ran {
  readonly isDone: boolean
  readonly out: string
  readonly err: string
}

async function run(cluster: FakeCluster, line: string, clock = new WaitingClock()): Promise<Ran> {
  const command = parseCtl(['cluster', ...line.split(' ')])
  assert.equal(command.kind, 'ctl')
  const written = { out: '', err: '' }
  const output = {
    out: (text: string) => {
      written.out += text
    },
    err: (text: string) => {
      written.err += text
    },
  }
  const isDone = await runCtl(command as Extract<typeof command, { kind: 'ctl' }>, new Map([[1, 'h1:1']]), cluster, clock, output)
  return { isDone, ...written }
}

describe('ctl cluster status', () => {
  it('discovers all nodes from one, and shows voters, learners, leaders and lag', async () => {
    const cluster = new FakeCluster([1, 2])
    cluster.groups[1]?.learners.push(3)
    cluster.addresses.set(3, 'h3:1')
    cluster.applied.set(2, 4)
    cluster.down.add(3)
    const { isDone, out } = await run(cluster, 'status')
    assert.ok(isDone)
    assert.match(out, /^3 nodes, 2 groups, cluster version 12\n/)
    assert.match(out, /\n1 +h1:1 +up +1 +2 +0 +2 +0\n/)
    assert.match(out, /\n2 +h2:1 +up +1 +2 +0 +0 +6\n/)
    assert.match(out, /\n3 +h3:1 +down +- +0 +1 +0 +-\n/)
    assert.match(out, /\n256 +1 +2 +10 +1,2 +3 +1,2,3\n/)
    assert.match(out, /! node 3 does not answer: node 3 is away/)
    const json = JSON.parse((await run(cluster, 'status --json')).out) as { readonly nodes: readonly { readonly node: number }[] }
    assert.deepEqual(
      json.nodes.map(({ node }) => node),
      [1, 2, 3],
    )
  })

  it('shows a node that times out as slow while it sends heartbeats, and refuses to discard its logs', async () => {
    const cluster = new FakeCluster([1, 2, 3])
    cluster.groups.push({ group: 4100, leader: 3, voters: [3], learners: [], commit: 10, votesMax: 1 })
    cluster.down.add(3)
    const clock = new WaitingClock()
    const stateWith = async (isAlive: boolean, silenceMs: number): Promise<string | undefined> => {
      cluster.known = [{ node: 3, roles: ['engine'], release: '0.2.0', commit: 'c0ffee', build: 'old', drained: 'operator', isAlive }]
      cluster.onSilence = async () => {
        clock.nowMs += silenceMs
      }
      return /\n3 +h3:1 +(\w+) .* engine +0\.2\.0 +c0ffee +old +by operator\n/.exec((await run(cluster, 'status', clock)).out)?.[1]
    }
    assert.deepEqual([await stateWith(true, 0), await stateWith(false, 3000), await stateWith(true, 3000)], ['down', 'down', 'slow'])
    assert.match((await run(cluster, 'remove 3 --lose-messages', clock)).err, /node 3 is slow, not down/)
    assert.deepEqual(cluster.changes, [])
  })

  it('lists the moves, the longest first', async () => {
    const cluster = new FakeCluster([1, 2])
    const move = { content: 'topic a\x1b', source: 1, target: 2, leader: 1, phase: 'copying', bytesPerSecond: 2048 } as const
    cluster.moves = [
      { ...move, group: 4100, totalBytes: undefined, copiedBytes: 0, secondsLeft: undefined },
      { ...move, group: 4101, totalBytes: 1 << 20, copiedBytes: 1024, secondsLeft: 512 },
    ]
    const { out } = await run(cluster, 'status')
    assert.match(out, /replicas of 2 groups are being moved/)
    assert.match(out, /\n4101 +1 +2 +copying +1.0 KiB +1.0 MiB +2.0 KiB\/s +8m 32s +topic a\\x1b\n4100 +1 +2 +copying +0 B +- /)
  })

  it('names the groups without a leader, and fails when nobody answers', async () => {
    const cluster = new FakeCluster([1, 2])
    for (const group of cluster.groups) group.leader = 0
    assert.match((await run(cluster, 'status')).out, /! no leader is known for group 1, 256/)
    for (const node of [1, 2]) cluster.down.add(node)
    const { isDone, err } = await run(cluster, 'status')
    assert.ok(!isDone)
    assert.match(err, /no node of the cluster answers. node 1 \(h1:1\): node 1 is away/)
  })
})

describe('ctl cluster add', () => {
  it("registers the address, then has the root group's leader add a learner, and is idempotent", async () => {
    const cluster = new FakeCluster([1, 2])
    for (const group of cluster.groups) group.leader = group.group === 1 ? 1 : 2
    assert.ok((await run(cluster, 'add 3 h3:1')).isDone)
    assert.deepEqual(cluster.changes, ['address 3 h3:1', 'addLearner 1 3'])
    assert.ok((await run(cluster, 'add 3 h3:1')).isDone)
    assert.equal(cluster.changes.length, 2)
    assert.ok((await run(cluster, 'add 3 elsewhere:1')).isDone)
    assert.equal(cluster.changes.at(-1), 'address 3 elsewhere:1')
  })

  it('refuses an address that another member has', async () => {
    const cluster = new FakeCluster([1, 2])
    assert.match((await run(cluster, 'add 4 h2:1')).err, /h2:1 is the address of node 2/)
    assert.deepEqual(cluster.changes, [])
  })

  it('transient errors are retried until the timeout, and permanent ones fail the command', async () => {
    const cluster = new FakeCluster([1, 2])
    cluster.failures.push(ERROR_CODES.notLeader, ERROR_CODES.conflict, ERROR_CODES.outcomeUnknown, ERROR_CODES.proposalDropped)
    assert.ok((await run(cluster, 'add 3 h3:1')).isDone)
    cluster.failures.push(ERROR_CODES.internal)
    assert.match((await run(cluster, 'add 4 h4:1')).err, /as the test wants it/)
    for (const group of cluster.groups) group.leader = 0
    const { isDone, err } = await run(cluster, 'add 5 h5:1 --timeout 3s')
    assert.ok(!isDone)
    assert.match(err, /waiting, in 2 of 2 groups. group 1: it has no leader/)
    assert.match(err, /not done within 3 s. group 1: it has no leader; group 256: it has no leader. Fix the cause and repeat the command/)
  })
})

describe('ctl cluster, while nodes start', () => {
  for (const { line, changes } of [
    {
      line: 'remove 3',
      changes: ['addLearner 1 3', 'remove 1 3', 'no address 3'],
    },
    { line: 'add 4 h4:1', changes: ['address 4 h4:1', 'addLearner 1 4'] },
    { line: 'transfer 1', changes: ['transfer 1 to 1', 'transfer 256 to 1'] },
  ])
    it(`R34 ${line}: nothing is concluded from nodes that do not know the members yet, or are behind the leaders`, async () => {
      const cluster = new FakeCluster([2, 1, 3])
      for (const node of [2, 3]) cluster.down.add(node)
      cluster.starting.add(1)
      const clock = new WaitingClock()
      clock.waits.push(() => {
        cluster.starting.delete(1)
        clock.waits.push(() => cluster.down.clear())
      })
      const { isDone, err } = await run(cluster, line, clock)
      assert.ok(isDone, err)
      assert.match(err, /group 1: it has no leader[\s\S]*group 1: node 2, its leader, has not answered/)
      assert.deepEqual(cluster.changes, changes)
    })

  it('fails with a message when no leader is found in time', async () => {
    const cluster = new FakeCluster([2, 1])
    cluster.down.add(2)
    const { isDone, err } = await run(cluster, 'remove 3')
    assert.ok(!isDone)
    assert.match(err, /not done within .*group 1: node 2, its leader, has not answered/)
    assert.deepEqual(cluster.changes, [])
  })
})

describe('ctl cluster promote', () => {
  it('R34 a learner is promoted once it has applied everything committed before the request', async () => {
    const cluster = new FakeCluster([1, 2])
    await run(cluster, 'add 3 h3:1')
    cluster.applied.set(3, 9)
    const clock = new WaitingClock()
    clock.waits.push(() => {
      assert.ok(cluster.groups.every(({ voters }) => !voters.includes(3)))
      // Later writes are not waited for.
      for (const group of cluster.groups) group.commit = 99
      cluster.applied.set(3, 10)
    })
    const { isDone, err } = await run(cluster, 'promote 3', clock)
    assert.ok(isDone)
    assert.match(err, /node 3 has applied 9 of 10 entries/)
    assert.deepEqual(cluster.changes.slice(-1), ['promote 1 3'])
  })

  it("a single node's two learners are promoted in one change once both have caught up, and each step names the next", async () => {
    const cluster = new FakeCluster([1])
    assert.match((await run(cluster, 'add 2 h2:1')).out, /Add a third node first, .* robustmq ctl cluster promote 2 NODE/)
    assert.match((await run(cluster, 'add 3 h3:1')).out, /nodes 2 and 3 in one change: robustmq ctl cluster promote 2 3\n/)
    cluster.applied.set(3, 9)
    const clock = new WaitingClock()
    clock.waits.push(() => cluster.applied.delete(3))
    const { out, err } = await run(cluster, 'promote 2 3', clock)
    assert.match(err, /node 3 has applied 9 of 10 entries/)
    assert.equal(out, 'nodes 2 and 3 vote in all groups\n')
    assert.deepEqual(cluster.changes.slice(-1), ['promote 1 2 3'])
    assert.match((await run(cluster, 'add 4 h4:1')).out, /works as a learner/)
  })

  it('a meta-only node is not promoted in log groups', async () => {
    const cluster = new FakeCluster([1, 2])
    cluster.groups.push({ group: 0x1000, leader: 1, voters: [1, 2], learners: [], commit: 10, votesMax: 3 })
    cluster.withoutLogs.add(3)
    cluster.addresses.set(3, 'h3:1')
    assert.ok((await run(cluster, 'add 3 h3:1')).isDone)
    assert.ok((await run(cluster, 'promote 3')).isDone)
    assert.deepEqual(cluster.changes, ['addLearner 1 3', 'promote 1 3'])
  })

  it('promoting one of two nodes reports what is missing', async () => {
    const cluster = new FakeCluster([1])
    await run(cluster, 'add 2 h2:1')
    assert.match(
      (await run(cluster, 'promote 2')).out,
      /node 2 votes in all groups. When either of the two voters stops, .*add a third node/,
    )
  })

  it('R34 a node that is unresponsive or was never added is not promoted', async () => {
    const cluster = new FakeCluster([1, 2])
    assert.match((await run(cluster, 'promote 3')).err, /node 3 is not in group 1.*first, robustmq ctl cluster add 3/)
    await run(cluster, 'add 3 h3:1')
    cluster.down.add(3)
    assert.match((await run(cluster, 'promote 3 --timeout 1s')).err, /not done within 1 s. group 1: node 3 does not answer/)
    assert.ok(!cluster.changes.some((change) => change.startsWith('promote')))
  })

  /** Runs the command on eight logs, of which `completing` get their third voter, one every 40 s. */
  async function promoteSlowly(line: string, completing: number): Promise<Ran & { readonly elapsedMs: number }> {
    const cluster = new FakeCluster([1, 2])
    await run(cluster, 'add 3 h3:1')
    const logs = [...Array(8).keys()].map((at) => ({ group: 4100 + at, leader: 1, voters: [1, 2], learners: [3], commit: 10, votesMax: 3 }))
    cluster.groups.push(...logs)
    const clock = new WaitingClock()
    const advance = (): void => {
      for (const log of logs.slice(0, Math.min(completing, Math.floor(clock.nowMs / 40_000))))
        Object.assign(log, { voters: [1, 2, 3], learners: [] })
      clock.waits.push(advance)
    }
    advance()
    return { ...(await run(cluster, line, clock)), elapsedMs: clock.nowMs }
  }

  it('continues past the default timeout while groups complete', async () => {
    const { out, elapsedMs } = await promoteSlowly('promote 3', 8)
    assert.match(out, /node 3 votes in all groups/)
    assert.equal(elapsedMs, 320_000)
  })

  it('gives up 60 s after the last group completed, and names only the first causes', async () => {
    const { err, elapsedMs } = await promoteSlowly('promote 3', 2)
    assert.match(err, /not done within 60 s of the last progress\. group 4102: .*group 4106: [^;]*; and 1 more\. Fix/)
    assert.equal(elapsedMs, 140_000)
  })

  it('--timeout limits the whole command', async () => {
    const { err, elapsedMs } = await promoteSlowly('promote 3 --timeout 100s', 8)
    assert.match(err, /not done within 100 s\. group 4102: /)
    assert.equal(elapsedMs, 100_000)
  })
})

describe('ctl cluster remove', () => {
  it('R34 demotes the node, removes it from the root group, and then removes its address', async () => {
    const cluster = new FakeCluster([1, 2, 3])
    cluster.down.add(3)
    assert.ok((await run(cluster, 'remove 3')).isDone)
    assert.deepEqual(cluster.changes, ['addLearner 1 3', 'remove 1 3', 'no address 3'])
    assert.match((await run(cluster, 'remove 3')).out, /nothing to do/)
  })

  it('R37 a leader transfers leadership to the most up-to-date voter before it is removed', async () => {
    const cluster = new FakeCluster([1, 2, 3])
    cluster.applied.set(2, 5)
    assert.ok((await run(cluster, 'remove 1')).isDone)
    assert.deepEqual(cluster.changes, ['transfer 1 to 3', 'addLearner 1 1', 'remove 1 1', 'no address 1'])
  })

  it('R34 is refused when too few of the others answer, and for the only voter', async () => {
    const cluster = new FakeCluster([1, 2, 3])
    cluster.down.add(2)
    assert.match((await run(cluster, 'remove 3')).err, /without node 3, group 1 would have no quorum, since node 2 does not answer/)
    assert.match((await run(new FakeCluster([1]), 'remove 1')).err, /node 1 is the only voter of group 1/)
    assert.deepEqual(cluster.changes, [])
  })
})

describe('ctl cluster, and the logs of messages', () => {
  const withLog = (voters: number[], learners: number[]): { cluster: FakeCluster; log: FakeGroup } => {
    const cluster = new FakeCluster([1, 2, 3])
    const log = { group: 0x1000, leader: voters[0] ?? 0, voters, learners, commit: 10, votesMax: 1 }
    cluster.groups.push(log)
    return { cluster, log }
  }

  it('a node stays in the metadata group until no log needs its vote', async () => {
    const { cluster, log } = withLog([3], [1, 2])
    const clock = new WaitingClock()
    clock.waits.push(() => {
      assert.deepEqual(cluster.changes, ['addLearner 1 3'])
      Object.assign(log, { leader: 1, voters: [1], learners: [2, 3] })
    })
    const { isDone, err } = await run(cluster, 'remove 3', clock)
    assert.ok(isDone, err)
    assert.match(err, /group 4096: node 3 votes until another one has caught up/)
    assert.deepEqual(cluster.changes, ['addLearner 1 3', 'remove 1 3', 'no address 3'])
  })

  it("a log's only voter is not removed while it is down, unless its messages are abandoned", async () => {
    const { cluster, log } = withLog([3], [1, 2])
    log.leader = 0
    cluster.down.add(3)
    assert.match(
      (await run(cluster, 'remove 3')).err,
      /node 3 is unreachable, and without it group 4096 would permanently lose quorum.*--lose-messages/,
    )
    const warning = /^warning: the messages that depend on node 3 are discarded, in group 4096\n/
    assert.match((await run(cluster, 'remove 3 --dry-run')).err, /would permanently lose quorum/)
    assert.match((await run(cluster, 'remove 3 --lose-messages --dry-run')).out, warning)
    assert.deepEqual(cluster.changes, [])
    const { isDone, err } = await run(cluster, 'remove 3 --lose-messages')
    assert.ok(isDone, err)
    assert.match(err, warning)
    assert.deepEqual(cluster.changes, ['drop 4096', 'addLearner 1 3', 'remove 1 3', 'no address 3'])
  })

  /** Node 1 is the only meta node, and engine 2 is dead. Like the real placement, a log replaces an engine only if that is drained. */
  const withDeadEngine = (engines: number[]): FakeCluster => {
    const cluster = new FakeCluster([1, ...engines], [1])
    Object.assign(cluster.groups[0] ?? {}, { voters: [1], learners: engines })
    const log = { group: 0x1000, leader: 3, voters: [2, 3, 4], learners: [], commit: 10, votesMax: 3 }
    cluster.groups.push(log)
    cluster.withoutLogs.add(1)
    cluster.down.add(2)
    cluster.assignments = () => {
      if (cluster.drained.has(2) && engines.includes(5)) log.voters = [3, 4, 5]
      return [{ group: log.group, replicas: 3, voters: log.voters, learners: [], leaving: [] }]
    }
    return cluster
  }

  it('a dry run of remove warns of fewer copies only where no node can take over', async () => {
    const cluster = new FakeCluster([1, 2, 3])
    cluster.groups.push({ group: 0x1000, leader: 1, voters: [1, 2, 3], learners: [], commit: 10, votesMax: 3 })
    assert.match((await run(cluster, 'remove 3 --dry-run')).out, /at most 2 copies in group 4096\n.*metadata keeps 2 copies instead of 3/)
    assert.deepEqual(cluster.changes, [])
    assert.equal((await run(withDeadEngine([2, 3, 4, 5]), 'remove 2 --dry-run')).out, 'dry run: nothing was changed\n')
  })

  it('remove drains an engine by itself, and does not leave its id drained', async () => {
    const cluster = withDeadEngine([2, 3, 4, 5])
    const { isDone, err } = await run(cluster, 'remove 2')
    assert.ok(isDone, err)
    assert.deepEqual([cluster.groups[1]?.voters, cluster.changes, [...cluster.drained]], [[3, 4, 5], ['remove 1 2', 'no address 2'], []])
  })

  it('remove refuses at once, and changes nothing, if no engine can take over', async () => {
    const cluster = withDeadEngine([2, 3, 4])
    const clock = new WaitingClock()
    assert.match(
      (await run(cluster, 'remove 2', clock)).err,
      /no other engine can take the place of node 2 in group 4096: add an engine first/,
    )
    assert.deepEqual([clock.nowMs, cluster.changes, [...cluster.drained]], [0, [], []])
  })

  it("add and promote wait for the logs' membership to follow, except logs whose voters are down", async () => {
    const { cluster, log } = withLog([1], [2, 3])
    log.votesMax = 5
    log.voters = [1, 2, 3]
    log.learners = []
    cluster.groups.push({ group: 0x1001, leader: 0, voters: [9], learners: [1], commit: 0, votesMax: 1 })
    const clock = new WaitingClock()
    clock.waits.push(() => void log.learners.push(4))
    assert.match((await run(cluster, 'add 4 h4:1', clock)).err, /group 4096: it has not added node 4 yet/)
    clock.waits.push(() => void log.voters.push(4))
    assert.match((await run(cluster, 'promote 4', clock)).err, /group 4096: 3 of 5 nodes vote/)
  })
})

describe('ctl cluster transfer', () => {
  it('transfers all groups or one, and only to a voter', async () => {
    const cluster = new FakeCluster([1, 2])
    assert.ok((await run(cluster, 'transfer 2 --group 256')).isDone)
    assert.deepEqual(
      cluster.groups.map(({ leader }) => leader),
      [1, 2],
    )
    assert.ok((await run(cluster, 'transfer 2')).isDone)
    assert.deepEqual(cluster.changes, ['transfer 256 to 2', 'transfer 1 to 2'])
    assert.match((await run(cluster, 'transfer 3')).err, /node 3 does not vote in 2 groups/)
    assert.match((await run(cluster, 'transfer 1 --group 7')).err, /there is no group 7/)
  })

  it('--json reports success, or failure with an error code', async () => {
    const cluster = new FakeCluster([1, 2])
    const { node, done } = JSON.parse((await run(cluster, 'transfer 2 --json')).out) as Record<string, unknown>
    assert.deepEqual([node, done], [2, true])
    const failed = JSON.parse((await run(cluster, 'transfer 3 --json')).out) as Record<string, unknown>
    assert.deepEqual([failed['done'], failed['code']], [false, 'invalid'])
  })
})

it('a leader that does not answer can be drained', async () => {
  const cluster = new FakeCluster([2, 1, 3])
  cluster.down.add(2)
  await run(cluster, 'drain 2 --timeout 1s')
  assert.deepEqual([...cluster.drained], [2])
})

it('a change survives a brief period in which no node answers', async () => {
  const cluster = new FakeCluster([1, 2])
  const clock = new WaitingClock()
  cluster.failures.push(ERROR_CODES.notLeader)
  clock.waits.push(() => {
    cluster.down.add(1).add(2)
    clock.waits.push(() => cluster.down.clear())
  })
  const { isDone, err } = await run(cluster, 'add 3 h3:1', clock)
  assert.ok(isDone, err)
  for (const { learners } of cluster.groups) assert.deepEqual(learners, [3])
})
