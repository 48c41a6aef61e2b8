// SPDX-License-Identifier: Apache-2.0
// Whole nodes with the default configuration, on fast and faultless machines.

import { PROTOCOLS } from '../../../roles/compose/messaging.ts'
import { DEFAULT_LIMITS, TICK_MS, TIMING } from '../../../src/raft/host-options.ts'
import type { BrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import { drawBrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import { withGrpc } from '../group/group-configuration.ts'
import { KAFKA_PORT_OFFSET } from '../kafka/kafka-configuration.ts'
import { ReplicaCluster } from '../replica/replica-cluster.ts'
import { SimRandom } from '../world/random.ts'
import { World } from '../world/world.ts'

export const PORT_OFFSETS = { kafka: KAFKA_PORT_OFFSET, amqp: KAFKA_PORT_OFFSET + 100 } as const

const NETWORK_MS = 0.2
const STORAGE = { delayMs: 0.1, syncDelayMs: 0.5 } as const
const SETTLE_MS = 3_000

// With random delays, any change of the code would also change what falls into one batch.
SimRandom.prototype.delayMs = (mean) => mean

export async function startQuietCluster(
  voters: number,
  adjustPorts: NonNullable<BrokerConfiguration['adjustPorts']>,
  settings: readonly string[] = [],
  adapt = (quiet: BrokerConfiguration, _: World) => quiet,
): Promise<ReplicaCluster> {
  const world = new World({ seed: 1 })
  const drawn = drawBrokerConfiguration(world.random.stream('nodes'))
  const quiet: BrokerConfiguration = {
    ...drawn,
    voters,
    brokers: 0,
    votersServe: true,
    moves: false,
    protocols: PROTOCOLS.map(withGrpc),
    faults: {},
    settings: ['mqtt.max_connect_rate=0', ...settings],
    host: { ...DEFAULT_LIMITS, segmentBytes: 1 << 26, tickMs: TICK_MS, timing: TIMING },
    machine: { kv: STORAGE, disk: STORAGE },
    turnMsMax: 0,
    peers: { ...drawn.peers, delayMsMin: 0, delayMsMean: NETWORK_MS, framesMax: 4096 },
    rpc: { ...drawn.rpc, delayMsMean: NETWORK_MS, windowMessages: 4096 },
    network: { delayMs: NETWORK_MS, splitRatio: 0, stallRatio: 0, stallMsMax: 0, windowBytes: 1 << 22, halfOpenRatio: 0 },
    adjust: (config) => ({
      ...config,
      kafka: { ...config.kafka, port: config.mqtt.tcpPort + PORT_OFFSETS.kafka },
      amqp: { ...config.amqp, port: config.mqtt.tcpPort + PORT_OFFSETS.amqp },
    }),
    adjustPorts,
  }
  const cluster = new ReplicaCluster(world, adapt(quiet, world))
  await cluster.run.start()
  await world.runFor(SETTLE_MS)
  return cluster
}
