// SPDX-License-Identifier: Apache-2.0
// Recovery instructions for a node that lost its data or was removed from the cluster.
import { isAssignedEngine } from './node-kind.ts'

export const lostNodeAdvice = (lost: number): string =>
  isAssignedEngine(lost)
    ? `Start it with an empty data_path, so that it joins as a new engine. Then: robustmq ctl cluster drain ${lost}, and: robustmq ctl cluster remove ${lost}`
    : `To readmit it with an empty replica, run on another member: robustmq ctl cluster rejoin ${lost} --config FILE, and start node ${lost} again`

export const removedNodeAdvice = (removed: number): string =>
  `node ${removed} was removed from the cluster. Its data is of no more use. ` +
  (isAssignedEngine(removed)
    ? 'To let this machine join as a new engine, start it with an empty data_path'
    : `To readmit it, run on a member: robustmq ctl cluster add ${removed} HOST:PORT --config FILE, and start node ${removed} with an empty data_path`)
