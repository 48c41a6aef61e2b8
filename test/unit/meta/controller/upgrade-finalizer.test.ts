// SPDX-License-Identifier: Apache-2.0
// When an upgrade is finalized: the countdown across restarts, outages, rollbacks and clock jumps, and settings that differ.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Config } from '#base/config/schema'
import { PROGRAM_VERSION, UpgradeFinalizer } from '#meta'
import { AllNodes } from '#server'
import { SILENT } from '../../../../roles/wiring/silent-logger.ts'
import { encodeEntry } from '../../../../src/meta/command/command.ts'
import { registerNode } from '../../../../src/meta/command/node-command.ts'
import { HandClock } from '../../hand-clock.ts'
import { createMetaNode } from '../meta-node.ts'
import { RpcMesh } from '../rpc-mesh.ts'

const DEFAULT_SECONDS = 200

/** Two nodes that have run the previous release. Node 1 leads. */
async function releasedCluster() {
  const meta = await createMetaNode()
  const { versions } = meta.service
  const clock = new HandClock()
  const mesh = new RpcMesh()
  const running = new Map<number, UpgradeFinalizer>()
  const marked = new Set<number>()
  const rollBack = async (node: number): Promise<void> => {
    await running.get(node)?.stop()
    await meta.metadata.commit(encodeEntry([registerNode(node, 0, PROGRAM_VERSION - 1)]))
  }
  const start = async (node: number, seconds?: number): Promise<UpgradeFinalizer> => {
    await running.get(node)?.stop()
    await meta.service.registerNode(node, 0)
    const config = { cluster: { finalizeAfter: 1000 * (seconds ?? DEFAULT_SECONDS) } } as Config
    const finalizer = new UpgradeFinalizer({ clock, logger: SILENT }, config, {
      versions,
      nodes: new AllNodes(node, clock, { ...mesh.endpoint(node), others: () => [3 - node] } as never),
      leads: () => node === 1,
      isConfigured: () => seconds !== undefined,
      rollbackRisks: async () => ['common', `own ${node}`],
      markData: async () => void (versions.clusterVersion === PROGRAM_VERSION && marked.add(node)),
    })
    await finalizer.start()
    running.set(node, finalizer)
    return finalizer
  }
  const isFinalAfter = async (seconds: number): Promise<boolean> => {
    for (let left = seconds; left > 0; left--) {
      clock.pass(1000)
      await meta.idle()
    }
    return versions.rollbackTarget === undefined
  }
  for (const node of [1, 2]) await rollBack(node)
  return { clock, marked, start, rollBack, isFinalAfter }
}

test('a request is refused while a member is older, and needs no member to be running', async () => {
  const { start, marked, isFinalAfter } = await releasedCluster()
  const one = await start(1, 0)
  await assert.rejects(one.finalize(), /upgrade and start, or remove, node 2$/)
  assert.deepEqual([await isFinalAfter(3), (await one.status()).state, [...marked]], [false, 'mixed', []])
  await (await start(2)).stop()
  await one.finalize()
  assert.deepEqual([(await one.status()).state, [...marked]], ['finalized', [1]])
})

test('the countdown pauses while a member is down, and survives a restart of the leader', async () => {
  const { start, isFinalAfter } = await releasedCluster()
  const [one, two] = [await start(1), await start(2)]
  assert.equal(await isFinalAfter(121), false)
  await two.stop()
  assert.equal(await isFinalAfter(100), false)
  assert.match((await one.status()).message, /ends in 0h 2m.*waits for node 2/)
  for (const node of [1, 2]) await start(node)
  assert.deepEqual([await isFinalAfter(79), await isFinalAfter(3)], [false, true])
})

for (const nodes of [[2], [1, 2]])
  test(`the countdown starts again after a rollback of the nodes ${nodes}`, async () => {
    const { start, rollBack, isFinalAfter } = await releasedCluster()
    for (const node of [1, 2]) await start(node)
    await isFinalAfter(150)
    for (const node of nodes) await rollBack(node)
    assert.equal(await isFinalAfter(1), false)
    for (const node of nodes) await start(node)
    assert.deepEqual([await isFinalAfter(DEFAULT_SECONDS - 1), await isFinalAfter(3)], [false, true])
  })

test('a jump of both clocks, as after a suspended machine, does not end the countdown', async () => {
  const { clock, start, isFinalAfter } = await releasedCluster()
  for (const node of [1, 2]) await start(node)
  await isFinalAfter(2)
  clock.nowMs += 7 * 86_400_000
  assert.equal(await isFinalAfter(10), false)
})

test('the longest time that a node sets applies, even if it is shorter than the default', async () => {
  const { start, isFinalAfter } = await releasedCluster()
  const one = await start(1, 0)
  await start(2, Number.POSITIVE_INFINITY)
  assert.deepEqual([await isFinalAfter(5), (await one.status()).secondsLeft], [false, undefined])
  await start(2)
  assert.equal(await isFinalAfter(1), true)
})

test('the status lists the risks of all nodes once', async () => {
  const { start } = await releasedCluster()
  const [one] = [await start(1), await start(2)]
  assert.deepEqual((await one.status()).rollbackRisks, ['common', 'own 1 (node 1)', 'own 2 (node 2)'])
})

test('the status names a member that was not examined, unless it has nothing to roll back', async () => {
  const { start, rollBack } = await releasedCluster()
  const [one, two] = [await start(1), await start(2)]
  await two.stop()
  assert.deepEqual((await one.status()).rollbackRisks, ['not examined: node 2: down, starting or not responding', 'common', 'own 1'])
  await rollBack(2)
  assert.deepEqual((await one.status()).rollbackRisks, ['common', 'own 1'])
})
