// SPDX-License-Identifier: Apache-2.0
// Scenarios of `--single`: combinations of settings, workload and faults that are rarely drawn together.
import { withSettings } from './cluster/broker/broker-configuration.ts'
import type { FaultPeriods, SimConfiguration } from './configuration.ts'

export type SinglePreset = (drawn: SimConfiguration) => SimConfiguration

const NO_FAULTS: FaultPeriods = { killMs: undefined, crashMs: undefined, stopMs: undefined, pauseMs: undefined, syncFailureMs: undefined }
const SMALL_LOAD = { clients: 6, workers: 0, burstMax: 1, payloadBytesMax: 32, messagesPerClient: 60, actionMs: 300, durationMs: 20_000 }

export const SINGLE_PRESETS: Readonly<Record<string, SinglePreset>> = {
  'the node dies while its store syncs': (drawn) => ({
    ...drawn,
    node: { ...drawn.node, kv: { ...drawn.node.kv, syncDelayMs: 50 }, disk: { ...drawn.node.disk, syncDelayMs: 2 } },
    faults: { ...NO_FAULTS, killMs: 2_000 },
    workload: { ...drawn.workload, ...SMALL_LOAD },
  }),
  'topics get their own logs while subscribers are offline': (drawn) => ({
    ...drawn,
    faults: NO_FAULTS,
    workload: { ...drawn.workload, ...SMALL_LOAD, topics: 40, cleanStartRatio: 0, weights: { ...drawn.workload.weights, disconnect: 10 } },
    settings: withSettings(drawn.settings, ['engine.default_model=independent', 'engine.independent_logs_max=1024']),
  }),
}
