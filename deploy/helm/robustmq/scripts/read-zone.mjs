// SPDX-License-Identifier: Apache-2.0
// The Helm chart's init container: writes the zone of the Kubernetes Node in NODE_NAME to a file.
//
//   node read-zone.mjs FILE
import { writeFileSync } from 'node:fs'
import { callApi, runMain } from './api.mjs'

const LABEL = 'topology.kubernetes.io/zone'

runMain(async () => {
  const node = process.env['NODE_NAME']
  const zone = (await callApi('GET', `/api/v1/nodes/${node}`)).metadata.labels?.[LABEL]
  if (!zone) throw new Error(`the Kubernetes Node ${node} has no label ${LABEL}: add it, or set zones.enabled=false`)
  writeFileSync(process.argv[2], `${zone}\n`)
})
