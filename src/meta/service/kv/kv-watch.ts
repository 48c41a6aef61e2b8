// SPDX-License-Identifier: Apache-2.0
// A pull-based watch on the key-value table. Revisions are read on demand from the local replica.

import { assert } from '#base/assert'
import type { KvEvent, KvRevision, KvWatch, KvWatchMessage, KvWatchRequest } from '#contract/client/kv-client'
import type { IdleWatcher, KvChange, KvHistory } from './kv-history.ts'
import { isInSpan } from './span-index.ts'

/** Unrelated revisions after which a progress message is sent. Far fewer than the history retains, so that a reader can resume. */
const PROGRESS_REVISIONS = 32

export interface KvWatchOptions {
  /** Resolves with the revision after which the watch starts. */
  readonly start: () => Promise<KvRevision>
  /** Returns the error to throw to the reader if the watch must end. */
  readonly failure: () => Error | undefined
  readonly onClose: (watch: KvWatcher) => void
}

export class KvWatcher implements KvWatch {
  readonly #history: KvHistory
  readonly #request: KvWatchRequest
  readonly #options: KvWatchOptions
  /** The last revision examined; undefined before the start. */
  #seen: KvRevision | undefined
  /** The last revision reported to the reader. */
  #reported = 0
  #page: readonly KvChange[] = []
  #at = 0
  #state: 'open' | 'closed' = 'open'
  #reading = false
  #idle: IdleWatcher | undefined

  constructor(history: KvHistory, request: KvWatchRequest, options: KvWatchOptions) {
    this.#history = history
    this.#request = request
    this.#options = options
  }

  async next(): Promise<KvWatchMessage | undefined> {
    assert(!this.#reading, 'a watch has one reader')
    this.#reading = true
    try {
      return await this.#next()
    } finally {
      this.#reading = false
    }
  }

  close(): void {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    this.interrupt()
    this.#options.onClose(this)
  }

  /** Wakes a waiting reader so that it checks `failure`. */
  interrupt(): void {
    if (this.#idle !== undefined) this.#history.unpark(this.#idle)
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<KvWatchMessage> {
    try {
      for (let message = await this.next(); message !== undefined; message = await this.next()) yield message
    } finally {
      this.close()
    }
  }

  async #next(): Promise<KvWatchMessage | undefined> {
    if (this.#seen === undefined && this.#state === 'open') {
      this.#seen = await this.#options.start()
      return this.#progress(this.#seen)
    }
    for (;;) {
      const failure = this.#options.failure()
      if (failure !== undefined) throw failure
      if (this.#state === 'closed') return undefined
      const change = this.#page[this.#at++]
      const message = change === undefined ? await this.#nextPage(this.#seen ?? 0) : this.#messageOf(change)
      if (message !== undefined) return message
    }
  }

  /** Loads the next page, or waits until the span may have changed. */
  async #nextPage(seen: KvRevision): Promise<KvWatchMessage | undefined> {
    const page = await this.#history.read(seen + 1)
    if (page.kind === 'compacted') {
      this.close()
      return page
    }
    this.#page = page.changes
    this.#at = 0
    if (page.changes.length > 0 || this.#state === 'closed' || this.#options.failure() !== undefined) return undefined
    const progressAt = this.#request.skipsProgress ? undefined : Math.max(seen + 1, this.#reported + PROGRESS_REVISIONS)
    this.#seen = await new Promise<KvRevision>((wake) => {
      this.#idle = { span: this.#request, seen, progressAt, wake }
      this.#history.park(this.#idle)
    })
    return undefined
  }

  #messageOf({ revision, events }: KvChange): KvWatchMessage | undefined {
    assert(revision === (this.#seen ?? 0) + 1, 'a watch reports revisions in order and without a gap')
    this.#seen = revision
    const { previousValues = false } = this.#request
    const own = events.filter(({ item }) => isInSpan(item.key, this.#request))
    if (own.length === 0) return revision - this.#reported >= PROGRESS_REVISIONS ? this.#progress(revision) : undefined
    this.#reported = revision
    return { kind: 'events', revision, events: previousValues ? own : own.map(withoutPrevious) }
  }

  #progress(revision: KvRevision): KvWatchMessage {
    this.#reported = revision
    return { kind: 'progress', revision }
  }
}

const withoutPrevious = ({ kind, item }: KvEvent): KvEvent => ({ kind, item, previous: undefined })
