// SPDX-License-Identifier: Apache-2.0
// The scenarios of runs with operations. Each fixes the workload, the operations and the timing that one repair or safeguard needs.
import type { BrokerConfiguration } from '../cluster/broker/broker-configuration.ts'
import type { WorkloadConfiguration } from '../configuration.ts'
import { withSteadyDeadLetters } from '../queue/queue-scenarios.ts'
import { QueueSimulation } from '../queue/queue-simulation.ts'
import type { OperatedOptions, OperationPlan } from './operator.ts'

export interface OperationScenario extends Omit<OperationPlan, 'tenant' | 'points'> {
  readonly workload: 'mqtt' | 'queues' | 'links'
  /** Replaces the workload's usual run. */
  readonly create?: (options: OperatedOptions) => QueueSimulation
}

const withClients =
  (workload: Partial<WorkloadConfiguration>) =>
  (drawn: BrokerConfiguration): BrokerConfiguration => ({ ...drawn, workload: { ...drawn.workload, ...workload } })

const RESTORE = { operations: ['restore'] } as const
const MANY_PUBLISHERS = withClients({ clients: 12, workers: 0, topics: 4, retainRatio: 0, delayedRatio: 0, payloadBytesMax: 32 })

export const RESTORE_SCENARIOS = {
  'the cluster is lost during the QoS 2 exchanges of its backup': {
    ...RESTORE,
    workload: 'mqtt',
    backup: 'image',
    adapt: MANY_PUBLISHERS,
    restore: { chunkPauseMs: 0, lossAfterMs: 0, interruptsAfterMs: undefined },
  },
  'QoS 2 exchanges end after the backup, and the restored node dies during the first connections': {
    ...RESTORE,
    workload: 'mqtt',
    backup: 'image',
    adapt: MANY_PUBLISHERS,
    restore: { lossAfterMs: 1_500, interruptsAfterMs: 1_500 },
  },
  'the logs of a collected backup are seconds ahead of its metadata': {
    ...RESTORE,
    workload: 'mqtt',
    backup: 'collected',
    adapt: withClients({ clients: 3, workers: 0, topics: 100, retainRatio: 0.5, delayedRatio: 0.5, payloadBytesMax: 32 }),
    restore: { chunkPauseMs: 500, keepsDelayedMessages: true, interruptsAfterMs: undefined },
  },
  "a survivor's queue logs differ in age": {
    ...RESTORE,
    workload: 'queues',
    create: (options) => new QueueSimulation(options, withSteadyDeadLetters),
    backup: 'survivor',
    restore: { lagsInMetadata: false, lagMs: 5_000 },
  },
  "a survivor's logs lag behind the checkpoints of a link": {
    ...RESTORE,
    workload: 'links',
    backup: 'survivor',
    restore: { lagsInMetadata: false },
  },
} satisfies Record<string, OperationScenario>

export const HANDOVER_SCENARIOS = {
  'busy topics change their storage on slow disks': {
    workload: 'mqtt',
    operations: ['changeStorage'],
    backup: 'survivor',
    adapt: (drawn) => ({
      ...withClients({ clients: 3, workers: 0, topics: 2, actionMs: 50, messagesPerClient: 250, delayedRatio: 0 })(drawn),
      machine: { ...drawn.machine, disk: { delayMs: 0.1, syncDelayMs: 80 } },
    }),
  },
  'single topics leave a stripe that stays busy': {
    workload: 'mqtt',
    operations: ['changeStorage'],
    backup: 'survivor',
    movesSingleTopics: true,
    adapt: withClients({ workers: 0, topics: 8, usesSparkplug: false, retainRatio: 0, delayedRatio: 0, payloadBytesMax: 32 }),
  },
} satisfies Record<string, OperationScenario>

export const OPERATION_SCENARIOS = {
  'a paused rule is edited after its topics have moved to new logs': {
    workload: 'links',
    operations: ['changeStorage'],
    backup: 'image',
    editsRule: true,
  },
} satisfies Record<string, OperationScenario>
