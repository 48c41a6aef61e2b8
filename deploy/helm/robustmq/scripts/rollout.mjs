// SPDX-License-Identifier: Apache-2.0
// The hook after an upgrade or rollback. Replaces the outdated pods that have data (D-2950).
//
// The StatefulSet controller deletes pods whatever their disruption budget says. This program evicts them, so the API server arbitrates
// between it, the drain of a machine and another instance of itself. It can be restarted at any point.
import { setTimeout as sleep } from 'node:timers/promises'
import { callApi, runMain, tolerate } from './api.mjs'
import { dataSets, engineSet, list, objects, setUpdateStrategy, voterSet, wanted } from './release.mjs'
import { namesOf, nextStep } from './rollout-step.mjs'

const POLL_MS = 1_000

/** The StatefulSets of each disruption budget. */
const BUDGETS = wanted.layout === 'combined' ? [[voterSet, engineSet]] : [[voterSet], [engineSet]]

/** Does nothing if the budget is exhausted, or if the pod has been replaced since it was listed. */
async function replace(action, { name, uid }) {
  const [path, deleteOptions] = [`${objects}/pods/${name}`, { preconditions: { uid } }]
  const request =
    action === 'evict'
      ? callApi('POST', `${path}/eviction`, { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name }, deleteOptions })
      : callApi('DELETE', path, deleteOptions)
  await request.catch(tolerate(404, 409, 429))
}

async function roll(names) {
  let [hasReplaced, reported] = [false, '']
  for (;;) {
    const sets = (await dataSets()).filter(({ metadata }) => names.includes(metadata.name))
    const { action, pods = [], reason } = nextStep({ sets, pods: await list('pods'), hasReplaced, now: Date.now() })
    if (action === 'finish') return
    const report = action === 'wait' ? `waiting for ${reason}` : `requesting to ${action} ${namesOf(pods)}`
    if (report !== reported) console.log(report)
    reported = report
    for (const pod of pods) {
      await replace(action, pod.metadata)
      hasReplaced = true
    }
    await sleep(POLL_MS)
  }
}

runMain(async () => {
  await Promise.all(BUDGETS.map(roll))
  if (wanted.resume === 'true') for (const set of await dataSets()) await setUpdateStrategy(set, 'RollingUpdate')
  console.log('all pods are up to date')
})
