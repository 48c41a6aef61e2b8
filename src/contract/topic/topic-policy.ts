// SPDX-License-Identifier: Apache-2.0
// One version of the settings of all topics, and the rules by which rows, archives, Kafka configs and defaults combine (D-2700).

import { FilterList } from '#base/collection/filter-list'
import type { TopicRow } from '#base/config/topic-table'
import { covers, filterLevels } from '#base/filter-relation'
import { hasWildcard } from '#base/topic-filter'
import type { Redundancy } from '../client/cluster/log-catalogue.ts'
import type { StorageModel, StorageType } from '../client/engine-client.ts'
import { copiesFor } from '../client/stripe-set.ts'
import { higher, type Limit, lower, NO_LIMIT, SETTING_KEYS, type SettingKey, type Source } from './limit.ts'
import { isSparkplug, type OrderBy, SPARKPLUG } from './order-key.ts'
import { DEFAULT_KEYS, type PolicyInputs, type PolicyRow, type RetentionKey, type TopicDefaults } from './policy-inputs.ts'

/** Keys that are valid only in certain combinations. A row that sets one of a group inherits none of it. */
export const KEY_GROUPS: readonly (readonly SettingKey[])[] = [
  ['storage', 'archive', 'keepLocal'],
  ['replicas', 'copies'],
]

/** What a Kafka topic's own configs add to its settings. */
export interface Partitions {
  /** Undefined unless the topic sets `retention.ms`; Infinity for -1. */
  readonly retentionMs?: number | undefined
  /** Shared, compacted and memory partitions are not archived. */
  readonly isShared?: boolean
  readonly isInMemory?: boolean
  readonly isCompacted?: boolean
  /** Set while the removal of configs is held: the former `retention.ms`, and whether `cleanup.policy` is the former one. */
  readonly held?: { readonly id: string; readonly retentionMs: number | undefined; readonly hasPolicy: boolean } | undefined
}

export interface PartitionedTopic extends Partitions {
  readonly name: string
  /** Per partition; Infinity for no limit. */
  readonly retentionBytes: number
  /** Whether `cleanup.policy` has "delete", without which no age or size limit applies. */
  readonly expires: boolean
  /** Undefined unless the topic was created with a replication factor. */
  readonly replicas: number | undefined
}

/** The kind of log that holds a message. One name can have messages in all three. */
export type LogKind = StorageModel | Partitions

type LimitKey = RetentionKey | 'keepLocal' | 'maxMessages' | 'messageExpiry'

/** Whether a matching row ends the search for a key. */
const decides = (row: PolicyRow, key: SettingKey): boolean =>
  row.inherit !== true || (KEY_GROUPS.find((group) => group.includes(key)) ?? [key]).some((member) => row[member] !== undefined)

/** Identifies a row across versions. A name has no space. */
export const rowId = ({ name, filter }: PolicyRow): string => name ?? ` ${filter}`

export class TopicPolicy {
  readonly inputs: PolicyInputs
  /** The settings of every topic that matches no row. */
  readonly unmatched: ResolvedTopic
  readonly #rows: FilterList<PolicyRow>
  #byId: ReadonlyMap<string, PolicyRow> | undefined

  constructor(inputs: PolicyInputs) {
    this.inputs = inputs
    this.unmatched = new ResolvedTopic(this, [])
    this.#rows = new FilterList(inputs.rows)
  }

  /** For a filter, only the rows that cover all of it count. */
  resolve(topicOrFilter: string): ResolvedTopic {
    let rows = this.#rows.all(topicOrFilter)
    if (rows.length > 0 && hasWildcard(topicOrFilter))
      rows = [...new Set(rows)].filter(({ filter }) => covers(filterLevels(filter), filterLevels(topicOrFilter)))
    if (rows.length === 0) return this.unmatched
    const last = rows.findIndex(({ inherit }) => inherit !== true)
    return new ResolvedTopic(this, last < 0 ? rows : rows.slice(0, last + 1))
  }

  /** The levels of the ordering key of a topic or region, ascending. Undefined if each topic is ordered only in itself. */
  orderOf(topic: string, settings = this.resolve(topic)): OrderBy | undefined {
    return settings.ownOrder ?? (isSparkplug(topic) && settings.value('model') !== 'independent' ? SPARKPLUG.orderBy : undefined)
  }

  /** The rows in which the first match gives a topic's value of `key`. */
  rowsDeciding(key: SettingKey): readonly PolicyRow[] {
    return this.inputs.rows.filter((row) => decides(row, key))
  }

  /** This policy's version of a row of another. */
  versionOf(row: PolicyRow): PolicyRow | undefined {
    this.#byId ??= new Map(this.inputs.rows.toReversed().map((own) => [rowId(own), own]))
    return this.#byId.get(rowId(row))
  }
}

export class ResolvedTopic {
  readonly policy: TopicPolicy
  /** The matching rows, up to the first that does not inherit. */
  readonly rows: readonly PolicyRow[]

  constructor(policy: TopicPolicy, rows: readonly PolicyRow[]) {
    this.policy = policy
    this.rows = rows
  }

  /** The row that sets the key, or that leaves it to the default. */
  deciderOf(key: SettingKey): PolicyRow | undefined {
    for (const row of this.rows) if (decides(row, key)) return row
    return undefined
  }

  /** Undefined unless a row sets it. */
  own<Key extends SettingKey>(key: Key): TopicRow[Key] | undefined {
    return this.deciderOf(key)?.[key]
  }

  /** Every key that the rows give a value. */
  get merged(): Partial<TopicRow> {
    return Object.fromEntries(SETTING_KEYS.flatMap((key) => (this.own(key) === undefined ? [] : [[key, this.own(key)]])))
  }

  value<Key extends 'storage' | 'model' | 'offline' | 'storeQos0'>(key: Key): NonNullable<TopicRow[Key]> | TopicDefaults[Key] {
    return this.own(key) ?? this.policy.inputs.defaults[key]
  }

  sourceOf(key: SettingKey): Source {
    const row = this.deciderOf(key)
    if (row?.[key] !== undefined) return { kind: 'row', row, key }
    return key in DEFAULT_KEYS ? { kind: 'default', key: key as keyof TopicDefaults } : NO_LIMIT.source
  }

  /** The type of the topic's log. A segment log has the pointers of an external topic, and a memory topic that must be durable. */
  logStorage(mustBeDurable: boolean): StorageType {
    const storage = this.value('storage')
    return storage === 'external' || (mustBeDurable && storage === 'memory') ? 'segment' : storage
  }

  /** The ordering key that the rows set, as in `TopicPolicy.orderOf`. */
  get ownOrder(): OrderBy | undefined {
    return this.value('model') === 'independent' ? undefined : this.own('orderBy')?.toSorted((a, b) => a - b)
  }

  /** The archive that takes the payloads directly, if any. */
  get externalArchive(): string | undefined {
    return this.own('storage') === 'external' ? this.own('archive') : undefined
  }

  /** `chosen` is the replication factor that a Kafka topic was created with. */
  redundancy(chosen?: number): Redundancy {
    const { defaults } = this.policy.inputs
    const replicas = chosen ?? this.own('replicas') ?? defaults.replicas
    return { replicas, copies: copiesFor(replicas, this.own('copies') ?? defaults.copies) }
  }

  /** Undefined unless a row sets it. */
  ownLimit(key: LimitKey): Limit | undefined {
    const value = this.own(key)
    return value ? { value, source: this.sourceOf(key) } : undefined
  }

  defaultLimit(key: RetentionKey | 'offlineAge' | 'offlineMessages'): Limit {
    return { value: this.policy.inputs.defaults[key] || NO_LIMIT.value, source: { kind: 'default', key } }
  }

  isArchivedIn(log: LogKind): boolean {
    return this.own('archive') !== undefined && canArchive(log)
  }

  /** The age at which archived messages expire. `formerArchive` counts for a topic that has packs there, and no archive any more. */
  archivedAge(formerArchive?: string): Limit {
    const name = this.own('archive') ?? formerArchive
    const archive = this.policy.inputs.archives.find((known) => known.name === name)
    if (archive?.maxAge === undefined) return this.ownLimit('maxAge') ?? NO_LIMIT
    return this.ownLimit('maxAge') ?? { value: archive.maxAge || NO_LIMIT.value, source: { kind: 'archive', name: archive.name } }
  }

  /** The age at which a message is gone for good. */
  age(log: LogKind): Limit {
    if (typeof log === 'object') {
      const { id: heldBy, retentionMs } = log.held ?? {}
      const age = this.#partitionAge(log)
      return heldBy === undefined || retentionMs === undefined
        ? age
        : higher(age, { ...this.#partitionAge({ ...log, retentionMs }), heldBy })
    }
    if (this.isArchivedIn(log)) return this.archivedAge()
    return this.ownLimit('maxAge') ?? this.defaultLimit('maxAge')
  }

  /** `unread` as a limit on the unread messages that outlast the default limits, so that a hold treats it like any other: none, or 0. */
  unread(): Limit {
    const isDeleted = (this.own('unread') ?? this.policy.inputs.defaults.unread) === 'delete'
    return { value: isDeleted ? 0 : NO_LIMIT.value, source: this.sourceOf('unread') }
  }

  /** The age at which even an unread message is gone for good. */
  unreadAge(log: LogKind): Limit {
    const { source } = typeof log === 'object' ? this.#partitionAge(log) : this.age(log)
    return source.kind === 'default' && this.unread().value > 0 ? NO_LIMIT : this.age(log)
  }

  /** The size of the topic beyond which its oldest messages are gone for good. Shared logs also have a joint limit. */
  size(log: StorageModel): Limit {
    if (this.isArchivedIn(log)) return NO_LIMIT
    return this.ownLimit('maxBytes') ?? (log === 'shared' ? NO_LIMIT : this.defaultLimit('maxBytes'))
  }

  /** As `unreadAge`. */
  unreadSize(log: StorageModel): Limit {
    const size = this.size(log)
    return size.source.kind === 'default' && this.unread().value > 0 ? NO_LIMIT : size
  }

  #partitionAge(partitions: Partitions): Limit {
    const isArchived = this.isArchivedIn(partitions)
    const maxAge = isArchived ? this.archivedAge() : (this.ownLimit('maxAge') ?? NO_LIMIT)
    if (isArchived && this.externalArchive === undefined) return maxAge
    const retention = retentionLimitOf(partitions)
    if (maxAge === NO_LIMIT) return retention ?? this.defaultLimit('maxAge')
    return retention === undefined ? maxAge : lower(retention, maxAge)
  }
}

export const canArchive = (log: LogKind): boolean => typeof log !== 'object' || !(log.isShared || log.isCompacted || log.isInMemory)

export const retentionLimitOf = ({ retentionMs }: Partitions): Limit | undefined =>
  retentionMs === undefined ? undefined : { value: retentionMs, source: { kind: 'kafka', key: 'retention.ms' } }
