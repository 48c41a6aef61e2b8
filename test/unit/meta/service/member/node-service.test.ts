// SPDX-License-Identifier: Apache-2.0
// R55: a mixed-version cluster runs at its lowest version, which rises once the upgrade is finalized.

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Compatibility } from '#base/compatibility/compatibility'
import { THIS_RELEASE, VERSION_FLOOR } from '#base/compatibility/releases'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { createMetaMachine, type ProgramVersion } from '#meta'
import { COMMAND, encodeEntry } from '../../../../../src/meta/command/command.ts'
import { raiseClusterVersion, registerNode } from '../../../../../src/meta/command/node-command.ts'
import { normalEntry } from '../../fake-group.ts'
import { MemoryKv } from '../../memory-kv.ts'
import { createMetaNode, NOW_MS } from '../../meta-node.ts'

/** Version 2 introduced client sessions. */
const OLD: ProgramVersion = { version: 1, floor: 1, commandsSince: new Map() }
const NEW: ProgramVersion = { version: 2, floor: 1, commandsSince: new Map([[COMMAND.openClientSession, 2]]) }
const useNewCommand = (node: Awaited<ReturnType<typeof createMetaNode>>) => node.service.kv.openSession()

describe('the registration of a node', () => {
  it('is tried until there is a leader', async () => {
    const { service, metadata, clock } = await createMetaNode()
    metadata.refusal = new PlatformError(ERROR_CODES.outcomeUnknown, 'perhaps')
    const registered = service.registerNode(1, NOW_MS)
    await new Promise((resolve) => setImmediate(resolve))
    metadata.refusal = undefined
    clock.timers.at(-1)?.fire()
    assert.deepEqual(await registered, { node: 1, bootEpoch: 1 })
  })

  it('is looked up instead of repeated when its reply times out', async () => {
    const node = await createMetaNode({ program: NEW })
    await node.service.registerNode(1, NOW_MS)
    const before = node.metadata.entries.length
    node.metadata.answer = new PlatformError(ERROR_CODES.outcomeUnknown, 'no answer came in time')
    const registering = node.service.registerNode(1, NOW_MS + 1)
    await node.idle()
    await new Promise((resolve) => setImmediate(resolve))
    for (const { fire } of node.clock.timers.splice(0)) fire()
    assert.deepEqual(await registering, { node: 1, bootEpoch: 2 })
    assert.equal(node.metadata.entries.length, before + 1)
  })

  it('of an earlier incarnation does not count for the current one', async () => {
    const node = await createMetaNode({ program: NEW })
    await node.service.registerNode(1, NOW_MS)
    node.metadata.refusal = new PlatformError(ERROR_CODES.outcomeUnknown, 'no answer came in time')
    const registering = node.service.registerNode(1, NOW_MS + 1)
    await new Promise((resolve) => setImmediate(resolve))
    node.metadata.refusal = undefined
    for (const { fire } of node.clock.timers.splice(0)) fire()
    assert.deepEqual(await registering, { node: 1, bootEpoch: 2 })
  })
})

describe('an installation', () => {
  const stateOf = ({ compatibility }: { compatibility: Compatibility }) => [
    compatibility.has('sparkplugInSharedStripes'),
    compatibility.clusterVersion,
  ]
  const restarted = async (kv: MemoryKv) => {
    const node = await createMetaNode({ kv: kv.fork() })
    await node.service.start()
    return node
  }

  for (const entries of [0, 1, 2])
    it(`is new and final if its first start ended after ${entries} entries`, async (context) => {
      const first = await createMetaNode()
      const propose = first.metadata.propose.bind(first.metadata)
      context.mock.method(first.metadata, 'propose', (...entry: Parameters<typeof propose>) => {
        if (first.metadata.entries.length === entries) first.metadata.refusal = new PlatformError(ERROR_CODES.stopping, 'killed')
        propose(...entry)
      })
      await assert.rejects(first.service.registerNode(1, NOW_MS), /killed/)
      const { service } = await restarted(first.kv)
      assert.equal(service.versions.createdAtVersion, THIS_RELEASE.version)
      await service.registerNode(1, NOW_MS)
      assert.deepEqual(stateOf(service), [false, THIS_RELEASE.version])
    })

  it('of 0.2.0 counts as upgraded before and after finalizing, also for a tenant', async () => {
    const old = await createMetaNode()
    await old.metadata.commit(encodeEntry([registerNode(1, NOW_MS, 10), raiseClusterVersion(10, [1])]))
    const { service, kv } = await restarted(old.kv)
    await service.registerNode(1, NOW_MS)
    assert.deepEqual(stateOf(service), [true, VERSION_FLOOR])
    await service.versions.finalize()
    const tenant = (await restarted(kv)).service.openTenant(1)
    assert.deepEqual(stateOf(tenant), [true, THIS_RELEASE.version])
  })
})

describe('R55: the cluster version', () => {
  it('blocks a command until all members support it and the upgrade is finalized', async () => {
    const old = await createMetaNode({ program: OLD })
    await old.service.registerNode(1, NOW_MS)
    await old.service.registerNode(2, NOW_MS)
    const mixed = await createMetaNode({ program: NEW, kv: old.kv.fork() })
    await mixed.service.registerNode(1, NOW_MS)
    await mixed.service.versions.finalize()
    const before = mixed.metadata.entries.length
    await assert.rejects(useNewCommand(mixed), { code: ERROR_CODES.notReady })
    assert.equal(mixed.metadata.entries.length, before)
    await mixed.service.registerNode(2, NOW_MS)
    await assert.rejects(useNewCommand(mixed), { code: ERROR_CODES.notReady })
    await mixed.service.versions.finalize()
    await assert.doesNotReject(useNewCommand(mixed))
  })

  it('also blocks a command inside a client session', async () => {
    const old = await createMetaNode({ program: OLD })
    await old.service.registerNode(1, NOW_MS)
    const { service } = await createMetaNode({ program: { ...NEW, commandsSince: new Map([[COMMAND.transactKv, 2]]) }, kv: old.kv.fork() })
    const attempt = { session: await service.kv.openSession(), sequence: 1 }
    await assert.rejects(service.kv.delete(Buffer.from('k'), { attempt }), { code: ERROR_CODES.notReady })
  })

  it('does not drop when a node is downgraded', async () => {
    const node = await createMetaNode({ program: NEW })
    await node.service.registerNode(1, NOW_MS)
    const back = await createMetaNode({ program: OLD, kv: node.kv.fork() })
    await assert.rejects(back.service.registerNode(1, NOW_MS), { code: ERROR_CODES.dataVersion })
  })

  it('is visible on a node when another node has raised it', async () => {
    const kv = (await createMetaNode({ program: OLD })).kv
    const seeing = await createMetaNode({ program: NEW, kv })
    await seeing.service.registerNode(7, NOW_MS)
    await assert.doesNotReject(useNewCommand(seeing))
  })

  it('depends on current members, not former ones', async () => {
    const old = await createMetaNode({ program: OLD })
    await old.service.registerNode(1, NOW_MS)
    const members = { ids: [1, 2] }
    const node = await createMetaNode({ program: NEW, kv: old.kv.fork(), members: () => members.ids })
    await node.service.registerNode(2, NOW_MS)
    await node.service.versions.finalize()
    await assert.rejects(useNewCommand(node), { code: ERROR_CODES.notReady })
    members.ids = [2]
    await node.service.members.removeAddress(1)
    await node.service.versions.finalize()
    await assert.doesNotReject(useNewCommand(node))
  })

  it('waits for a member that has never registered', async () => {
    const node = await createMetaNode({ program: NEW, members: () => [1, 9] })
    await node.service.registerNode(1, NOW_MS)
    await assert.rejects(useNewCommand(node), { code: ERROR_CODES.notReady })
  })

  it('does not wait for a founder that has never started, once a quorum of the founders has', async () => {
    const founders = () => [1, 2, 3]
    const node = await createMetaNode({ program: NEW, members: founders, voters: founders })
    await node.service.registerNode(1, NOW_MS)
    await assert.rejects(useNewCommand(node), { code: ERROR_CODES.notReady })
    await node.service.registerNode(2, NOW_MS)
    await assert.doesNotReject(useNewCommand(node))
  })

  it('waits for a founder that has started on an older program, and for a learner that has not registered', async () => {
    const old = await createMetaNode({ program: OLD })
    await old.service.registerNode(3, NOW_MS)
    for (const options of [{ kv: old.kv.fork(), members: () => [1, 2, 3] }, { members: () => [1, 2, 3, 4] }]) {
      const node = await createMetaNode({ program: NEW, voters: () => [1, 2, 3], ...options })
      for (const id of [1, 2]) await node.service.registerNode(id, NOW_MS)
      await node.service.versions.finalize()
      await assert.rejects(useNewCommand(node), { code: ERROR_CODES.notReady })
    }
  })

  it('rises to the floor with the first registration, whatever the other members have announced, and no further', async () => {
    const old = await createMetaNode({ program: OLD })
    await old.service.registerNode(2, NOW_MS)
    const founders = () => [1, 2, 3]
    const node = await createMetaNode({ program: { ...NEW, version: 3, floor: 2 }, kv: old.kv.fork(), members: founders, voters: founders })
    await node.service.registerNode(1, NOW_MS)
    assert.equal((await node.service.members.members()).clusterVersion, 2)
    await assert.doesNotReject(useNewCommand(node))
  })
})

describe('R55: a raise of the cluster version', () => {
  it('is refused by the state itself while a member that it names has not announced as much, and never lowers it', async () => {
    const machine = createMetaMachine('metadata', 1, 0, 1, new MemoryKv())
    const commands = [
      registerNode(1, NOW_MS, 3),
      registerNode(2, NOW_MS, 2),
      raiseClusterVersion(3, [1, 2]),
      raiseClusterVersion(2, [1, 2, 9]),
      raiseClusterVersion(2, [1, 2]),
      raiseClusterVersion(1, [1, 2]),
      raiseClusterVersion(3, [1]),
    ]
    const [replies] = (await machine.apply([normalEntry(1, encodeEntry(commands))])) as [unknown[]]
    assert.deepEqual(replies.slice(2), [1, 1, 2, 2, 3])
  })
})
