// SPDX-License-Identifier: Apache-2.0
// Everything that a release can store, and the settings that a node needs for it.
import { PASSWORD } from '../connector-api.ts'
import { freePort, type ServerProcess, type TestScope } from '../server-process.ts'
import { adminStates } from './admin-states.ts'
import { AMQP_STATES } from './amqp-states.ts'
import type { ReleasedCommit } from './commits.ts'
import { statesOfFormat9 } from './format-9-states.ts'
import { kafkaStates, kafkaStatesOfFormat7, sharedPartitions } from './kafka-states.ts'
import { rocketmqState } from './rocketmq-states.ts'
import { type StoredState, storedStates } from './stored-states.ts'

/** Small files, so that a log has several. */
export const SETTINGS = ['engine.segment_bytes=1MiB', 'engine.retention.check_interval=1s']

/** How the release's process ended. */
export type Ending = 'stopped' | 'killed'

export async function statesOf(scope: TestScope, release: ReleasedCommit, end: Ending) {
  const [kafkaPort, amqpPort, rocketmqPort] = [await freePort(), await freePort(), await freePort()]
  const settings = [...SETTINGS, `kafka.port=${kafkaPort}`]
  const states: StoredState<ServerProcess>[] = []
  const addOnPort = (added: readonly StoredState[], port?: number): void => {
    for (const { write, read, ...state } of added)
      states.push({ ...state, write: (node) => write(port ?? node.port), read: (node) => read(port ?? node.port) })
  }
  if (release.hasKafka) addOnPort(kafkaStates(scope), kafkaPort)
  if (release.hasTransactions) {
    settings.push('kafka.cluster_admins=ANONYMOUS')
    addOnPort(kafkaStatesOfFormat7(scope), kafkaPort)
  }
  if (release.hasAmqp) {
    settings.push(`amqp.port=${amqpPort}`)
    addOnPort(AMQP_STATES, amqpPort)
  }
  if (release.hasRocketmq) {
    settings.push(`rocketmq.port=${rocketmqPort}`, `admin.password=${PASSWORD}`)
    states.push(rocketmqState(scope, rocketmqPort), ...adminStates(scope, end))
  }
  if (release.hasTenants) {
    addOnPort([sharedPartitions(scope)], kafkaPort)
    states.push(...statesOfFormat9())
  }
  addOnPort(storedStates())
  return { states, settings, listeners: { kafka: kafkaPort, amqp: amqpPort, rocketmq: rocketmqPort } }
}
