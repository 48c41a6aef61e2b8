// SPDX-License-Identifier: Apache-2.0
// What is to be done about a node that lost its data or its place in the cluster, in the words of the commands that do it (R35).
import { isAssignedEngine } from './broker-node.ts'

export const replacementOf = (lost: number): string =>
  `Replace it. 1. On a machine of the cluster: robustmq ctl cluster remove ${lost} --config FILE. ` +
  '2. Start this machine with an empty data_path, join = true, and a node_id NEW that was never used. ' +
  '3. On a machine of the cluster: robustmq ctl cluster add NEW HOST:PORT --config FILE, then: robustmq ctl cluster promote NEW --config FILE'

export const leavingOf = (removed: number): string =>
  `node ${removed} was removed from the cluster, and its node_id is never used again. Its data is of no more use. ` +
  (isAssignedEngine(removed) ? 'To let this machine join as a new engine, start it with an empty data_path' : MANUAL_JOIN)

const MANUAL_JOIN =
  'To let this machine take part again: 1. Start it with an empty data_path, join = true, and a node_id NEW that was never used. ' +
  '2. On a machine of the cluster: robustmq ctl cluster add NEW HOST:PORT --config FILE, then: robustmq ctl cluster promote NEW --config FILE'
