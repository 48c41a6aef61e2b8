// SPDX-License-Identifier: Apache-2.0
// In an installation that 0.2.0 created, `max_age` did not shorten a Kafka topic's retention. These entries keep each topic's age.
import { formatDuration } from '#base/config/text/duration'
import type { Hashing } from '#base/port/hashing'
import { TOPIC_ENTRY_NAME_LENGTH_MAX, type TopicEntry } from '#contract/client/topic-settings-client'
import { AGE_MS_MAX } from '#contract/topic/limit'
import type { PartitionedTopic } from '#contract/topic/topic-policy'
import type { TopicResolver } from '#contract/topic/topic-resolver'

const NAME_PREFIX = 'kafka-age.'
const DIGEST_BYTES = 8

/** Empty once they are all among `entries`. They precede those, and inherit every other key. */
export function keptKafkaAges(
  resolver: TopicResolver,
  entries: readonly TopicEntry[],
  topics: readonly PartitionedTopic[],
  hashing: Pick<Hashing, 'hash'>,
): readonly TopicEntry[] {
  const order = entries.reduce((lowest, entry) => Math.min(lowest, entry.order), 0) - 1
  const policies = [resolver.policy, ...resolver.holds.map(({ policy }) => policy)]
  return topics.flatMap((topic) => {
    const defaultMs = resolver.sharedLimit('maxAge').value
    const heldMs = topic.held?.retentionMs ?? 0
    const retentionMs = Math.min(Math.max(topic.retentionMs ?? defaultMs, heldMs), AGE_MS_MAX)
    // A held policy counts too, because an undo brings it back.
    const isShortened = policies.some((policy) => {
      const settings = policy.resolve(topic.name)
      return !settings.isArchivedIn(topic) && (settings.ownLimit('maxAge')?.value ?? retentionMs) < retentionMs
    })
    const current = resolver.resolve(topic.name)
    const isKept = current.deciderOf('maxAge')?.name?.startsWith(NAME_PREFIX) === true
    if (!topic.expires || !isShortened || isKept || current.isArchivedIn(topic)) return []
    // The entry also decides for the messages that other protocols have published under the name.
    const ageMs = Math.max(retentionMs, ...[topic, 'shared' as const].map((log) => resolver.age(topic.name, log).value))
    const table = { filter: topic.name, inherit: true, max_age: formatDuration(Math.min(ageMs, AGE_MS_MAX)) }
    return { name: entryNameOf(topic.name, hashing), order, table }
  })
}

function entryNameOf(topic: string, hashing: Pick<Hashing, 'hash'>): string {
  const name = NAME_PREFIX + topic
  if (name.length <= TOPIC_ENTRY_NAME_LENGTH_MAX) return name
  const digest = hashing.hash('sha256', Buffer.from(topic)).toString('hex', 0, DIGEST_BYTES)
  return name.slice(0, TOPIC_ENTRY_NAME_LENGTH_MAX - digest.length) + digest
}
