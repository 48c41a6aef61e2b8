// SPDX-License-Identifier: Apache-2.0
// The hook before an upgrade or rollback. Refuses values that would fail halfway, removes the engines that are scaled away,
// and pauses Kubernetes' own rolling updates in favour of rollout.mjs (D-2950).
import { callApi, runMain, tolerate } from './api.mjs'
import { removeSurplusEngines } from './drain.mjs'
import { dataSets, engineSet, setPath, setUpdateStrategy, wanted } from './release.mjs'

async function requireSameVolumes({ metadata: { name }, spec }) {
  const [claim] = spec.volumeClaimTemplates
  const { storageClassName = '', resources } = claim.spec
  if (storageClassName !== wanted['storage-class'])
    throw new Error(`storageClass cannot change: the volumes of ${name} were created with "${storageClassName}"`)
  const storage = wanted[name === engineSet ? 'engine-storage' : 'voter-storage']
  // The API server compares the sizes, because it knows that 1024Mi is 1Gi.
  const volumeClaimTemplates = [{ ...claim, spec: { ...claim.spec, resources: { requests: { storage } } } }]
  if (await callApi('PATCH', `${setPath(name)}?dryRun=All`, { spec: { volumeClaimTemplates } }).catch(tolerate(422))) return
  throw new Error(
    `an upgrade cannot resize the volumes of ${name} from ${resources.requests.storage} to ${storage}: ` +
      'see "Growing volumes" in docs/operate/kubernetes.md',
  )
}

/** The Job has the variables that the new pods will have. */
function requireSameTransport({ spec }) {
  const variable = 'ROBUSTMQ_CLUSTER__TLS_CERT'
  if (spec.template.spec.containers[0].env.some(({ name }) => name === variable) === variable in process.env) return
  throw new Error('nodes with and without cluster TLS cannot communicate: upgrade with --no-hooks, then delete all pods at once')
}

/** Tells the admission policy that this generation of the StatefulSet may shrink. */
async function approveScaleDown() {
  const set = (await dataSets()).find(({ metadata }) => metadata.name === engineSet)
  if (set === undefined || set.spec.replicas <= Number(wanted.engines)) return
  const annotations = { 'robustmq/drained': `${wanted.engines}@${set.metadata.generation}` }
  await callApi('PATCH', setPath(engineSet), { metadata: { annotations } })
}

runMain(async () => {
  const kept = (await dataSets()).filter(({ metadata }) => metadata.name !== engineSet || Number(wanted.engines) > 0)
  for (const set of kept) {
    requireSameTransport(set)
    await requireSameVolumes(set)
  }
  await removeSurplusEngines()
  if (wanted.pause === 'true') for (const set of kept) await setUpdateStrategy(set, 'OnDelete')
  await approveScaleDown()
})
