// SPDX-License-Identifier: Apache-2.0
// Nodes agree on one key, and encrypt nothing with a key that the loss of one node would take along.
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { ClusterQueries, QueryHandlers } from '#contract/client/cluster/cluster-queries'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { KeyRing, readKeyFile } from '#meta'
import { CryptoRandom, NodeClock, NodeDisk, NodeHashing } from '#runtime'
import { eventually, until } from '../../../cluster/eventually.ts'
import { temporaryDirectory } from '../../../cluster/server-process.ts'
import { createMetaNode } from '../meta-node.ts'

const VOTERS = [1, 2, 3]

async function startRings(context: TestContext) {
  const { service } = await createMetaNode()
  const handlers = new Map<number, QueryHandlers>()
  const network = { cutOff: new Set<number>(), queries: 0 }
  const queriesOf = (self: number) => ({
    share: (_: string, own: QueryHandlers) => {
      handlers.set(self, own)
      const all = async (method: string, parameters: never[]) => {
        network.queries++
        const reached = [...handlers].filter(([node]) => node === self || !(network.cutOff.has(node) || network.cutOff.has(self)))
        return { answers: await Promise.all(reached.map(async ([node, other]) => ({ node, value: await other[method]?.(...parameters) }))) }
      }
      return { all }
    },
  })
  const start = async (self: number) => {
    const disk = await NodeDisk.open(temporaryDirectory(context))
    const ports = { disk, clock: new NodeClock(), hashing: new NodeHashing(1), random: new CryptoRandom() }
    const settings = service.openSettings(DEFAULT_TENANT)
    const ring = new KeyRing(ports, settings.tables, queriesOf(self) as unknown as ClusterQueries, () => VOTERS)
    context.after(() => ring.stop().then(() => settings.close()))
    await ring.start()
    return { ring, keys: () => readKeyFile(disk) }
  }
  return { nodes: [await start(1), await start(2), await start(3)] as const, network, start }
}

test('nodes that encrypt at once use one key, which a later node fetches before it has started', async (context) => {
  const { nodes, start } = await startRings(context)
  const ciphertexts = await Promise.all(nodes.map(({ ring }) => ring.encrypt('secret', 'here')))
  for (const { ring, keys } of [...nodes, await start(4)]) {
    assert.equal((await keys()).length, 1)
    for (const ciphertext of ciphertexts) assert.equal(ring.decrypt(ciphertext, 'here'), 'secret')
  }
})

test('a ciphertext is of no use in another entry, or after a change', async (context) => {
  const [{ ring }] = (await startRings(context)).nodes
  const ciphertext = await ring.encrypt('secret', 'here')
  assert.equal(ring.decrypt(ciphertext, 'there'), undefined)
  for (const length of [17, 20, ciphertext.length - 2]) assert.equal(ring.decrypt(ciphertext.slice(0, length), 'here'), undefined)
})

test('a node encrypts only once a quorum has the key, and the others fetch it later', async (context) => {
  const { nodes, network } = await startRings(context)
  const [first, second, third] = nodes
  network.cutOff = new Set([2, 3])
  let ciphertext: string | undefined
  void first.ring.encrypt('secret', 'here').then((text) => (ciphertext = text))
  await until(() => network.queries >= 3)
  assert.equal(ciphertext, undefined)

  network.cutOff.delete(2)
  const text = await until(() => ciphertext)
  assert.deepEqual([await second.keys(), await third.keys()], [await first.keys(), []])
  network.cutOff = new Set([1])
  await eventually(() => assert.equal(third.ring.decrypt(text, 'here'), 'secret'))
})
