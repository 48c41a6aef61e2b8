// SPDX-License-Identifier: Apache-2.0
// Three real processes, real RocksDB and real sockets: acknowledged writes are durable and visible, and one node may fail.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KvClient } from '#contract/client/kv-client'
import { eventually, until } from '../eventually.ts'
import { MetaCluster, Registers } from '../meta-cluster.ts'
import { ServerProcess } from '../server-process.ts'
import { TcpGate } from '../tcp-gate.ts'

const KEYS = ['a', 'b', 'c', 'd'] as const

function startClients(cluster: MetaCluster): Registers {
  const registers = new Registers()
  for (const node of cluster.nodes) for (const way of ['x', 'y']) registers.run(cluster.client(node), `${way}${node}`, KEYS)
  return registers
}

const storedValue = async (client: KvClient, key: string): Promise<string | undefined> =>
  (await client.get(Buffer.from(key))).item?.value.toString()

test('repeated leader kills lose no acknowledged write, and the history stays linearizable (R6, R12, R20)', async (context) => {
  const cluster = await MetaCluster.start(context)
  const registers = startClients(cluster)
  await registers.progress(50)
  for (let round = 0; round < 3; round++) {
    const leader = await cluster.leader()
    await cluster.process(leader).kill()
    await registers.progress(50)
    await (await cluster.spawn(leader)).untilReady()
    await registers.progress(20)
  }
  await registers.stop()
  assert.ok(registers.check() > 200)
})

test('a paused leader is replaced, and serves no stale results when it resumes (R14, R26, R28)', async (context) => {
  const cluster = await MetaCluster.start(context)
  const registers = startClients(cluster)
  await registers.progress(50)
  const paused = await cluster.leader()
  process.kill(cluster.process(paused).pid, 'SIGSTOP')
  await registers.progress(50)
  process.kill(cluster.process(paused).pid, 'SIGCONT')
  await registers.progress(50)
  await registers.stop()
  registers.check()
})

test('an isolated leader acknowledges nothing, and becomes a follower when the partition heals (R14)', async (context) => {
  const gates = new Map<number, TcpGate>()
  const cluster = await MetaCluster.start(context, {
    reach: async (node, port) => {
      const gate = await TcpGate.open(context, port)
      gates.set(node, gate)
      return `127.0.0.1:${gate.port}`
    },
  })
  const registers = startClients(cluster)
  await registers.progress(50)
  const cut = await cluster.leader()
  // Closes the leader's own gate for inbound traffic, and the other gates for its outbound connections.
  gates.get(cut)?.close()
  for (const [node, gate] of gates) if (node !== cut) gate.closeTo(cluster.process(cut).pid)
  await registers.progress(50)
  for (const gate of gates.values()) gate.reopen()
  await registers.progress(50)
  await registers.stop()
  registers.check()
})

test('all nodes killed at once: nothing that was acknowledged is lost', async (context) => {
  const cluster = await MetaCluster.start(context)
  const client = cluster.client()
  const acknowledged: string[] = []
  let killed = false
  const writing = (async () => {
    for (let count = 0; !killed; count++) {
      try {
        await client.put(Buffer.from(`key ${count}`), Buffer.from(String(count)), { deadlineMs: 1000 })
        acknowledged.push(`key ${count}`)
      } catch {
        // Not acknowledged: the nodes are killed, or were slow.
      }
    }
  })()
  await until(() => acknowledged.length >= 200)
  await Promise.all(cluster.nodes.map((node) => cluster.process(node).kill()))
  killed = true
  await writing
  await Promise.all(cluster.nodes.map((node) => cluster.spawn(node)))
  await Promise.all(cluster.nodes.map((node) => cluster.process(node).untilReady()))
  const after = cluster.client(2)
  for (const key of acknowledged) assert.equal(await storedValue(after, key), key.slice('key '.length))
})

test('a node that lost its disk refuses to start under its old identity, and says how to replace it (R35, R46)', async (context) => {
  const cluster = await MetaCluster.start(context)
  const client = cluster.client(1)
  await client.put(Buffer.from('a'), Buffer.from('1'))
  await cluster.process(3).kill()
  cluster.wipe(3)
  const wiped = await cluster.spawn(3)
  assert.equal(await wiped.exited, 1)
  assert.match(wiped.stderr, /known with (another )?disk|has lost its data/)
  assert.match(wiped.stderr, /robustmq ctl cluster rejoin 3/)
  assert.equal(await storedValue(client, 'a'), '1')
})

test('one node of three reports that it is waiting, stays unready, and stops on request', async (context) => {
  const cluster = await MetaCluster.start(context)
  await Promise.all(cluster.nodes.map((node) => cluster.process(node).stop()))
  const alone = await cluster.spawn(1)
  await alone.untilWritten('waiting for a quorum of the voters')
  const ready = await fetch(`http://127.0.0.1:${alone.httpPort}/health/ready`)
  assert.equal(ready.status, 503)
  assert.equal(await alone.stop(), 0)
})

test('a stopping leader transfers its leadership and exits with 0', async (context) => {
  const cluster = await MetaCluster.start(context)
  const leader = await cluster.leader()
  assert.equal(await cluster.process(leader).stop(), 0)
  const others = cluster.nodes.filter((node) => node !== leader)
  assert.ok(others.includes(await cluster.leader(others)))
  await cluster.client(others[0]).put(Buffer.from('a'), Buffer.from('1'))
})

test('the admin API of each member reports its status in every group', async (context) => {
  const password = 'password of the test'
  const cluster = await MetaCluster.start(context, { settings: [`admin.password=${password}`] })
  for (const node of cluster.nodes) {
    const settings = [`http_port=${cluster.process(node).httpPort}`, `admin.password=${password}`].flatMap((setting) => ['--set', setting])
    // On a busy machine a group may just be electing its leader.
    await eventually(async () => {
      const command = await ServerProcess.run(['ctl', 'nodes', 'show', '--output', 'json', ...settings])
      assert.equal(await command.exited, 0, command.stderr)
      const { nodeId, raftGroups } = JSON.parse(command.stdout) as { readonly nodeId: number; readonly raftGroups: readonly MemberOf[] }
      assert.equal(nodeId, node)
      assert.deepEqual([...new Set(raftGroups.map(({ kind }) => kind))], ['metadata', 'offset', 'data'])
      for (const { role, leader, voters, term } of raftGroups) {
        assert.deepEqual(voters, [1, 2, 3])
        assert.ok(term > 0)
        assert.equal(role, leader === node ? 'leader' : 'follower')
      }
    })
  }
})

interface MemberOf {
  readonly kind: string
  readonly role: string
  readonly leader: number | null
  readonly term: number
  readonly voters: readonly number[]
}
