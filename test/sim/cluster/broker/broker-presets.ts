// SPDX-License-Identifier: Apache-2.0
// Scenarios of `--brokers` that need no script: fixed choices of nodes, faults and load, under the random clients and all checkers.
import { FAULT_KINDS, type FaultPeriods } from '../cluster-configuration.ts'
import { calmRpc } from '../meta/meta-configuration.ts'
import { reduced } from '../reduced.ts'
import { type BrokerConfiguration, withSettings } from './broker-configuration.ts'

export type BrokerPreset = (drawn: BrokerConfiguration) => BrokerConfiguration

/** Three nodes with fast disks and only these faults. The clients publish for as long as the faults last. */
function withFaults(drawn: BrokerConfiguration, faults: FaultPeriods, durationMs: number): BrokerConfiguration {
  const { machine, workload } = drawn
  const messagesPerClient = 100
  return {
    ...reduced(drawn, new Set(FAULT_KINDS)),
    voters: 3,
    brokers: 0,
    votersServe: true,
    moves: false,
    faults,
    rpc: calmRpc(drawn.rpc),
    machine: { kv: { ...machine.kv, syncDelayMs: 2 }, disk: { ...machine.disk, syncDelayMs: 2 } },
    workload: {
      ...workload,
      clients: 4,
      workers: 0,
      burstMax: 5,
      messagesPerClient,
      actionMs: (3 * durationMs) / messagesPerClient,
      durationMs,
    },
    settings: withSettings(drawn.settings, ['engine.default_model=shared', 'engine.default_replicas=3', 'engine.stripes=2']),
  }
}

export const BROKER_PRESETS: Readonly<Record<string, BrokerPreset>> = {
  'replicas leave a drained node and return': (drawn) => {
    const base = withFaults(drawn, { slowLink: 5_000 }, 25_000)
    return {
      ...base,
      voters: 4,
      moves: true,
      host: { ...base.host, segmentBytes: 16_384, walBytesMax: 32_768, trailingBytes: 4096 },
      peers: { ...base.peers, delayMsMean: 20 },
      settings: withSettings(base.settings, ['meta.replicas=3', 'engine.retention.check_interval=1s']),
    }
  },
  'batches for several logs wait for commit rounds': (drawn) => {
    const base = withFaults(drawn, {}, 3_000)
    return { ...base, roundMs: 8, workload: { ...base.workload, topics: 8 } }
  },
  'slow stores complete concurrent writes in any order': (drawn) => {
    const base = withFaults(drawn, { kill: 5_000 }, 10_000)
    return {
      ...base,
      host: { ...base.host, segmentBytes: 16_384, walBytesMax: 32_768 },
      machine: { ...base.machine, kv: { delayMs: 5, syncDelayMs: 200 } },
    }
  },
}
