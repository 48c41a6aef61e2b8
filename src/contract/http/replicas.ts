// SPDX-License-Identifier: Apache-2.0
// The response fields that tell where a Raft group is stored.
import * as z from 'zod'
import type { GroupReplicas } from '../client/cluster/replica-directory.ts'

const NODES = z.array(z.number().int())

export const GROUP_ID = z.number().int().describe('Raft group id, as /groups and `ctl cluster status` list it.')

export const GROUP_REPLICAS = z.object({
  group: GROUP_ID,
  content: z.string().describe('What the group stores.'),
  leader: z.number().int().optional().describe('Absent during an election, without a quorum, or if the leader did not respond.'),
  voters: NODES,
  learners: NODES.describe('Nodes with a replica and no vote.'),
  joining: NODES.describe('Nodes whose replica is still being filled.'),
  leaving: NODES.describe('Nodes whose replica is being moved away.'),
  bytes: z.number().int().optional().describe('Uncompressed size of one replica of a log.'),
})

export const replicasReply = ({ voters, learners, joining, leaving, ...group }: GroupReplicas): z.input<typeof GROUP_REPLICAS> => ({
  ...group,
  voters: [...voters],
  learners: [...learners],
  joining: [...joining],
  leaving: [...leaving],
})
