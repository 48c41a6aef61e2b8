// SPDX-License-Identifier: Apache-2.0
// DescribeQuorum: presents the root metadata group as Kafka's metadata partition. Raft indexes start at 1, so they equal end offsets.
import type { QuorumReplica, QuorumStatus } from '#contract/client/cluster/placement-admin'
import { api } from '../../codec/api.ts'
import { int16, int32, int64, list, string } from '../../codec/field.ts'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { type Service, serve } from '../../service.ts'
import { authorizeDescribeCluster, authorizeNodes, orTimeout, Refusal } from '../refusal.ts'
import type { TopicDeps } from '../topic-deps.ts'

const METADATA_TOPIC = '__cluster_metadata'
const UNKNOWN = -1
const REPLICAS = list({
  nodeId: int32,
  endOffset: int64.or(UNKNOWN),
  lastFetchMs: int64.since(1, UNKNOWN),
  lastCaughtUpMs: int64.since(1, UNKNOWN),
}).or([])

export const DESCRIBE_QUORUM = api(
  { name: 'DescribeQuorum', key: 55, versions: [0, 1], flexibleFrom: 0 },
  { topics: list({ name: string, partitions: list({ index: int32 }) }) },
  {
    error: int16.or(KAFKA_ERROR.none),
    topics: list({
      name: string,
      partitions: list({
        index: int32,
        error: int16.or(KAFKA_ERROR.none),
        leader: int32.or(UNKNOWN),
        leaderEpoch: int32.or(UNKNOWN),
        highWatermark: int64.or(UNKNOWN),
        voters: REPLICAS,
        observers: REPLICAS,
      }),
    }),
  },
)

export const describeQuorumService = ({ context, brokers: { self } }: TopicDeps): Service =>
  serve(DESCRIBE_QUORUM, async ({ topics }, { caller }) => {
    const refusal = authorizeNodes(context) ?? authorizeDescribeCluster(caller)
    if (refusal !== undefined) return { error: refusal.error, topics: [] }
    const { placement } = context
    const describe = async () =>
      placement === undefined ? { leader: self, voters: [{ nodeId: self }] } : resultOf(await orTimeout(placement().describeQuorum()))
    const [first] = topics
    const isValid =
      topics.length === 1 && first?.name === METADATA_TOPIC && first.partitions.length === 1 && first.partitions[0]?.index === 0
    const result = isValid ? await describe() : { error: KAFKA_ERROR.unknownTopicOrPartition }
    return { topics: topics.map(({ name, partitions }) => ({ name, partitions: partitions.map(({ index }) => ({ index, ...result })) })) }
  })

function resultOf(status: QuorumStatus | Refusal | undefined) {
  if (status === undefined || status instanceof Refusal) return { error: status?.error ?? KAFKA_ERROR.notLeaderOrFollower }
  const { leader, term, commit, voters, learners } = status
  const replicaOf = ({ node, lastIndex }: QuorumReplica) => ({ nodeId: node, endOffset: lastIndex })
  return { leader, leaderEpoch: term, highWatermark: commit, voters: voters.map(replicaOf), observers: learners.map(replicaOf) }
}
