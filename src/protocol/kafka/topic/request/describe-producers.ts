// SPDX-License-Identifier: Apache-2.0
// DescribeProducers: the idempotent producers that partitions remember.

import { LoopShare } from '#base/async/loop-share'
import { api, type ResponseOf } from '../../codec/api.ts'
import { array, int16, int32, int64, list, nullableString, string } from '../../codec/field.ts'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { CHANGES_MAX } from '../../codec/wire-reader.ts'
import { type Service, serve } from '../../service.ts'
import { excerpt, notAuthorized, orTimeout, Refusal } from '../refusal.ts'
import { hasPartition, isHostedElsewhere, partitionOf } from '../topic.ts'
import { checkName } from '../topic-changes.ts'
import type { TopicDeps } from '../topic-deps.ts'
import { errorOf } from './outcomes.ts'

export const DESCRIBE_PRODUCERS = api(
  { name: 'DescribeProducers', key: 61, versions: [0, 0], flexibleFrom: 0, elementsMax: CHANGES_MAX },
  { topics: list({ name: string, partitions: array(int32) }) },
  {
    throttleMs: int32.or(0),
    topics: list({
      name: string,
      partitions: list({
        index: int32,
        error: int16,
        message: nullableString,
        producers: list({
          id: int64,
          epoch: int32,
          lastSequence: int32,
          lastTimeMs: int64,
          coordinatorEpoch: int32.or(-1),
          transactionStart: int64.or(-1),
        }),
      }),
    }),
  },
)

type TopicAnswer = ResponseOf<typeof DESCRIBE_PRODUCERS>['topics'][number]
type Producers = TopicAnswer['partitions'][number]['producers']

/** Limit per response. A partition tracks up to 10,000. */
const PRODUCERS_MAX = 20_000
const TOO_MANY = new Refusal(KAFKA_ERROR.policyViolation, `The response has ${PRODUCERS_MAX} producers; ask for fewer partitions.`)
const NOT_HOME = new Refusal(KAFKA_ERROR.notLeaderOrFollower, 'Only the leader of a memory partition knows its producers.')

export function describeProducersService({ context, topics }: TopicDeps): Service {
  const share = new LoopShare(context.ports.clock)
  return serve(DESCRIBE_PRODUCERS, async (request, { caller }) => {
    const caughtUp = await orTimeout(topics.upToDate())
    let count = 0
    const producersOf = async (name: string, index: number): Promise<Producers | Refusal> => {
      const topic = topics.byName(name)
      const misnamed = checkName(name)
      if (misnamed !== undefined) return misnamed
      if (!caller.permissions.may('read', 'topic', name, topic?.filter)) return notAuthorized()
      if (caughtUp instanceof Refusal) return caughtUp
      if (!hasPartition(topic, index))
        return new Refusal(KAFKA_ERROR.unknownTopicOrPartition, `There is no partition ${index} of '${excerpt(name)}'.`)
      if (isHostedElsewhere(topics, topic, index) && topics.homes.homeOf(topic, index) !== undefined) return NOT_HOME
      if (count >= PRODUCERS_MAX) return TOO_MANY
      await share.enter()
      const { partitions } = context
      const log = topic.filter === undefined ? topics.logOf(topic, index) : undefined
      const found =
        log === undefined
          ? []
          : await orTimeout(
              topic.shared === undefined ? partitions.producersOf(log) : partitions.shared.producersOf(log, partitionOf(topic, index)),
            )
      if (found instanceof Refusal) return found
      count += found.length
      // Logs know a producer by Kafka's id plus one.
      return found.map(({ producer, epoch, sequence, appendTimeMs, coordinatorEpoch = -1, transactionStart = -1 }) => ({
        id: producer - 1,
        epoch,
        lastSequence: sequence,
        lastTimeMs: appendTimeMs,
        coordinatorEpoch: coordinatorEpoch % 2 ** 31,
        transactionStart,
      }))
    }
    const answers: TopicAnswer[] = []
    for (const { name, partitions: indexes } of request.topics) {
      const partitions: TopicAnswer['partitions'][number][] = []
      for (const index of indexes) {
        const outcome = await producersOf(name, index)
        partitions.push({ index, ...errorOf(outcome), producers: outcome instanceof Refusal ? [] : outcome })
      }
      answers.push({ name, partitions })
    }
    return { topics: answers }
  })
}
