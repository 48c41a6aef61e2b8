// SPDX-License-Identifier: Apache-2.0
// The topics with the totals and the name index that changes are validated against, so that no change scans the table.
import type { SharedLayout } from '#contract/client/shared-partition-client'
import type { ConfigHold, TopicOverrides } from './setting/topic-settings.ts'
import type { MirrorOrigin, Unfinished } from './topic.ts'

/** Stored under the name of its topic. */
export interface TopicEntry {
  readonly id: string
  readonly partitionCount: number
  /** 1, 3 or 5; absent for the default. */
  readonly replicas?: number
  /** Counts the changes of `replicas`. Since data format 10. */
  readonly factorRevision?: number
  /** Set if the partitions share their logs. Since data format 9. */
  readonly shared?: SharedLayout
  readonly settings: TopicOverrides
  readonly held?: ConfigHold
  /** Needs the feature `copiedTopics`. */
  readonly unfinished?: Unfinished
  /** Needs the feature `kafkaMirror`. */
  readonly mirror?: MirrorOrigin
}

export type TopicModel = 'independent' | 'shared'

export const modelOf = ({ shared }: { readonly shared?: SharedLayout | undefined }): TopicModel =>
  shared === undefined ? 'independent' : 'shared'

export class TopicIndex {
  readonly #base: TopicIndex | undefined
  /** In a draft, undefined hides an entry of the base. */
  readonly #entries = new Map<string, TopicEntry | undefined>()
  /** Each name with a '.' or a '_', by `spellingOf`. Valid only while the name has an entry. */
  readonly #bySpelling = new Map<string, string>()
  readonly #partitions: Record<TopicModel, number>

  /** With `base`, this is a draft of changes to it, during which the base must not change. */
  constructor(base?: TopicIndex) {
    this.#base = base
    this.#partitions = base === undefined ? { independent: 0, shared: 0 } : { ...base.#partitions }
  }

  get(name: string): TopicEntry | undefined {
    return this.#entries.has(name) ? this.#entries.get(name) : this.#base?.get(name)
  }

  /** Undefined deletes the entry. */
  set(name: string, entry: TopicEntry | undefined): void {
    const before = this.get(name)
    if (before !== undefined) this.#partitions[modelOf(before)] -= before.partitionCount
    if (entry !== undefined) this.#partitions[modelOf(entry)] += entry.partitionCount
    if (entry === undefined && this.#base === undefined) this.#entries.delete(name)
    else this.#entries.set(name, entry)
    const spelling = spellingOf(name)
    if (entry !== undefined && spelling.includes('_')) this.#bySpelling.set(spelling, name)
    else if (this.#bySpelling.get(spelling) === name) this.#bySpelling.delete(spelling)
  }

  partitionCount(model: TopicModel): number {
    return this.#partitions[model]
  }

  /** The topic whose name differs from this one at most in '.' and '_'. */
  alikeOf(name: string): string | undefined {
    const alike = this.#bySpelling.get(spellingOf(name)) ?? this.#base?.alikeOf(name)
    return alike !== undefined && this.get(alike) !== undefined ? alike : undefined
  }
}

const spellingOf = (name: string): string => name.replaceAll('.', '_')
