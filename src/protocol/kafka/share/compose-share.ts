// SPDX-License-Identifier: Apache-2.0
// Wires up the request handlers of share groups.
import { PullScheduler } from '#messaging'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import type { KafkaContext } from '../context.ts'
import type { Coordinator } from '../group/coordinator.ts'
import type { TrackedTopic } from '../group/core/share-group.ts'
import { failureOf } from '../group/operator/local-groups.ts'
import type { Service } from '../service.ts'
import { LastAttempts } from './last-attempts.ts'
import { membershipServices } from './membership-services.ts'
import { shareOffsetServices } from './offset-services.ts'
import { sessionServices } from './session-services.ts'
import { type FetcherDeps, type PulledRecords, ShareFetcher } from './share-fetcher.ts'
import { ShareSessions } from './share-sessions.ts'

const REPLY_MS = 5_000

export function shareServices(context: KafkaContext, deps: Omit<FetcherDeps, 'topicsOf' | 'lastAttempts' | 'pulls'>): readonly Service[] {
  const { coordinator } = deps
  const nodes = context.nodes.share('kafkaShareGroups', {
    topics: (groupId: string) => storedTopics(coordinator, groupId),
  })
  const topicsOf = async (groupId: string): Promise<readonly TrackedTopic[]> => {
    const node = await coordinator.nodeOf(groupId)
    return (await nodes.at(node, 'topics', [groupId], REPLY_MS)) ?? []
  }
  const pulls = new PullScheduler<PulledRecords>(context.ports)
  const sessions = new ShareSessions(context, pulls)
  const fetcher = new ShareFetcher({ ...deps, topicsOf, pulls, lastAttempts: new LastAttempts(context, sessions) })
  return [...membershipServices(deps), ...sessionServices({ ...deps, fetcher, sessions }), ...shareOffsetServices(deps)]
}

async function storedTopics(coordinator: Coordinator, groupId: string): Promise<readonly TrackedTopic[]> {
  if ((await coordinator.ensureLoaded(groupId, 'find')) === KAFKA_ERROR.groupIdNotFound) return []
  const group = coordinator.loaded(groupId)
  const topics = group?.members.type === 'share' ? group.members.topics : []
  if ((await group?.saved()) !== true) throw failureOf(groupId, KAFKA_ERROR.notCoordinator)
  return topics
}
