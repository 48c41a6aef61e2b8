// SPDX-License-Identifier: Apache-2.0
// ListConfigResources (KIP-1142): the names that DescribeConfigs takes. Version 0 lists only client metrics subscriptions, which do not exist here.
import { api } from '../../codec/api.ts'
import { array, int8, int16, int32, list, string } from '../../codec/field.ts'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { CLUSTER_NAME, type KafkaPermissions, type Service, serve } from '../../service.ts'
import { authorizeCluster, orTimeout, Refusal } from '../refusal.ts'
import type { TopicDeps } from '../topic-deps.ts'
import { RESOURCE } from './resource.ts'

const CLIENT_METRICS = 16
const ALL_TYPES: readonly number[] = [...Object.values(RESOURCE), CLIENT_METRICS]

export const LIST_CONFIG_RESOURCES = api(
  { name: 'ListConfigResources', key: 74, versions: [0, 1], flexibleFrom: 0 },
  { types: array(int8).since(1, [CLIENT_METRICS]) },
  {
    throttleMs: int32.or(0),
    error: int16.or(KAFKA_ERROR.none),
    resources: list({ name: string, type: int8.since(1, CLIENT_METRICS) }),
  },
)

export const listConfigResourcesService = (deps: TopicDeps): Service =>
  serve(LIST_CONFIG_RESOURCES, async (request, { caller }) => {
    const refusal = authorizeCluster(caller, 'describeConfigs')
    if (refusal !== undefined) return { error: refusal.error, resources: [] }
    const types = request.types.length === 0 ? ALL_TYPES : [...new Set(request.types)]
    if (!types.every((type) => ALL_TYPES.includes(type))) return { error: KAFKA_ERROR.unsupportedVersion, resources: [] }
    const caughtUp = await orTimeout(Promise.all([deps.topics.upToDate(), deps.groupSettings.upToDate()]))
    if (caughtUp instanceof Refusal) return { error: caughtUp.error, resources: [] }
    return { resources: types.flatMap((type) => namesOf(deps, caller.permissions, type).map((name) => ({ name, type }))) }
  })

/** Everyone has DescribeConfigs on a cluster without ACLs, so that permission alone reveals no topic or group. */
function namesOf({ context, topics, brokers, groupSettings }: TopicDeps, permissions: KafkaPermissions, type: number): readonly string[] {
  const seesAll = permissions.can('describe', 'cluster', CLUSTER_NAME)
  switch (type) {
    case RESOURCE.topic:
      return topics.all().flatMap(({ name, filter }) => (seesAll || permissions.can('describe', 'topic', name, filter) ? name : []))
    case RESOURCE.group:
      return groupSettings.groupIds().filter((groupId) => seesAll || permissions.can('describe', 'group', groupId))
    case RESOURCE.broker:
    case RESOURCE.brokerLogger:
      return context.isConfined ? [] : brokers.live.map(String)
    default:
      return []
  }
}
