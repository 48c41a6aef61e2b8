// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONFLICTING_ENTRY, type InstalledSnapshot } from '#raft'
import { toAdministeredGroup } from '../../../roles/compose/meta.ts'
import { isPlatformError, PlatformError } from '../../../src/base/error.ts'
import { ERROR_CODES } from '../../../src/base/error-code.ts'
import { RecordingMachine } from './fakes.ts'
import { type Member, RaftCluster } from './raft-cluster.ts'

const propose = ({ group, outcomes }: Member, name: string): void => group.propose(Buffer.from(name), outcomes.waiter(name))

const notified = ({ outcomes }: Member): readonly string[] => outcomes.notified.map((line) => line.replace(/ at \d+/, ''))

async function startCluster(): Promise<{
  readonly cluster: RaftCluster
  readonly leader: Member
  readonly followers: readonly [Member, Member]
}> {
  const cluster = new RaftCluster()
  for (const id of [1, 2, 3]) cluster.add(id)
  const leader = await cluster.leader()
  const members = [...cluster.members.values()]
  let started = false
  void Promise.all(members.map(({ starting }) => starting)).then(() => {
    started = true
  })
  await cluster.until(() => started)
  const followers = members.filter((member) => member !== leader)
  return { cluster, leader, followers: followers as [Member, Member] }
}

const allApplied = (cluster: RaftCluster, ...commands: readonly string[]): Promise<void> =>
  cluster.until(() => [...cluster.members.values()].every(({ machine }) => machine.commands.join() === commands.join()))

test('three voters start once one leads, and a command proposed on any node commits and is answered there', async () => {
  const { cluster, leader, followers } = await startCluster()
  propose(leader, 'a')
  await allApplied(cluster, 'a')
  propose(followers[0], 'b')
  await allApplied(cluster, 'a', 'b')
  propose(followers[1], 'c')
  await allApplied(cluster, 'a', 'b', 'c')
  assert.deepEqual(
    [notified(leader), notified(followers[0]), notified(followers[1])],
    [['a committed: A'], ['b committed: B'], ['c committed: C']],
  )
})

test('a read on a follower sees what was committed before it (R26)', async () => {
  const { cluster, leader, followers } = await startCluster()
  propose(leader, 'a')
  await cluster.until(() => leader.outcomes.notified.length === 1)
  let seen: string | undefined
  void followers[0].group.readIndex().then(() => {
    seen = followers[0].machine.commands.join()
  })
  await cluster.until(() => seen !== undefined)
  assert.equal(seen, 'a')
})

test('a partitioned leader acknowledges nothing, the others fail over, and it rejoins as a follower', async () => {
  const { cluster, leader, followers } = await startCluster()
  cluster.wire.isolate(leader.id)
  propose(leader, 'lost')
  await cluster.until(() => followers.some(({ group }) => group.isLeader))
  const successor = followers.find(({ group }) => group.isLeader) as Member
  propose(successor, 'kept')
  await cluster.until(() => successor.outcomes.notified.length === 1 && !leader.group.isLeader)
  assert.deepEqual(leader.machine.commands, [])
  cluster.wire.heal()
  await allApplied(cluster, 'kept')
  await cluster.until(() => leader.outcomes.notified.length === 1)
  assert.match(leader.outcomes.notified[0] ?? '', /lost failed: (outcome-unknown|not-leader)/)
})

test("followers skip the election timeout when the leader's process is gone, and a false report is harmless", async () => {
  const { cluster, leader, followers } = await startCluster()
  cluster.wire.reportDown(leader.id)
  await cluster.until(() => followers.every(({ group }) => group.leader === leader.id))
  assert.equal(leader.group.isLeader, true)
  cluster.kill(leader.id)
  cluster.wire.reportDown(leader.id)
  // The shortest election timeout is ten ticks.
  await cluster.until(() => followers.some(({ group }) => group.isLeader), 8)
})

test('a voter that was down catches up from the log', async () => {
  const { cluster, leader, followers } = await startCluster()
  const { id, store, disk, machine } = cluster.kill(followers[0].id)
  for (const name of ['a', 'b', 'c']) propose(leader, name)
  await allApplied(cluster, 'a', 'b', 'c')
  cluster.add(id, { store: store.next(), disk, machine: new RecordingMachine() })
  await allApplied(cluster, 'a', 'b', 'c')
  assert.deepEqual(machine.commands, [])
})

test('entries re-read for a replica count as bulk memory, so they do not trigger frequent full GCs on the leader', async () => {
  const { cluster, leader, followers } = await startCluster()
  const { id, store, disk } = cluster.kill(followers[0].id)
  const command = 'x'.repeat(10_000)
  propose(leader, command)
  await allApplied(cluster, command)
  leader.bulkBytes.length = 0
  cluster.add(id, { store: store.next(), disk })
  await allApplied(cluster, command)
  assert.ok(leader.bulkBytes.some((bytes) => bytes >= command.length))
})

test('a voter behind the log start receives a snapshot, and continues from there (R38, R41)', async () => {
  const { cluster, leader, followers } = await startCluster()
  const down = cluster.kill(followers[0].id)
  for (const name of ['a', 'b', 'c']) propose(leader, name)
  await allApplied(cluster, 'a', 'b', 'c')
  await leader.compact()
  const back = cluster.add(down.id, { store: down.store.next(), disk: down.disk })
  await allApplied(cluster, 'a', 'b', 'c')
  propose(leader, 'd')
  await allApplied(cluster, 'a', 'b', 'c', 'd')
  assert.ok(back.machine.events.some((event) => event.startsWith('installed')))
  assert.deepEqual(back.disk.paths(), [])
})

test('a snapshot installation interrupted by a crash is restarted at the next start (R41)', async () => {
  const { cluster, leader, followers } = await startCluster()
  const down = cluster.kill(followers[0].id)
  for (const name of ['a', 'b', 'c']) propose(leader, name)
  await allApplied(cluster, 'a', 'b', 'c')
  await leader.compact()
  const machine = new RecordingMachine()
  const install = machine.install.bind(machine)
  let broken = false
  machine.install = async () => {
    broken = true
    return new Promise<void>(() => {})
  }
  const store = down.store.next()
  cluster.add(down.id, { store, disk: down.disk, machine })
  await cluster.until(() => broken)
  cluster.kill(down.id)
  machine.install = install
  const back = cluster.add(down.id, { store: store.next(), disk: down.disk, machine })
  await allApplied(cluster, 'a', 'b', 'c')
  assert.deepEqual(back.disk.paths(), [])
})

test('a follower whose state is not that of its leader stays up, leaves the group and says why (R51)', async () => {
  const { cluster, leader, followers } = await startCluster()
  for (const { machine, id } of cluster.members.values()) machine.hashes.set(64, id === followers[1].id ? 2 : 1)
  for (let count = 0; count < 70; count++) propose(leader, 'x')
  await cluster.until(() => /has a different state than this node/.test(followers[1].host.unready() ?? ''))
  propose(leader, 'later')
  await cluster.until(() => followers[0].machine.commands.includes('later') && leader.group.status().absent.includes(followers[1].id))
  assert.equal(followers[1].machine.commands.includes('later'), false)
  assert.deepEqual([leader.crashes, followers[0].crashes, followers[1].crashes], [[], [], []])
  await followers[1].host.stop()
})

test('a follower whose state machine refuses an entry stays up and applies nothing more', async () => {
  const { cluster, leader, followers } = await startCluster()
  propose(leader, 'a')
  await allApplied(cluster, 'a')
  const { machine, host, group, crashes } = followers[1]
  const { applied } = group
  machine.apply = () => [CONFLICTING_ENTRY]
  propose(leader, 'b')
  await cluster.until(() => host.divergence !== undefined && followers[0].machine.commands.includes('b'))
  assert.deepEqual([group.applied, group.leader, crashes], [applied, 0, []])
  await host.stop()
})

test('a new node is a learner first, is promoted, and may then be the majority together with one other', async () => {
  const { cluster, leader, followers } = await startCluster()
  propose(leader, 'a')
  await allApplied(cluster, 'a')
  const joining = cluster.add(4)
  let step = 0
  void leader.group.changeMembers([{ kind: 'addLearner', node: 4 }]).then(() => step++)
  await cluster.until(() => step === 1 && joining.machine.commands.length === 1)
  void leader.group.changeMembers([{ kind: 'addVoter', node: 4 }]).then(() => step++)
  await cluster.until(() => step === 2)
  void leader.group.changeMembers([{ kind: 'remove', node: followers[0].id }]).then(() => step++)
  await cluster.until(() => step === 3)
  cluster.kill(followers[0].id)
  propose(leader, 'b')
  await allApplied(cluster, 'a', 'b')
  assert.deepEqual(joining.group.status().conf.voters, [leader.id, followers[1].id, 4].sort())
})

test("an operator's change of members succeeds if it has already been made", async () => {
  const { leader } = await startCluster()
  const group = toAdministeredGroup(leader.group)
  await group.changeMembers('promote', [2, 3])
  await group.changeMembers('remove', [4])
  for (const change of ['remove', 'addLearner'] as const)
    await assert.rejects(group.changeMembers(change, [1, 2, 3]), { code: ERROR_CODES.invalid })
  assert.deepEqual(group.status().voters, [1, 2, 3])
})

test('leadership can be handed to another voter, and a stopping leader hands it over by itself (R37)', async () => {
  const { cluster, leader, followers } = await startCluster()
  let done = false
  void leader.group.transferLeadership(followers[0].id).then(() => {
    done = true
  })
  await cluster.until(() => done && followers[0].group.isLeader)
  let stopped = false
  void followers[0].host.stop().then(() => {
    stopped = true
  })
  await cluster.until(() => stopped)
  await cluster.until(() => leader.group.isLeader || followers[1].group.isLeader, 5)
})

test('a node that reaches no others waits, says so, and can be stopped', async () => {
  const cluster = new RaftCluster()
  const alone = cluster.add(1)
  let outcome: unknown
  alone.starting.catch((error: unknown) => {
    outcome = error
  })
  await cluster.until(() => alone.warnings.length > 0)
  assert.match(alone.warnings[0] ?? '', /waiting for a quorum of the voters/)
  assert.match(alone.host.unready() ?? '', /raft is starting/)
  alone.host.interrupt()
  await cluster.until(() => outcome !== undefined)
  assert.ok(isPlatformError(outcome, ERROR_CODES.stopping))
  await alone.host.stop()
})

test('the leader validates forwarded commands only, and appends none that is malformed', async () => {
  const { cluster, leader, followers } = await startCluster()
  const validated: string[] = []
  const validateProposal = (data: Buffer): void => {
    validated.push(data.toString())
    if (data.toString() === 'bad') throw new PlatformError(ERROR_CODES.dataDamaged, 'malformed')
  }
  Object.assign(leader.machine, { validateProposal })
  propose(leader, 'local')
  for (const name of ['bad', 'good']) propose(followers[0], name)
  await allApplied(cluster, 'local', 'good')
  assert.deepEqual(validated, ['bad', 'good'])
  assert.deepEqual(notified(followers[0]), ['bad failed: proposal-dropped', 'good committed: GOOD'])
  assert.deepEqual(leader.crashes, [])
})

test('a snapshot that fails validation is not installed, and the next one is', async () => {
  const { cluster, leader, followers } = await startCluster()
  const down = cluster.kill(followers[0].id)
  propose(leader, 'a')
  await allApplied(cluster, 'a')
  await leader.compact()
  let received = 0
  async function* validateSnapshot({ chunks }: InstalledSnapshot): AsyncGenerator<Buffer> {
    yield* chunks
    if (++received === 1) throw new PlatformError(ERROR_CODES.dataDamaged, 'malformed')
  }
  const machine = Object.assign(new RecordingMachine(), { validateSnapshot })
  const back = cluster.add(down.id, { store: down.store.next(), disk: down.disk, machine })
  await allApplied(cluster, 'a')
  assert.deepEqual([received, machine.events.filter((event) => event.startsWith('installed')).length, back.crashes], [2, 1, []])
})

test('a forwarded command that the transport duplicates is applied once, and answered once', async () => {
  const { cluster, leader, followers } = await startCluster()
  cluster.wire.copies = 2
  propose(followers[0], 'a')
  await cluster.until(() => notified(followers[0]).length > 0)
  propose(leader, 'b')
  await cluster.until(() => leader.machine.commands.includes('b'))
  assert.deepEqual([leader.machine.commands, notified(followers[0])], [['a', 'b'], ['a committed: A']])
})

test('a snapshot is answered only when it is installed, so no other is offered meanwhile (R41)', async () => {
  const { cluster, leader, followers } = await startCluster()
  const down = cluster.kill(followers[0].id)
  propose(leader, 'a')
  await allApplied(cluster, 'a')
  await leader.compact()
  const machine = new RecordingMachine()
  const install = machine.install.bind(machine)
  const waiting: (() => void)[] = []
  machine.install = (snapshot) => new Promise<void>((resolve) => waiting.push(resolve)).then(() => install(snapshot))
  cluster.add(down.id, { store: down.store.next(), disk: down.disk, machine })
  await cluster.until(() => waiting.length > 0)

  propose(leader, 'b')
  await cluster.until(() => leader.machine.commands.includes('b'))
  assert.equal(cluster.wire.openSnapshots, 1)

  waiting[0]?.()
  await allApplied(cluster, 'a', 'b')
})

test('a voter that was alone ticks again when a member is added, and so reaches one that starts later', async () => {
  const cluster = new RaftCluster([1])
  cluster.add(1)
  const leader = await cluster.leader()
  propose(leader, 'a')
  let ticks = 0
  await cluster.until(() => ++ticks > 50)
  let isAdded = false
  void leader.group.changeMembers([{ kind: 'addLearner', node: 2 }]).then(() => {
    isAdded = true
  })
  await cluster.until(() => isAdded && ++ticks > 100)
  cluster.add(2)
  await allApplied(cluster, 'a')
})
