// SPDX-License-Identifier: Apache-2.0
// Scenarios of `--cluster`: fault mixes that are too dense or too specific to be drawn often.
import { type ClusterConfiguration, FAULT_KINDS, type FaultPeriods } from './cluster-configuration.ts'
import { reduced } from './reduced.ts'

export type ClusterPreset = (drawn: ClusterConfiguration) => ClusterConfiguration

/** Elections take a quarter of a second, so that a run has dozens of them. */
function withFaults(drawn: ClusterConfiguration, faults: FaultPeriods, syncDelayMs: number): ClusterConfiguration {
  const calm = reduced(drawn, new Set(FAULT_KINDS))
  const { peers, host, machine, workload } = calm
  return {
    ...calm,
    voters: drawn.voters < 5 ? 3 : 5,
    faults,
    host: { ...host, tickMs: 50, timing: { electionTicks: 5, heartbeatTicks: 1 }, uncommittedBytesMax: 1024 },
    machine: { kv: { ...machine.kv, syncDelayMs: 2 }, disk: { ...machine.disk, syncDelayMs } },
    peers: { ...peers, delayMsMean: Math.min(peers.delayMsMean, 5), reconnectMs: 10, noticeMs: 500 },
    workload: { ...workload, thinkMs: 50 * workload.clients, readRatio: 0.5, timeoutMs: 750, durationMs: 30_000 },
  }
}

export const CLUSTER_PRESETS: Readonly<Record<string, ClusterPreset>> = {
  'leaders are deposed with uncommitted entries': (drawn) =>
    withFaults(drawn, { isolateLeader: 500, crash: 4_000, slowLink: 2_000, slowDisk: 5_000 }, 5),
  'the membership changes while leaders change': (drawn) =>
    withFaults(drawn, { membership: 100, transfer: 300, isolateLeader: 2_000, slowLink: 2_000 }, 15),
  'all nodes lose power under reads': (drawn) => {
    const faulty = withFaults(drawn, { crashAll: 3_000 }, 15)
    return { ...faulty, voters: 3, workload: { ...faulty.workload, thinkMs: 20 * drawn.workload.clients, readRatio: 0.8 } }
  },
}
