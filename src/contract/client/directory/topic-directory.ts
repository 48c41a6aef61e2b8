// SPDX-License-Identifier: Apache-2.0
// The admin view of topics with stored messages. In-memory logs do not index their topics.
import type { Measured } from '#base/async/measurement'
import type { LogDescription, Position } from '../engine-client.ts'
import type { LevelRange, TopicChild } from './topic-level.ts'

export interface StoredTopic {
  readonly topic: string
  readonly log: LogDescription
  /** Upper bound on the topic's positions. */
  readonly lastOffset: Position
}

/** A topic's size in one log. */
export interface TopicSize {
  readonly messages: number
  /** Before compression. */
  readonly bytes: number
  /** The counts are lower bounds, because the topic is too large or partly corrupt. */
  readonly isMore: boolean
}

/** The size of one topic, or of several, in all logs. */
export interface StoredSize {
  readonly messages: number
  /** Before compression. */
  readonly bytes: number
  /** A topic is partly corrupt, or too large to scan and extrapolated. */
  readonly isEstimate: boolean
}

export const LARGEST_TOPICS_MAX = 100

export interface TopicSizes extends StoredSize {
  readonly topicCount: number
  /** By bytes, largest first. */
  readonly largest: readonly (StoredSize & { readonly topic: string })[]
}

export interface TopicPage {
  /** In order of first appearance in their logs. A filtered page may be short even if more follow. */
  readonly topics: readonly StoredTopic[]
  /** Where the next page begins; undefined on the last one. */
  readonly next: string | undefined
}

export interface TopicDirectory {
  /** Rejects with invalid if `after` is not a valid cursor. */
  topicPage(after: string | undefined, limit: number, filter: string): Promise<TopicPage>
  /** One level of the topic tree, with each topic's last stored message. Internal topics are left out. */
  topicLevel(range: LevelRange): Promise<readonly TopicChild[]>
  /** Scans the topic's index in each log that holds it. A moved topic may be in several. */
  measureTopic(topic: string): Promise<readonly MeasuredTopic[]>
  /** Adds up and ranks the topics that match; '' is every topic. Returns within seconds, and a later call continues an incomplete result. */
  topicSizes(filter: string): Promise<Measured<TopicSizes>>
  /** Removes all stored messages of the topic. False when there are none. */
  deleteTopic(topic: string): Promise<boolean>
}

export type MeasuredTopic = StoredTopic & { readonly size: TopicSize }

/** Every node has memory logs of its own, which the methods of `TopicDirectory` leave out. */
export interface LocalTopics extends TopicDirectory {
  /** Measures the topic in this node's memory logs, and with `deletes` removes its messages there. */
  inMemory(topic: string, deletes: boolean): Promise<readonly MeasuredTopic[]>
}
