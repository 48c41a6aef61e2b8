// SPDX-License-Identifier: Apache-2.0
// Fixed seeds of aged installations. The probes prove that the counters have crossed their limit.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { type BrokerConfiguration, withSettings } from '../cluster/broker/broker-configuration.ts'
import { BrokerSimulation } from '../cluster/broker/broker-simulation.ts'
import { KafkaSimulation } from '../kafka/kafka-simulation.ts'

const STORED = ['log-index', 'meta-index', 'position']
const OF_MQTT = [...STORED, 'topic-id', 'session-epoch', 'filter-change', 'member-number']

function assertCrossed(reached: ReadonlyMap<string, number>, bits: number, counters: readonly string[]): void {
  assert.deepEqual(
    counters.filter((counter) => !reached.has(`aged.${counter}-crossed-2^${bits}`)),
    [],
  )
}

/** Three nodes whose stripes take all topics, and members of a shared subscription that keep reconnecting. */
const withMovingWorkers = (drawn: BrokerConfiguration): BrokerConfiguration => ({
  ...drawn,
  ...{ voters: 3, brokers: 0, votersServe: true, moves: false, faults: {} },
  settings: withSettings(drawn.settings, ['engine.default_model=shared', 'engine.stripes=1']),
  workload: { ...drawn.workload, workers: 3, workerLeavesMs: 500, durationMs: 6_000 },
})

for (const [seed, bits] of [
  [22, 31],
  [10, 32],
] as const)
  it(`seed ${seed}: an MQTT cluster meets every guarantee while its counters cross 2^${bits}`, async () => {
    const { probes } = await new BrokerSimulation({ seed, drawsInstallation: true, adapt: withMovingWorkers }).run()
    assertCrossed(probes, bits, OF_MQTT)
  })

it('Kafka transactions process every input exactly once while offsets cross 2^32', async () => {
  assertCrossed(await new KafkaSimulation({ seed: 10, drawsInstallation: true }).run(), 32, [...STORED, 'revision'])
})
