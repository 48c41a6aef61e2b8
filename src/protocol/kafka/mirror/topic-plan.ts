// SPDX-License-Identifier: Apache-2.0
// Decides what a mirror does with a topic of its source, and which of its configs the copy gets.
import type { Config } from '#base/config/schema'
import { responseError } from '../client/client-error.ts'
import type { TopicMetadata } from '../client/kafka-client.ts'
import { NO_UUID } from '../codec/field.ts'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { FIXED_SETTINGS, TOPIC_SETTINGS, type TopicOverrides } from '../topic/setting/topic-settings.ts'
import type { KnownTopic } from '../topic/topics.ts'
import { divergence, type Problem, problemOf } from './problem.ts'

export type LocalTopic = Pick<KnownTopic, 'partitionCount' | 'unfinished' | 'mirror'>

export function planTopic(
  mirror: string,
  source: TopicMetadata,
  local: LocalTopic | undefined,
): 'create' | 'follow' | 'promoted' | Problem {
  const subject = `the topic '${source.name}'`
  const blocked = (reason: string): Problem => ({ state: 'blocked', reason: `${subject} ${reason}` })
  if (local?.mirror?.name === mirror && local.unfinished === undefined) return 'promoted'
  if (source.error === KAFKA_ERROR.unknownTopicOrPartition) return blocked('does not exist in the source')
  if (source.error !== KAFKA_ERROR.none) return problemOf(responseError(source.error, `describing ${subject}`))
  if (local === undefined) return 'create'
  if (local.mirror === undefined || local.unfinished === undefined)
    return blocked('already exists here; delete it, or leave it out of the filter')
  if (local.mirror.name !== mirror) return blocked(`belongs to the mirror '${local.mirror.name}'`)
  const { sourceId } = local.mirror
  if (sourceId !== source.id && sourceId !== NO_UUID && source.id !== NO_UUID) return divergence(subject, 'the source has recreated it')
  if (source.partitions.length < local.partitionCount) return divergence(subject, 'the source has fewer partitions than the copy')
  return 'follow'
}

export interface SourceConfig {
  readonly name: string
  readonly value: string
  /** Set on the topic, not inherited from the broker. */
  readonly isOverride: boolean
}

export interface CopiedConfigs {
  readonly settings: TopicOverrides
  /** Why overrides of the source are left out. */
  readonly omissions: readonly string[]
}

export interface LocalConfigs {
  readonly config: Config
  /** The overrides that the copy has so far. */
  readonly settings: TopicOverrides
  /** The reason for each of these configs that would not be honoured. */
  ignoredOf(settings: TopicOverrides): ReadonlyMap<string, string>
}

/**
 * An inherited value is copied too where the default here differs, or promotion would change what the topic keeps. Topic settings can
 * replace the default of `retention.ms`, so that is always copied. An override is never removed, because a removal would be held (D-4252).
 */
export function copiedConfigs(source: readonly SourceConfig[], { config, settings: before, ignoredOf }: LocalConfigs): CopiedConfigs {
  const settings: Record<string, string> = {}
  const omissions: string[] = []
  for (const { name, value, isOverride } of source) {
    if (FIXED_SETTINGS.includes(name)) continue
    const known = TOPIC_SETTINGS.get(name)
    const read = known?.type.read(value)
    const omission = read === undefined ? `${name}=${value} is not supported` : ignoredOf({ [name]: read }).get(name)
    if (omission !== undefined && isOverride) omissions.push(omission)
    if (omission !== undefined || read === undefined || known?.effect === undefined) continue
    if (isOverride || name === 'retention.ms' || name in before || read !== known.defaultValue(config)) settings[name] = read
  }
  return { settings, omissions }
}
