// SPDX-License-Identifier: Apache-2.0
// Which node is refused and which stops, using real peer files and encoded handshakes (R35).
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { BROKER_NODES_FROM } from '#base/node-kind'
import { replaceFile } from '#base/replace-file'
import { type Hello, type Lineage, PEER_FILE, PeerFile, PeerRegistry } from '#server'
import { decodeHello, encodeHello } from '../../../../../src/server/grpc/wire/peer-codec.ts'
import { SimDisk } from '../../../../sim/port/disk.ts'
import { WaitingClock } from '../../../cli/fake-cluster.ts'

const MEMBER: Lineage = { clusterId: 'ours', generation: 0, origin: 'empty' }
const clock = new WaitingClock()

interface Running {
  readonly disk: SimDisk
  readonly file: PeerFile
  readonly registry: PeerRegistry
  hasQuorum: boolean
}

async function start(nodeId: number, diskId = `disk ${nodeId}`, lineage: Partial<Lineage> = {}, disk = new SimDisk()): Promise<Running> {
  clock.nowMs += 1000
  const file = await PeerFile.open(disk, clock, { ...MEMBER, ...lineage })
  const observer = { hasQuorum: () => node.hasQuorum, onVerdict: () => undefined }
  const registry = new PeerRegistry({ clusterName: 'c', nodeId, diskId, bootEpoch: file.bootEpoch, address: '', observer }, file)
  const node: Running = { disk, file, registry, hasQuorum: false }
  return node
}

const restart = ({ registry: { self }, disk }: Running): Promise<Running> => start(self.nodeId, self.diskId, {}, disk)

const hello = (from: Running, to: Running): Hello => decodeHello(encodeHello(from.registry.hello(to.registry.self.nodeId, Buffer.of(1))))

async function call(caller: Running, called: Running): Promise<void> {
  const request = hello(caller, called)
  await caller.registry.admit(hello(called, caller))
  await called.registry.admit(request, true)
}

/** The outcomes for the first and the second node. */
const verdicts = (a: Running, b: Running): readonly string[] =>
  [a.registry.compare(hello(b, a)), b.registry.compare(hello(a, b))].map(({ kind }) => kind)

async function members(name = 'ours'): Promise<readonly [Running, Running]> {
  const pair = [await start(1, `${name} 1`, { clusterId: name }), await start(2, `${name} 2`, { clusterId: name })] as const
  await Promise.all([call(pair[0], pair[1]), call(pair[1], pair[0])])
  return pair
}

describe('evidence about disks', () => {
  it('a stale disk is detected however often it restarts and connects to members without evidence', async () => {
    const [one, two] = await members()
    const copy = Buffer.from(two.disk.bytes(PEER_FILE))
    await call(await restart(two), one)
    await replaceFile(two.disk, PEER_FILE, copy)
    const unaware = await start(3)
    for (let starts = 0; starts < 50; starts++) {
      const stale = await restart(two)
      await call(stale, unaware)
      assert.deepEqual(verdicts(await restart(one), stale), ['refuse', 'stop'])
    }
  })

  it('a crashed or overtaken handshake marks no disk as stale', async () => {
    const [one, two] = await members()
    await one.registry.admit(hello(await restart(two), one))
    const next = await restart(two)
    const overtaken = hello(next, one)
    await call(next, one)
    assert.equal(one.registry.compare(overtaken).kind, 'accept')
  })

  it('a node or command of a release without disk evidence is refused with the release to upgrade through', async () => {
    const [one, two] = await members()
    const before = one.file.get(2)
    const { evidence: _, ...released } = hello(await restart(two), one)
    await assert.rejects(
      one.registry.admit({ ...released, programVersion: 0 }, true),
      /node 2 runs a release before 0\.4\.0.*upgrade all nodes to 0\.4\.0 and finalize/,
    )
    await assert.rejects(one.registry.admit({ ...released, isOperator: true }, true), /from a release before 0\.4\.0/)
    assert.deepEqual(one.file.get(2), before)
  })

  it('a node below the cluster version is refused, also after a restart, but a command of its release is not', async () => {
    const [one, two] = await members()
    await one.file.rememberClusterVersion(12)
    await call(two, one)
    await one.file.rememberClusterVersion(13)
    const restarted = await restart(one)
    const previous = hello(two, restarted)
    await assert.rejects(restarted.registry.admit(previous, true), /runs at version 13, and the program of node 2 knows 12/)
    await restarted.registry.admit({ ...previous, programVersion: 0, isOperator: true }, true)
    await restarted.registry.admit({ ...previous, programVersion: 13 }, true)
  })

  it('a node with an empty disk stops, but not on evidence from a node without data', async () => {
    const [one, two] = await members()
    const broker = await start(BROKER_NODES_FROM)
    await call(two, broker)
    assert.deepEqual(verdicts(broker, await restart(two)), ['accept', 'accept'])
    const empty = await start(2, 'new', { clusterId: '' })
    assert.deepEqual(verdicts(one, empty), ['refuse', 'stop'])
    assert.deepEqual(verdicts(broker, empty), ['refuse', 'dispute'])
  })

  it('members of two clusters do not stop each other, whichever has a quorum', async () => {
    const [[one], [, foreign]] = [await members(), await members('theirs')]
    foreign.hasQuorum = true
    assert.deepEqual(verdicts(one, foreign), ['dispute', 'dispute'])
  })

  it('a member that met an impostor first does not stop the real node', async () => {
    const [, two] = await members()
    const misled = await start(3)
    await call(await start(2, 'impostor', { clusterId: '' }), misled)
    assert.deepEqual(verdicts(two, misled), ['dispute', 'refuse'])
  })

  for (const [origin, hasQuorum, expected] of [
    ['empty', false, 'stop'],
    ['standalone', false, 'dispute'],
    ['standalone', true, 'stop'],
    ['restored', true, 'dispute'],
  ] as const)
    it(`a cluster of one ${origin} node under a member's id, met ${hasQuorum ? 'with' : 'without'} a quorum: ${expected}`, async () => {
      const [, two] = await members()
      two.hasQuorum = hasQuorum
      assert.deepEqual(verdicts(await start(1, 'new', { clusterId: 'second', origin }), two), [expected, 'dispute'])
    })

  it('a member that missed a rejoin accepts the new generation, and refuses the old disk from then on', async () => {
    const [one, old] = await members()
    await call(await start(2, 'new', { generation: 1, origin: 'member' }), one)
    assert.deepEqual(verdicts(one, await restart(old)), ['refuse', 'stop'])
  })

  it('retiring a disk ends its open connections', async () => {
    const [one, two] = await members()
    assert.equal(one.registry.isNewest(2, two.file.bootEpoch), true)
    await one.file.retire(2, 1)
    assert.equal(one.registry.isNewest(2, two.file.bootEpoch), false)
  })
})
