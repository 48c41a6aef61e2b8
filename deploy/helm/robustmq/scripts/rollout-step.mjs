// SPDX-License-Identifier: Apache-2.0
// Decides the next step of a rollout, for the StatefulSets of one disruption budget.

/** An election can make every pod unready for a few seconds. After this long, the cluster is down. */
const OUTAGE_MS = 60_000

const readiness = (pod) => pod.status.conditions?.find(({ type }) => type === 'Ready')
const unreadySince = (pod) => Date.parse(readiness(pod)?.lastTransitionTime ?? pod.metadata.creationTimestamp)
const isTerminating = (pod) => pod.metadata.deletionTimestamp !== undefined
const isReady = (pod) => readiness(pod)?.status === 'True' && !isTerminating(pod)
const isRunning = (pod) => pod.status.containerStatuses?.some(({ name, state }) => name === 'robustmq' && state.running) === true
export const namesOf = (objects) => objects.map(({ metadata }) => metadata.name).join(', ')

/** Returns an `action`: 'evict' or 'delete' with `pods`, 'wait' with a `reason`, or 'finish'. */
export function nextStep({ sets, pods: all, hasReplaced, now }) {
  if (sets.some(({ metadata, status }) => status.observedGeneration !== metadata.generation))
    return { action: 'wait', reason: 'the StatefulSet controller' }
  const setOf = (pod) => sets.find(({ metadata }) => pod.metadata.ownerReferences?.some(({ uid }) => uid === metadata.uid))
  const pods = all.filter(setOf)
  const outdated = pods.filter(
    (pod) => !isTerminating(pod) && pod.metadata.labels['controller-revision-hash'] !== setOf(pod).status.updateRevision,
  )
  // An upgrade that changes no pod, such as one that adds brokers, succeeds while a pod is down.
  if (outdated.length === 0 && !hasReplaced) return { action: 'finish' }

  // The budget would block the upgrade that repairs these pods, although they serve nobody.
  const unready = pods.filter((pod) => !isReady(pod))
  const isOutage = unready.length === pods.length && outdated.every((pod) => now - unreadySince(pod) >= OUTAGE_MS)
  // While a new pod is unready, the new revision may be bad, and an old pod that has crashed is better left to restart.
  const isTrusted = unready.every((pod) => outdated.includes(pod))
  const dead = outdated.filter((pod) => isOutage || (isTrusted && !isRunning(pod)))
  if (dead.length > 0) return { action: 'delete', pods: dead }

  if (unready.length === 1 && outdated.includes(unready[0])) return { action: 'evict', pods: unready }
  if (unready.length > 0) return { action: 'wait', reason: `${namesOf(unready)} to be ready` }
  const incomplete = sets.filter(
    (set) => set.status.availableReplicas !== set.spec.replicas || pods.filter((pod) => setOf(pod) === set).length !== set.spec.replicas,
  )
  if (incomplete.length > 0) return { action: 'wait', reason: `all pods of ${namesOf(incomplete)} to be available` }
  return outdated.length === 0 ? { action: 'finish' } : { action: 'evict', pods: outdated.slice(-1) }
}
