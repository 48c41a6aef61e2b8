// SPDX-License-Identifier: Apache-2.0
// The topics of a run with archives. The first level of a name says what the settings do with the topic.

/**
 * 'kept': archived for ever, though the archive may change. 'late': gets an archive while the run goes on. 'brief': archived, and expires. 'gone': archived, and removed by
 * an operator now and then. 'plain': never archived.
 */
export const TOPIC_KINDS = ['kept', 'late', 'brief', 'gone', 'plain'] as const
export type TopicKind = (typeof TOPIC_KINDS)[number]

export const ARCHIVE_NAMES = ['first', 'second'] as const

/** `max_age` of the topics that expire. */
export const BRIEF_MS = 8_000

export const kindOfTopic = (topic: string): TopicKind => topic.slice(0, topic.indexOf('/')) as TopicKind
