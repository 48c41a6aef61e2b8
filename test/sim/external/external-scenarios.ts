// SPDX-License-Identifier: Apache-2.0
// The scenarios of runs with external topics. Each fixes the nodes and faults that one step in the life of an intake object needs.
import { fixedCluster } from '../cluster/broker/fixed-cluster.ts'
import { type ExternalConfiguration, type ExternalFaultRates, withEpoch } from './external-configuration.ts'

export type ExternalScenario = (drawn: ExternalConfiguration) => ExternalConfiguration

const NO_FAULTS: ExternalFaultRates = { deathRatio: 0, partitionRatio: 0, zombieRatio: 0, slowReadRatio: 0, longOutage: undefined }

/** The shortest epochs and packs, and no faults but these. */
function fixed(drawn: ExternalConfiguration, voters: number, faults: Partial<ExternalFaultRates>): ExternalConfiguration {
  return withEpoch(
    {
      ...drawn,
      cluster: fixedCluster(drawn.cluster, voters),
      sizes: { ...drawn.sizes, packAgeMs: 1_000 },
      backend: { delayMs: 10, lossRatio: 0, lateRatio: 0, listLagMs: 0 },
      faults: { outagePeriodMs: undefined, deathRatio: 0, isolationRatio: 0 },
      externalFaults: { ...NO_FAULTS, ...faults },
    },
    500,
  )
}

export const onOneCalmNode: ExternalScenario = (drawn) => fixed(drawn, 1, {})

/** All of them have MQTT clients. */
export const EXTERNAL_SCENARIOS = {
  'every upload takes about an epoch': (drawn) => {
    const base = fixed(drawn, 1, { uploadMs: { min: 800, max: 1_900 } })
    return { ...base, sizes: { ...base.sizes, packBytes: 1 << 20, packAgeMs: 4_000 } }
  },
  'uploads return after their epoch is retired': (drawn) => fixed(drawn, 1, { zombieRatio: 0.2 }),
  'new objects are slow to read while clients reconnect': (drawn) => {
    const { cluster, ...base } = fixed(drawn, 3, { slowReadRatio: 0.3 })
    const weights = { ...cluster.workload.weights, subscribe: 4, disconnect: 4, reset: 4, vanish: 0, stall: 0 }
    return { ...base, cluster: { ...cluster, workload: { ...cluster.workload, weights, cleanStartRatio: 0 } } }
  },
  'puts land late, and listings show them later still': (drawn) => {
    const base = onOneCalmNode(drawn)
    return { ...base, backend: { ...base.backend, lateRatio: 0.2, listLagMs: 15_000 } }
  },
  'the stores go down for a minute': (drawn) => fixed(drawn, 1, { longOutage: 'refuses' }),
} satisfies Record<string, ExternalScenario>
