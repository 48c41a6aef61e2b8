// SPDX-License-Identifier: Apache-2.0
// Asks the source for its topics and their configs.
import { slicesOf } from '#base/collection/slices'
import type { PlatformError } from '#base/error'
import { responseError } from '../client/client-error.ts'
import type { KafkaClient, TopicMetadata } from '../client/kafka-client.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { DESCRIBE_CONFIGS } from '../topic/request/describe-configs.ts'
import { RESOURCE } from '../topic/request/resource.ts'
import { SOURCE } from '../topic/setting/setting-describer.ts'
import type { NamePatterns } from './name-patterns.ts'
import { incompleteListing, type Problem } from './problem.ts'
import type { SourceConfig } from './topic-plan.ts'

const CONFIGS_PER_REQUEST = 200

/** The selected topics, and those in `required`. A topic that is named but not listed has an error. */
export async function sourceTopics(
  client: KafkaClient,
  patterns: NamePatterns,
  required: readonly string[] = [],
): Promise<readonly TopicMetadata[]> {
  const listed = patterns.hasWildcards ? (await client.metadata(null)).topics : []
  const selected = listed.filter(({ name, isInternal }) => !isInternal && patterns.matches(name))
  const unlisted = new Set([...patterns.literals, ...required])
  for (const { name } of selected) unlisted.delete(name)
  const named = unlisted.size > 0 ? (await client.metadata([...unlisted])).topics : []
  return [...selected, ...named].sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** The problems of the patterns that match more than the user may describe, by pattern. */
export async function hiddenTopics(client: KafkaClient, { probes }: NamePatterns): Promise<ReadonlyMap<string, Problem>> {
  const { topics } = probes.length > 0 ? await client.metadata(probes.map(({ name }) => name)) : { topics: [] }
  const denied = new Set(topics.filter(({ error }) => error === KAFKA_ERROR.topicAuthorizationFailed).map(({ name }) => name))
  return new Map(probes.filter(({ name }) => denied.has(name)).map(({ pattern }) => [pattern, incompleteListing('topic', pattern)]))
}

/** By topic name. */
export async function sourceConfigs(
  client: KafkaClient,
  names: readonly string[],
): Promise<ReadonlyMap<string, readonly SourceConfig[] | PlatformError>> {
  const configs = new Map<string, readonly SourceConfig[] | PlatformError>()
  for (const slice of slicesOf(names, CONFIGS_PER_REQUEST)) {
    const { resources } = await client.requestAny(DESCRIBE_CONFIGS, { resources: slice.map((name) => ({ type: RESOURCE.topic, name })) })
    for (const { name, error, settings } of resources) {
      const values = settings.flatMap(({ name, value, source }) =>
        value === null ? [] : { name, value, isOverride: source === SOURCE.topic },
      )
      configs.set(name, error === KAFKA_ERROR.none ? values : responseError(error, `describing the configs of the topic '${name}'`))
    }
  }
  return configs
}
