// SPDX-License-Identifier: Apache-2.0
// The topic hashing that an installation gets from the releases that it has run.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeEntry } from '../../../../../src/meta/command/command.ts'
import { raiseClusterVersion, registerNode } from '../../../../../src/meta/command/node-command.ts'
import { createMetaNode, NOW_MS } from '../../meta-node.ts'

const [V0_2, V0_3] = [10, 11]

/** The root group of three nodes that 0.2.0 has created. */
async function site() {
  let node = await createMetaNode()
  let members = [1, 2, 3]
  let nowMs = NOW_MS
  const run = (version: number, ...nodes: readonly number[]) =>
    node.metadata.commit(encodeEntry(nodes.map((id) => registerNode(id, ++nowMs, version))))
  const raise = (version: number) => node.metadata.commit(encodeEntry([raiseClusterVersion(version, members)]))
  /** Starts a node on this release. Resolves with what it knows before it registers, which registering must not change. */
  const upgrade = async (id: number) => {
    node = await createMetaNode({ kv: node.kv.fork(), members: () => members })
    const { service } = node
    await service.start()
    const state = () => service.compatibility.topicHashing
    const loaded = state()
    await service.registerNode(id, ++nowMs)
    assert.equal(state(), loaded)
    return loaded
  }
  const setMembers = (...nodes: number[]): void => {
    members = nodes
  }
  await run(V0_2, ...members)
  await raise(V0_2)
  return { run, upgrade, setMembers, finalize: () => node.service.versions.finalize() }
}

for (const [previous, expected] of [
  [V0_2, 'name'],
  [V0_3, 'key'],
] as const)
  test(`every node gets '${expected}', also when no older registration is left, and the hashing outlasts finalizing`, async () => {
    const { run, upgrade, finalize } = await site()
    await run(previous, 1, 2, 3)
    for (const node of [2, 1, 3, 1]) assert.equal(await upgrade(node), expected)
    await finalize()
    assert.equal(await upgrade(2), expected)
  })

test('after a complete rollback, the release that ran last decides again', async () => {
  const { run, upgrade } = await site()
  for (const node of [1, 2, 3]) await upgrade(node)
  await run(V0_3, 1, 2, 3)
  assert.deepEqual([await upgrade(1), await upgrade(2)], ['key', 'key'])
  await run(V0_2, 1, 2, 3)
  assert.equal(await upgrade(3), 'name')
})

test('members that were stopped on two releases get the hashing of the newer, and former members do not count', async () => {
  const [mixed, removed] = [await site(), await site()]
  for (const { run } of [mixed, removed]) await run(V0_3, 3)
  removed.setMembers(1, 2)
  assert.deepEqual([await mixed.upgrade(1), await removed.upgrade(1)], ['key', 'name'])
})

test('a node that is restored under a new id goes by the last registration', async () => {
  const { run, upgrade, setMembers } = await site()
  await run(V0_3, 2)
  setMembers(7)
  assert.equal(await upgrade(7), 'key')
  setMembers(8)
  assert.equal(await upgrade(8), 'key')
})
