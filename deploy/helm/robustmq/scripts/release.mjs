// SPDX-License-Identifier: Apache-2.0
// A hook's options, and the Kubernetes objects of its release.
import { parseArgs } from 'node:util'
import { callApi, tolerate } from './api.mjs'

/** The chart passes each option as --NAME=VALUE. */
export const wanted = parseArgs({ strict: false }).values

export const VOTER_SETS = { combined: wanted.name, split: `${wanted.name}-meta` }
export const voterSet = VOTER_SETS[wanted.layout]
export const engineSet = `${wanted.name}-engine`

export const objects = `/api/v1/namespaces/${wanted.namespace}`
export const setPath = (name) => `/apis/apps/v1/namespaces/${wanted.namespace}/statefulsets/${name}`

export const list = async (kind) =>
  (await callApi('GET', `${objects}/${kind}?labelSelector=app.kubernetes.io%2Fname%3D${wanted.name}`)).items

/** The existing StatefulSets whose pods have data. */
export async function dataSets() {
  const sets = await Promise.all([voterSet, engineSet].map((name) => callApi('GET', setPath(name)).catch(tolerate(404))))
  return sets.filter((set) => set !== undefined)
}

export const setUpdateStrategy = ({ metadata }, type) =>
  callApi('PATCH', setPath(metadata.name), { spec: { updateStrategy: { type, rollingUpdate: null } } })
