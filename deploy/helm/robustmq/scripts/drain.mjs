// SPDX-License-Identifier: Apache-2.0
// Drains and removes the engines that the new values scale away, and deletes their volumes (D-2191). Refuses a change of the layout or
// of the number of voters. Every step can be repeated.
//
// The volume claims tell which pods have data, even while those pods are pending or stopped. An upgrade that scales nothing away does not
// contact RobustMQ, so it can repair a cluster that is down.
import { setTimeout as sleep } from 'node:timers/promises'
import { callApi } from './api.mjs'
import { ctlCluster } from './ctl.mjs'
import { engineSet, list, objects, VOTER_SETS, wanted } from './release.mjs'

/** The ids that the cluster assigns to engines; see src/base/node-kind.ts. */
const isEngine = (node) => node > 1_000_000 && node < 1_100_000

/** The time allowed for an election, or for an engine to restart. A slow engine gets the whole timeout. */
const OUTAGE_MS = 15_000
const UNIT_MS = { s: 1_000, m: 60_000, h: 3_600_000 }
const STATUS_PAUSE_MS = 2_000

const ctl = (...words) => ctlCluster(...words, '--timeout', wanted.timeout)

/** The ordinals for which a StatefulSet has a volume, highest first. */
function ordinalsOf(claims, set) {
  const prefix = `data-${set}-`
  const kept = claims.filter(({ metadata }) => metadata.deletionTimestamp === undefined && metadata.name.startsWith(prefix))
  return kept
    .map(({ metadata }) => Number(metadata.name.slice(prefix.length)))
    .filter(Number.isInteger)
    .sort((a, b) => b - a)
}

function requireSameVoters(claims) {
  for (const [layout, set] of Object.entries(VOTER_SETS)) {
    const [count] = ordinalsOf(claims, set)
    if (count === undefined) continue
    if (layout !== wanted.layout)
      throw new Error(`the volumes data-${set}-* belong to the ${layout} layout: restore a backup into a new release to change the layout`)
    if (count !== Number(wanted.voters))
      throw new Error(`${set} has ${count} metadata voters by its volumes, and cannot change to ${wanted.voters}: scale engines or brokers`)
  }
}

/** The engines of the cluster. Throws if one is down, because nothing then tells which volume has its data. */
function runningEngines() {
  const { nodes, groups } = ctl('status')
  if (groups[0]?.isSaidByLeader !== true) throw new Error('the cluster has no quorum: it cannot be scaled down')
  const members = [...groups[0].voters, ...groups[0].learners]
  const engines = nodes.filter(({ node }) => isEngine(node) && members.includes(node))
  const silent = engines.filter(({ problem }) => problem !== undefined)
  const down = silent.find(({ state }) => state !== 'slow')
  if (down !== undefined)
    throw new Error(`engine ${down.node} at ${down.address} does not answer: start its pod, or run ctl cluster remove ${down.node}`)
  if (silent.length > 0) throw Object.assign(new Error(`engine ${silent[0].node} is too slow to answer`), { isSlow: true })
  return engines
}

async function awaitRunningEngines() {
  const deadlineMs = Date.now() + Number.parseInt(wanted.timeout, 10) * UNIT_MS[wanted.timeout.at(-1)]
  for (let outageEndMs = Date.now() + OUTAGE_MS; ; ) {
    try {
      return runningEngines()
    } catch (error) {
      if (error.isSlow && Date.now() < deadlineMs) outageEndMs = Date.now() + OUTAGE_MS
      if (Date.now() >= outageEndMs) throw error
      console.log(`waiting: ${error.message}`)
    }
    await sleep(STATUS_PAUSE_MS)
  }
}

/** The ids of the engines that run in these pods. An engine advertises an address of its pod. */
async function enginesIn(podNames) {
  const engines = await awaitRunningEngines()
  const pods = await list('pods')
  return engines.flatMap(({ node, address }) => {
    const host = address.slice(0, address.lastIndexOf(':')).replace(/^\[|\]$/g, '')
    const pod = pods.find(({ status }) => status.phase === 'Running' && status.podIPs?.some(({ ip }) => ip === host))
    if (pod === undefined) throw new Error(`engine ${node} at ${address} runs in no pod of this release: scale down by hand`)
    return podNames.includes(pod.metadata.name) ? [node] : []
  })
}

const claimPath = (pod) => `${objects}/persistentvolumeclaims/data-${pod}`

/** Rejects with status 403 if later values keep one of the pods: the Job's role names only the volumes that the latest values give up. */
const requireSurplus = (pods) => Promise.all(pods.map((pod) => callApi('DELETE', `${claimPath(pod)}?dryRun=All`)))

async function removeEngines(engines, pods) {
  await requireSurplus(pods)
  const left = new Set(engines)
  try {
    for (const node of engines) console.log(ctl('drain', node).outcome)
    await requireSurplus(pods)
    for (const node of engines) {
      console.log(ctl('remove', node).outcome)
      left.delete(node)
    }
  } catch (error) {
    // After a timeout the drain continues, and the next attempt builds on it. After a refusal the engines are still needed.
    if (error.code === 'invalid' || error.status === 403) for (const node of left) ctl('drain', node, '--undo')
    throw error
  }
}

export async function removeSurplusEngines() {
  const claims = await list('persistentvolumeclaims')
  requireSameVoters(claims)
  const pods = ordinalsOf(claims, engineSet).flatMap((ordinal) => (ordinal > Number(wanted.engines) ? [`${engineSet}-${ordinal}`] : []))
  if (pods.length === 0) return console.log('no engine is scaled away')
  // A pod that was still starting may have joined meanwhile.
  for (let engines = await enginesIn(pods); engines.length > 0; engines = await enginesIn(pods)) await removeEngines(engines, pods)
  // A removed engine cannot start again on its data. Kubernetes keeps each volume until its pod is gone.
  for (const pod of pods) await callApi('DELETE', claimPath(pod))
  console.log(`${pods.join(', ')} can be scaled away`)
}
