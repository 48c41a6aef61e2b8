// SPDX-License-Identifier: Apache-2.0
// The topics of stored messages, for those who operate the platform. Logs in memory keep no list of theirs.
import type { LogDescription, Position } from '../engine-client.ts'

export interface StoredTopic {
  readonly topic: string
  readonly log: LogDescription
  /** No message of the topic lies after it. */
  readonly lastOffset: Position
}

/** What is stored of a topic in one log. */
export interface TopicSize {
  readonly messages: number
  /** Before compression. */
  readonly bytes: number
  /** Not all of it was counted: there is too much, or some of it is damaged. */
  readonly isMore: boolean
}

export interface TopicPage {
  /** In the order in which their logs got to know them. With a filter there may be fewer than were asked for although more follow. */
  readonly topics: readonly StoredTopic[]
  /** Where the next page begins; undefined on the last one. */
  readonly next: string | undefined
}

export interface TopicDirectory {
  /** Rejects with invalid for an `after` that is no `next`. */
  topicPage(after: string | undefined, limit: number, filter: string): Promise<TopicPage>
  /** Everywhere it is stored: a topic that was moved may be in several logs. Goes through the index of the topic, to count what there is. */
  measureTopic(topic: string): Promise<readonly (StoredTopic & { readonly size: TopicSize })[]>
  /** Removes all stored messages of the topic. False when there are none. */
  deleteTopic(topic: string): Promise<boolean>
}
