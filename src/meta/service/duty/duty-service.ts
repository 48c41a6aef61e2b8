// SPDX-License-Identifier: Apache-2.0
// Implements a tenant's DutyClient by reading the data groups' indexes, on local or remote replicas.
import { scanPages } from '#base/collection/kv-pages'
import type { DelayedEntry } from '#contract/client/delayed-client'
import type {
  DueQueue,
  DutyClient,
  DutyRows,
  DutyTable,
  NoticeKind,
  NoticeListener,
  SessionRef,
  SessionTimer,
  TenantRows,
} from '#contract/client/duty-client'
import type { BrokerIdentity } from '#contract/record/session'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import { decodeSessionRef, dueOfKey, type IndexSummary } from '../../codec/index-codec.ts'
import type { SteadyClock } from '../../controller/clock/steady-clock.ts'
import { delayedEntryOf } from '../delayed-service.ts'
import type { DataIndexes } from './data-indexes.ts'
import { DueScan } from './due-scan.ts'
import type { IndexedGroup } from './indexed-group.ts'
import { NoticeReader } from './notice-reader.ts'

const hasRows = (summary: Readonly<IndexSummary>, table: DutyTable): boolean =>
  (table === 'owners' ? summary.owners.length : summary[table].count) > 0

export class DutyService implements DutyClient {
  readonly clock: SteadyClock
  readonly sessionTimers: DueQueue<SessionTimer>
  readonly delayedMessages: DueQueue<DelayedEntry>
  readonly #indexes: DataIndexes
  readonly #tenant: TenantId
  readonly #followers: { stop(): void }[] = []
  /** Undefined until the summaries are watched. */
  #waiters: Map<() => void, DutyTable> | undefined
  #isStopped = false

  constructor(indexes: DataIndexes, tenant: TenantId) {
    this.#indexes = indexes
    this.#tenant = tenant
    this.clock = indexes.clock
    this.sessionTimers = new DueScan(indexes.groups, {
      summary: (group) => group.summaryOf(tenant).timers,
      rows: ({ keys }) => keys.timers(tenant),
      decode: ({ key, value }) => ({ ...decodeSessionRef(value), dueMs: dueOfKey(key) }),
    })
    this.delayedMessages = new DueScan(indexes.initial, {
      summary: (group) => group.summaryOf(tenant).delayed,
      rows: ({ client }) => client.keys.delayedHeads(tenant),
      decode: delayedEntryOf,
    })
  }

  /** Idempotent. A tenant can start long after the node, just when it has stopped on another one, so it does not wait for a poll. */
  start(): Promise<void> {
    const started = this.#indexes.start()
    return this.#tenant === DEFAULT_TENANT ? started : started.then(() => this.#indexes.catchUp())
  }

  /** Ends the notices. */
  stop(): void {
    this.#isStopped = true
    for (const follower of this.#followers.splice(0)) follower.stop()
  }

  offlineCount(): number {
    return this.#indexes.sum(this.#tenant, ({ offline }) => offline)
  }

  owners(): readonly BrokerIdentity[] {
    const owners = new Map<string, BrokerIdentity>()
    for (const group of this.#indexes.groups)
      if (group.hasDuties())
        for (const { node, bootEpoch } of group.summaryOf(this.#tenant).owners) owners.set(`${node}.${bootEpoch}`, { node, bootEpoch })
    return [...owners.values()]
  }

  rowsOf(table: DutyTable): DutyRows {
    return {
      isEmpty: () => !this.#indexes.groups.some((group) => hasRows(group.summaryOf(this.#tenant), table)),
      onceFilled: (listener) => {
        if (this.#isStopped) return
        this.#waiters ??= this.#watchSummaries()
        this.#waiters.set(listener, table)
      },
    }
  }

  versionOf(rows: TenantRows): string {
    return this.#indexes.versionOf(rows, this.#tenant)
  }

  #watchSummaries(): Map<() => void, DutyTable> {
    const waiters = new Map<() => void, DutyTable>()
    const stop = this.#indexes.visitAll((group) => {
      const wake = (): void => {
        const summary = group.summaryOf(this.#tenant)
        for (const [listener, table] of waiters) if (hasRows(summary, table) && waiters.delete(listener)) listener()
      }
      this.#followers.push({ stop: group.listen(this.#tenant, wake) })
    })
    this.#followers.push({ stop })
    return waiters
  }

  async *sessionsOf(owner: BrokerIdentity): AsyncGenerator<readonly SessionRef[], void> {
    for (const { client, keys, hasDuties } of this.#indexes.groups) {
      if (!hasDuties()) continue
      await client.barrier()
      for await (const page of scanPages(client.kv, keys.ownedBy(this.#tenant, owner)))
        yield page.map(({ value }) => decodeSessionRef(value))
    }
  }

  /** A group that a split creates later is followed from its first notice on. */
  follow(kind: NoticeKind, node: number, listener: NoticeListener): () => Promise<void> {
    const readers: NoticeReader[] = []
    const read = (group: IndexedGroup): void => {
      const reader = new NoticeReader(group, this.#tenant, kind, node, listener)
      readers.push(reader)
      this.#followers.push(reader)
    }
    if (!this.#isStopped) this.#followers.push({ stop: this.#indexes.visitAll(read) })
    return async () => void (await Promise.all(readers.map((reader) => reader.catchUp())))
  }
}
