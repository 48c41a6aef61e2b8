// SPDX-License-Identifier: Apache-2.0
// Some fixed seeds of a cluster that serves MQTT clients.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { BrokerSimulation } from './broker-simulation.ts'

for (const seed of [3, 10])
  it(`T13: cluster of brokers ${seed}: every guarantee holds, and replicas are equal`, async () => {
    await new BrokerSimulation({ seed }).run()
  })

it('an engine joins, a node is replaced and a disk reaches its limit under faults: every guarantee holds', async () => {
  const { probes } = await new BrokerSimulation({ seed: 4, scales: true }).run()
  for (const step of ['add', 'promote', 'votes', 'drain', 'remove', 'disk']) assert.equal(probes.get(`operator.${step}`), 1, step)
})

it('T5, T13: a cluster of brokers meets every guarantee, and gives the same hash when it is run again', async () => {
  const hashes = []
  for (let time = 0; time < 2; time++) hashes.push((await new BrokerSimulation({ seed: 8 }).run()).hash)
  assert.equal(hashes[0], hashes[1])
})

it("scaling 401021: a broker's failure to end a shared subscription's record does not block subscribers on other nodes", async () => {
  await new BrokerSimulation({ seed: 401_021, scales: true }).run()
})
