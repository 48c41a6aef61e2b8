// SPDX-License-Identifier: Apache-2.0
// The topic hashing and the rollback target that an installation gets from the releases that it has run.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ERROR_CODES } from '#base/error-code'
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
    const state = () => `${service.compatibility.topicHashing} ${service.versions.rollbackTarget?.name}`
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
  return { run, raise, upgrade, setMembers, finalize: () => node.service.versions.finalize() }
}

for (const [previous, expected] of [
  [V0_2, 'name 0.2.0'],
  [V0_3, 'key 0.3.0'],
] as const)
  test(`every node gets '${expected}', also when no older registration is left, and the hashing outlasts finalizing`, async () => {
    const { run, upgrade, finalize } = await site()
    await run(previous, 1, 2, 3)
    for (const node of [2, 1, 3, 1]) assert.equal(await upgrade(node), expected)
    await finalize()
    assert.equal(await upgrade(2), expected.replace(/ .*/, ' undefined'))
  })

test('after a complete rollback, the release that ran last decides again', async () => {
  const { run, upgrade } = await site()
  for (const node of [1, 2, 3]) await upgrade(node)
  await run(V0_3, 1, 2, 3)
  assert.deepEqual([await upgrade(1), await upgrade(2)], ['key 0.3.0', 'key 0.3.0'])
  await run(V0_2, 1, 2, 3)
  assert.equal(await upgrade(3), 'name 0.2.0')
})

test('a 0.3.0 leader that finalizes in mid-upgrade changes neither', async () => {
  const { run, raise, upgrade } = await site()
  await run(V0_3, 1, 2, 3)
  await upgrade(1)
  await raise(V0_3)
  assert.deepEqual([await upgrade(2), await upgrade(3)], ['key 0.3.0', 'key 0.3.0'])
})

test('members on two earlier releases must settle on one first, and former members do not count', async () => {
  const { run, upgrade, setMembers } = await site()
  await run(V0_3, 1, 3)
  await assert.rejects(upgrade(1), { code: ERROR_CODES.dataVersion, message: /0\.3\.0 on nodes 1, 3 and 0\.2\.0 on node 2/ })
  setMembers(1, 3)
  assert.equal(await upgrade(1), 'key 0.3.0')
})

test('a node that is restored under a new id goes by the last registration', async () => {
  const { run, upgrade, setMembers } = await site()
  await run(V0_3, 2)
  setMembers(7)
  assert.equal(await upgrade(7), 'key 0.3.0')
  setMembers(8)
  assert.equal(await upgrade(8), 'key 0.3.0')
})
