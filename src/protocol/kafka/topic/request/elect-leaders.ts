// SPDX-License-Identifier: Apache-2.0
// ElectLeaders: transfers partitions to their preferred leaders without waiting for the leader balancer. Raft has no unclean election.
import { LoopShare } from '#base/async/loop-share'
import { api } from '../../codec/api.ts'
import { array, int8, int16, int32, list, nullableList, nullableString, string } from '../../codec/field.ts'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { type Service, serve } from '../../service.ts'
import { authorizeCluster, authorizeNodes, orTimeout, Refusal } from '../refusal.ts'
import type { TopicDeps } from '../topic-deps.ts'
import { allPartitions, topicWithPartition } from './named-partitions.ts'
import { errorOf } from './outcomes.ts'

const PREFERRED = 0
const UNCLEAN = 1

export const ELECT_LEADERS = api(
  { name: 'ElectLeaders', key: 43, versions: [0, 2], flexibleFrom: 2 },
  { type: int8.since(1, PREFERRED), topics: nullableList({ name: string, partitions: array(int32) }), timeoutMs: int32.or(60_000) },
  {
    throttleMs: int32.or(0),
    error: int16.since(1, KAFKA_ERROR.none),
    topics: list({ name: string, partitions: list({ index: int32, error: int16, message: nullableString }) }),
  },
)

const NOT_NEEDED = new Refusal(KAFKA_ERROR.electionNotNeeded, 'The partition needs no election.')
const TIMED_OUT = new Refusal(KAFKA_ERROR.requestTimedOut, 'The request timed out before this election began.')
const TIMEOUT_MS_MIN = 1000

export function electLeadersService(deps: TopicDeps): Service {
  const { clock } = deps.context.ports
  const share = new LoopShare(clock)
  return serve(ELECT_LEADERS, async ({ type, topics: named, timeoutMs }, { caller }) => {
    const untilMs = clock.monotonic() + Math.max(timeoutMs, TIMEOUT_MS_MIN)
    const refusal = authorizeNodes(deps.context) ?? authorizeCluster(caller, 'alter') ?? (await orTimeout(prepare(deps, type)))
    const outcomeOf = async (name: string, index: number): Promise<Refusal | undefined> => {
      await share.enter()
      return refusal ?? (caller.isClosed || clock.monotonic() >= untilMs ? TIMED_OUT : await elect(deps, type, name, index))
    }
    const topics = []
    // Transfers run one at a time, so that producers wait for at most one partition.
    for (const { name, partitions: indexes } of named ?? (refusal === undefined ? allPartitions(deps.topics) : [])) {
      const partitions = []
      for (const index of indexes) {
        const outcome = await outcomeOf(name, index)
        if (named !== null || outcome !== NOT_NEEDED) partitions.push({ index, ...errorOf(outcome) })
      }
      topics.push({ name, partitions })
    }
    return { error: refusal?.error, topics: topics.filter(({ partitions }) => partitions.length > 0) }
  })
}

async function prepare({ context, topics }: TopicDeps, type: number): Promise<Refusal | undefined> {
  if (type !== PREFERRED && type !== UNCLEAN) return new Refusal(KAFKA_ERROR.invalidRequest, `Unknown election type ${type}.`)
  await Promise.all([topics.upToDate(), context.placement?.().upToDate()])
  return undefined
}

async function elect({ context, topics }: TopicDeps, type: number, name: string, index: number): Promise<Refusal | undefined> {
  const topic = topicWithPartition(topics, name, index)
  if (topic instanceof Refusal) return topic
  const placement = context.placement?.()
  const log = topics.logOf(topic, index)
  if (placement === undefined || log === undefined) return NOT_NEEDED
  const { leader } = context.partitions.replicaSetOf(log)
  const unavailable = type === UNCLEAN ? KAFKA_ERROR.eligibleLeadersNotAvailable : KAFKA_ERROR.preferredLeaderNotAvailable
  if (leader === undefined) return new Refusal(unavailable, 'The partition elects a leader once a quorum of its replicas is available.')
  const preferred = placement.assignmentOf(log)?.voters[0] ?? leader
  if (type === UNCLEAN || preferred === leader) return NOT_NEEDED
  const failure = await orTimeout(placement.transferLeadership(log, leader, preferred))
  return failure instanceof Refusal ? new Refusal(unavailable, failure.message) : undefined
}
