// SPDX-License-Identifier: Apache-2.0
// Moves busy topics to other logs and back, with faults aimed at the steps of the handovers. It loses, repeats and reorders nothing.

import { ERROR_CODES } from '#base/error-code'
import { HANDOVER_STEP, StepFaults } from '../stripe-split/step-faults.ts'
import { type Operation, type OperationContext, SPREAD_MS } from './operation.ts'

/** More topics would get too many logs of their own. */
const INDEPENDENT_TOPICS_MAX = 8

export const changeStorage: Operation = {
  run: async (context) => {
    const { cluster, admin, random, workload } = context
    new StepFaults(cluster, random, random.pick([0, 0.1, 0.3]), HANDOVER_STEP)
    const changes = context.movesSingleTopics ? workload.topics.length : random.range(2, 5)
    for (let left = changes; left > 0; left--) {
      await admin.sleep(((2 * SPREAD_MS) / changes) * random.fraction())
      if (context.movesSingleTopics) await separate(context, left - 1)
      else await change(context, left < changes && random.chance(0.2))
    }
  },
  finish: async ({ cluster, admin }) => {
    await admin.untilHandedOver()
    cluster.probe.reached('operation.changeStorage.settled')
  },
}

async function separate({ admin, workload }: OperationContext, topic: number): Promise<void> {
  const body = { order: 0, settings: { filter: workload.topics[topic], inherit: true, model: 'independent' } }
  await admin.request('PUT /topic-settings/{name}', { params: { name: `topic-${topic}` }, body })
}

/** Two entries overlap, so that a change can move topics in both directions. */
async function change({ admin, random, workload }: OperationContext, isUndo: boolean): Promise<void> {
  const isForAll = random.chance(0.6)
  const params = { name: isForAll ? 'all' : 'one' }
  const mayBeIndependent = !isForAll || workload.topics.length <= INDEPENDENT_TOPICS_MAX
  const settings = {
    filter: isForAll ? (workload.storageChanges?.filter ?? '#') : random.pick(workload.topics),
    inherit: true,
    storage: random.pick(['rocksdb', 'segment']),
    model: mayBeIndependent && random.chance(0.25) ? 'independent' : 'shared',
    ...(random.chance(0.15) && { model: 'shared', order_by: [] }),
    ...workload.storageChanges?.draw(random),
  }
  const attempt = isUndo
    ? await admin.attempt('DELETE /topic-settings/{name}', { params })
    : await admin.attempt('PUT /topic-settings/{name}', { params, body: { order: isForAll ? 1 : 0, settings } })
  if (attempt.kind === 'failed' && attempt.error?.code === ERROR_CODES.configInvalid) throw attempt.error
}
