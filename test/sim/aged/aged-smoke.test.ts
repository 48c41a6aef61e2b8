// SPDX-License-Identifier: Apache-2.0
// Fresh seeds of aged installations. The probes prove that the counters have crossed their limit.
import { it } from 'node:test'
import { type BrokerConfiguration, withSettings } from '../cluster/broker/broker-configuration.ts'
import { BrokerSimulation } from '../cluster/broker/broker-simulation.ts'
import { FreshSeeds } from '../fresh-seeds.ts'
import { KafkaSimulation } from '../kafka/kafka-simulation.ts'

const seeds = new FreshSeeds(import.meta.url)

const STORED = ['log-index', 'meta-index', 'position']
const OF_MQTT = [...STORED, 'topic-id', 'session-epoch', 'filter-change', 'member-number']

const crossed = (bits: number, counters: readonly string[]) => counters.map((counter) => `aged.${counter}-crossed-2^${bits}`)

/** Three nodes whose stripes take all topics, and members of a shared subscription that keep reconnecting. */
const withMovingWorkers = (drawn: BrokerConfiguration): BrokerConfiguration => ({
  ...drawn,
  ...{ voters: 3, brokers: 0, votersServe: true, moves: false, faults: {} },
  settings: withSettings(drawn.settings, ['engine.default_model=shared', 'engine.stripes=1']),
  workload: { ...drawn.workload, workers: 3, workerLeavesMs: 500, durationMs: 6_000 },
})

for (const bits of [31, 32])
  it(`an MQTT cluster meets every guarantee while its counters cross 2^${bits}`, () =>
    seeds.reach((seed) => new BrokerSimulation({ seed, drawsInstallation: true, adapt: withMovingWorkers }), crossed(bits, OF_MQTT), {
      where: ({ configuration }) => configuration.age?.bits === bits,
    }))

it('Kafka transactions process every input exactly once while offsets cross 2^32', () =>
  seeds.reach((seed) => new KafkaSimulation({ seed, drawsInstallation: true }), crossed(32, [...STORED, 'revision']), {
    where: ({ configuration }) => configuration.cluster.age?.bits === 32,
  }))
