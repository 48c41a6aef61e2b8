// SPDX-License-Identifier: Apache-2.0
// The topic table in the meta service. Changes use optimistic concurrency over the whole table, so none is lost and limits are exact
// (D-820).

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isCount, isString, objectOf, optional } from '#base/text/json-shape'
import type { ClusterTables, SerialTable } from '#contract/client/cluster/cluster-table'
import { KV_LIMITS } from '#contract/client/kv-client'
import { Refusal } from './refusal.ts'
import { SETTINGS_LENGTH_MAX } from './setting/topic-settings.ts'
import { type TopicEntry, TopicIndex } from './topic-index.ts'

/** Computes a topic's new entry; undefined deletes it. Must be pure, as it may be retried. */
export type Decision = (entries: Omit<TopicIndex, 'set'>) => TopicEntry | undefined | Refusal

type Outcome = ReturnType<Decision>

interface Change {
  readonly name: string
  readonly decide: Decision
  readonly resolve: (outcome: Outcome) => void
  readonly reject: (error: unknown) => void
}

export const TOPIC_TABLE = 'kafka-topics'

const READ_DEADLINE_MS = 3_000
/** Leaves space for the name, the id and a hold. */
const CHANGES_PER_COMMIT = Math.floor(KV_LIMITS.transactionBytesMax / (SETTINGS_LENGTH_MAX + 1024))
const WAITING_MAX = 20_000
/** Each failed attempt means that another node has succeeded. */
const ATTEMPTS_MAX = 100

export class TopicTable {
  readonly #table: SerialTable<TopicEntry>
  readonly #index = new TopicIndex()
  readonly #waiting: Change[] = []
  #isCommitting = false
  #refresh: Promise<void> | undefined
  #nextRefresh: Promise<void> | undefined

  constructor(tables: Pick<ClusterTables, 'serialTable'>) {
    this.#table = tables.serialTable(TOPIC_TABLE, readEntry)
  }

  get partitionCount(): number {
    return this.#index.partitionCount('independent') + this.#index.partitionCount('shared')
  }

  get entries(): ReadonlyMap<string, TopicEntry> {
    return this.#table.entries
  }

  /** False while a newer version has written topics that this one can't read. */
  get isComplete(): boolean {
    return this.#table.isComplete
  }

  watch(follower: (changed: readonly string[]) => void): Promise<void> {
    return this.#table.watch((changed) => {
      for (const name of changed) this.#index.set(name, this.entries.get(name))
      follower(changed)
    })
  }

  /** Callers share reads of the metadata, but never one that had begun before their call. */
  upToDate(): Promise<void> {
    if (this.#refresh === undefined) {
      this.#refresh = this.#table.upToDate(READ_DEADLINE_MS).finally(() => {
        this.#refresh = undefined
      })
      return this.#refresh
    }
    const again = (): Promise<void> => {
      this.#nextRefresh = undefined
      return this.upToDate()
    }
    this.#nextRefresh ??= this.#refresh.then(again, again)
    return this.#nextRefresh
  }

  /** Resolves once `entries` reflects the decision. Queued changes share a commit. Rejects if the write fails. */
  change(name: string, decide: Decision): Promise<Outcome> {
    if (this.#waiting.length >= WAITING_MAX) {
      return Promise.reject(new PlatformError(ERROR_CODES.quotaExceeded, `${WAITING_MAX} changes of topics are waiting; try again later`))
    }
    return new Promise((resolve, reject) => {
      this.#waiting.push({ name, decide, resolve, reject })
      if (!this.#isCommitting) void this.#commitAll()
    })
  }

  async #commitAll(): Promise<void> {
    this.#isCommitting = true
    while (this.#waiting.length > 0) {
      const changes = this.#waiting.splice(0, CHANGES_PER_COMMIT)
      try {
        const outcomes = await this.#commit(changes)
        for (const [at, { resolve }] of changes.entries()) resolve(outcomes[at])
      } catch (error) {
        // Fail the queue too, or each batch would wait out the same timeout.
        for (const { reject } of [...changes, ...this.#waiting.splice(0)]) reject(error)
      }
    }
    this.#isCommitting = false
  }

  async #commit(changes: readonly Change[]): Promise<readonly Outcome[]> {
    // Catch up first: a rejection writes nothing, so no conflict would reveal stale state.
    await this.upToDate()
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const draft = new TopicIndex(this.#index)
      const writes = new Map<string, TopicEntry | undefined>()
      const outcomes = changes.map(({ name, decide }) => {
        const outcome = decide(draft)
        if (outcome instanceof Refusal || outcome === draft.get(name)) return outcome
        draft.set(name, outcome)
        writes.set(name, outcome)
        return outcome
      })
      if (writes.size === 0 || (await this.#table.commit(writes))) return outcomes
    }
    throw new PlatformError(ERROR_CODES.proposalDropped, 'other nodes keep changing topics; try again later')
  }
}

const isLayout = optional(objectOf({ set: isString, logs: (logs) => isCount(logs) && logs !== 0 }))

function readEntry(value: unknown): TopicEntry | undefined {
  const { id, partitionCount, replicas, shared, settings } = (value ?? {}) as Partial<Record<keyof TopicEntry, unknown>>
  const hasSettings = typeof settings === 'object' && settings !== null && Object.values(settings).every((one) => typeof one === 'string')
  const isEntry = typeof id === 'string' && Number.isInteger(partitionCount) && (replicas === undefined || Number.isInteger(replicas))
  return isEntry && hasSettings && isLayout(shared) ? (value as TopicEntry) : undefined
}
