// SPDX-License-Identifier: Apache-2.0
// What tools ask about the cluster and its brokers: DescribeCluster and DescribeLogDirs.
import { api } from '../../codec/api.ts'
import { array, bool, int8, int16, int32, int64, list, nullableList, nullableString, string } from '../../codec/field.ts'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import { CLUSTER_NAME, type Service, serve } from '../../service.ts'
import { authorizeDescribeCluster, authorizeNodes, orTimeout, Refusal } from '../refusal.ts'
import { controllerOf, type TopicDeps } from '../topic-deps.ts'
import type { KnownTopic } from '../topics.ts'
import { clusterOperations, OPERATIONS_OMITTED } from './operations.ts'

const BROKER_ENDPOINTS = 1
/** Kafka has controllers apart from its brokers. */
const CONTROLLER_ENDPOINTS = 2

export const DESCRIBE_CLUSTER = api(
  { name: 'DescribeCluster', key: 60, versions: [0, 2], flexibleFrom: 0 },
  { wantsOperations: bool.or(false), endpointType: int8.since(1, BROKER_ENDPOINTS), wantsFenced: bool.since(2, false) },
  {
    throttleMs: int32.or(0),
    error: int16.or(KAFKA_ERROR.none),
    message: nullableString.or(null),
    endpointType: int8.since(1, BROKER_ENDPOINTS),
    clusterId: string,
    controllerId: int32.or(-1),
    brokers: list({ nodeId: int32, host: string, port: int32, rack: nullableString.or(null), isFenced: bool.since(2, false) }),
    operations: int32.or(OPERATIONS_OMITTED),
  },
)

export const DESCRIBE_LOG_DIRS = api(
  { name: 'DescribeLogDirs', key: 35, versions: [0, 4], flexibleFrom: 2 },
  { topics: nullableList({ name: string, partitions: array(int32) }) },
  {
    throttleMs: int32.or(0),
    error: int16.since(3, KAFKA_ERROR.none),
    directories: list({
      error: int16.or(KAFKA_ERROR.none),
      path: string,
      topics: list({ name: string, partitions: list({ index: int32, bytes: int64, offsetLag: int64.or(0), isFuture: bool.or(false) }) }),
      sizeBytes: int64.since(4, -1),
      freeBytes: int64.since(4, -1),
    }),
  },
)

export const describeClusterService = ({ brokers }: TopicDeps): Service =>
  serve(DESCRIBE_CLUSTER, async ({ wantsOperations, endpointType }, { caller }) => {
    const { clusterId } = brokers
    if (endpointType !== BROKER_ENDPOINTS) {
      const error = endpointType === CONTROLLER_ENDPOINTS ? KAFKA_ERROR.mismatchedEndpointType : KAFKA_ERROR.unsupportedEndpointType
      return { error, message: 'This is the endpoint of a broker.', clusterId, brokers: [] }
    }
    // Tools contact every listed broker next (D-884). A broker that is down has no address, so none is listed as fenced.
    await brokers.check(brokers.live)
    const operations = wantsOperations ? clusterOperations(caller.permissions) : OPERATIONS_OMITTED
    return { clusterId, controllerId: controllerOf(brokers, caller), brokers: brokers.addressesFor(caller), operations }
  })

export const describeLogDirsService = ({ context, topics, brokers, places }: TopicDeps): Service =>
  serve(DESCRIBE_LOG_DIRS, async (request, { caller }) => {
    const refusal = authorizeNodes(context) ?? authorizeDescribeCluster(caller)
    if (refusal !== undefined) return { error: refusal.error, directories: [] }
    const space = await orTimeout(context.ports.disk.space())
    const wanted = request.topics && new Map(request.topics.map(({ name, partitions }) => [name, new Set(partitions)]))
    const partitionsOf = (topic: KnownTopic) =>
      Array.from({ length: topic.partitionCount }, (_, index) => index)
        .filter(
          (index) => (wanted === null || wanted.get(topic.name)?.has(index)) && places.of(topic, index).replicas.includes(brokers.self),
        )
        .map((index) => ({ index, bytes: topics.bytesOf(topic, index) }))
    const seesAll = caller.permissions.can('describe', 'cluster', CLUSTER_NAME)
    const shown = topics
      .all()
      .filter(({ name, filter }) => (wanted?.has(name) ?? true) && (seesAll || caller.permissions.can('describe', 'topic', name, filter)))
      .map((topic) => ({ name: topic.name, partitions: partitionsOf(topic) }))
      .filter(({ partitions }) => partitions.length > 0)
    return { directories: [{ path: context.config().dataPath, topics: shown, ...(space instanceof Refusal ? {} : space) }] }
  })
