// SPDX-License-Identifier: Apache-2.0
// Answers every question about a topic's settings and limits. It is immutable, so its identity tells a consumer when to drop its caches.
//
// While a change is held, the policy from before it stays beside the current one, and each limit is the higher of the two unless the
// operator asked for the lower. Settings that delete nothing always come from the current policy.
import type { Config } from '#base/config/schema'
import type { StorageModel } from '../client/engine-client.ts'
import { higher, type Limit, lower, NO_LIMIT } from './limit.ts'
import { changedFilters, filtersOf, isRequested } from './policy-difference.ts'
import { inputsOf, type PolicyRow, type RetentionKey, type TopicDefaults } from './policy-inputs.ts'
import { regionsOf } from './regions.ts'
import { canArchive, type LogKind, type Partitions, ResolvedTopic, retentionLimitOf, TopicPolicy } from './topic-policy.ts'

export interface HeldPolicy {
  readonly id: string
  /** The policy before the change. */
  readonly policy: TopicPolicy
  /** The policy that the change has left, which limits the hold to its own side effects. By default the current one. */
  readonly after?: TopicPolicy
}

/** The id of a change that this node has seen, and that is not recorded yet. */
export const PENDING = 'pending'

/** The first rule that matches a topic names its archive. */
export interface ArchiveRule {
  readonly filter: string
  readonly archive?: string | undefined
}

export class TopicResolver {
  readonly policy: TopicPolicy
  /** The oldest first. */
  readonly holds: readonly HeldPolicy[]
  /** Covers the topics that had `copies = 1` under earlier settings. */
  readonly formerOneCopy: readonly string[]
  readonly #policies: readonly TopicPolicy[]
  #heldArchiving: readonly ArchiveRule[] | 'unknown' | undefined

  constructor(policy: TopicPolicy, holds: readonly HeldPolicy[] = [], formerOneCopy: readonly string[] = []) {
    this.policy = policy
    this.holds = holds
    this.formerOneCopy = formerOneCopy
    this.#policies = [policy, ...holds.map((hold) => hold.policy)]
  }

  /** For the time until the stored settings are loaded. */
  static ofConfig(config: Config): TopicResolver {
    return new TopicResolver(new TopicPolicy(inputsOf(config)))
  }

  get rows(): readonly PolicyRow[] {
    return this.policy.inputs.rows
  }

  get defaults(): TopicDefaults {
    return this.policy.inputs.defaults
  }

  /** The current settings of a topic, or of a region. Take limits from the methods below, which include the holds. */
  resolve(topic: string): ResolvedTopic {
    return this.policy.resolve(topic)
  }

  /** See `regionsOf`. */
  regionsWithin(filters: Iterable<string>): readonly string[] | undefined {
    return regionsOf(filters, filtersOf([...this.#policies, ...this.holds.flatMap(({ after }) => after ?? [])]))
  }

  /** `engine.retention`, which applies to a shared log as a whole, except for its long-lived topics. */
  sharedLimit(key: RetentionKey): Limit {
    // Topics that a hold should keep archiving cannot be selected, so their messages stay where they are.
    if (this.#heldArchiveRules() === 'unknown') return NO_LIMIT
    return this.#limit(undefined, (settings) => settings.defaultLimit(key))
  }

  /** The age at which a message is gone for good. */
  age(topic: string, log: LogKind): Limit {
    const age = this.#limit(topic, (settings) => settings.age(log))
    if (!canArchive(log) || this.archiveOf(topic) === undefined) return age
    const limit = lower(age, this.archivedAge(topic))
    // An archived age between the current age and the held one applies only until that hold ends.
    const heldBy = limit.heldBy ?? (limit.value > this.resolve(topic).age(log).value ? age.heldBy : undefined)
    return heldBy === undefined ? limit : { ...limit, heldBy }
  }

  /** Whether the default limits and low disk space spare the messages that a durable reader is owed. */
  keepsUnread(topic: string): boolean {
    return this.unread(topic).value > 0
  }

  /** False if `keepsUnread` is true of every topic. */
  get deletesAnyUnread(): boolean {
    return this.defaults.unread === 'delete' || this.rows.some(({ unread }) => unread === 'delete')
  }

  /** `keepsUnread` with its source. See `ResolvedTopic.unread`. */
  unread(topic: string): Limit {
    return this.#limit(topic, (settings) => settings.unread())
  }

  /** The age at which even an unread message is gone for good. No lower than `age`. */
  unreadAge(topic: string, log: LogKind): Limit {
    const age = this.age(topic, log)
    if (!this.keepsUnread(topic) || (typeof log === 'object' && log.isInMemory)) return age
    const own = this.#limit(topic, (settings) => settings.unreadAge(log))
    return higher(age, canArchive(log) && this.archiveOf(topic) !== undefined ? lower(own, this.archivedAge(topic)) : own)
  }

  /** Whether a topic's messages outlive the default limits of shared logs. */
  isLongLived(topic: string): boolean {
    return this.age(topic, 'shared').value > this.sharedLimit('maxAge').value
  }

  /** The size of a topic beyond which its oldest messages are gone for good. */
  size(topic: string, log: StorageModel): Limit {
    return this.#limit(topic, (settings) => settings.size(log))
  }

  /** As `unreadAge`, for `size`. */
  unreadSize(topic: string, log: StorageModel): Limit {
    const size = this.size(topic, log)
    return this.keepsUnread(topic)
      ? higher(
          size,
          this.#limit(topic, (settings) => settings.unreadSize(log)),
        )
      : size
  }

  /** The age at which a log removes a topic's records, which for an archived topic are copies. */
  localAge(topic: string, log: StorageModel | Partitions): Limit {
    const settings = this.resolve(topic)
    if (!settings.isArchivedIn(log)) return this.age(topic, log)
    if (typeof log !== 'object') return this.sharedLimit('maxAge')
    return settings.externalArchive === undefined ? (retentionLimitOf(log) ?? this.sharedLimit('maxAge')) : this.age(topic, log)
  }

  /**
   * Whether a held change has begun to archive a topic for a shorter time than it was kept. The archive deletes at that age even after
   * an undo, so the logs must keep their copies. A partition may have had any retention.
   */
  holdsLocalCopies(topic: string, isPartition: boolean): boolean {
    if (this.archivedAge(topic).heldBy === undefined) return false
    const ageMs = this.resolve(topic).archivedAge().value
    return this.holds.some(({ policy }) => {
      const before = policy.resolve(topic)
      return before.own('archive') === undefined && (isPartition || before.age(before.value('model')).value > ageMs)
    })
  }

  /** As `localAge`. */
  localSize(topic: string, log: StorageModel): Limit {
    return log === 'independent' && this.resolve(topic).isArchivedIn(log) ? this.sharedLimit('maxBytes') : this.size(topic, log)
  }

  /**
   * The age at which a topic's archived messages expire. `formerArchive` counts if the topic has no archive any more. Its packs then last
   * at least as long as its local copies, because a record that was packed once is not packed again when the topic gets another archive.
   */
  archivedAge(topic: string, formerArchive?: string): Limit {
    if (this.resolve(topic).own('archive') !== undefined) return this.#limit(topic, (settings) => settings.archivedAge())
    const localAge = this.#limit(topic, (settings) => settings.age('shared'))
    return higher(
      this.#limit(topic, (settings) => settings.archivedAge(formerArchive)),
      localAge,
    )
  }

  /** No lower than `archivedAge` of any topic under the filters. For when they have too many regions to ask about each. */
  archivedAgeBound(filters: readonly string[], formerArchive: string): number {
    let bound = this.#limit(undefined, (settings) => settings.defaultLimit('maxAge')).value
    if (filters.length === 0) return Math.max(bound, this.#limit(undefined, (settings) => settings.archivedAge(formerArchive)).value)
    for (const policy of this.#policies) {
      const { rows } = policy.inputs
      const candidates = [...filters.map((filter) => policy.resolve(filter)), ...rows.map((row) => new ResolvedTopic(policy, [row]))]
      for (const settings of candidates) bound = Math.max(bound, settings.archivedAge(formerArchive).value)
    }
    return bound
  }

  /** A limit on what is delivered, which only rows set. */
  deliveryLimit(topic: string, key: 'maxAge' | 'maxMessages' | 'messageExpiry'): Limit {
    return this.#limit(topic, (settings) => settings.ownLimit(key) ?? NO_LIMIT)
  }

  /**
   * A hold continues the archiving that its change has ended, or the default retention would take the messages that are not packed yet.
   * An external topic has no such messages, so naming another storage leaves its store at once: the store may be down.
   */
  archiveOf(topic: string): string | undefined {
    const current = this.resolve(topic)
    let archive = current.own('archive')
    for (let at = this.holds.length - 1; at >= 0 && archive === undefined; at--) {
      const { policy, after } = this.holds[at] as HeldPolicy
      const changed = after?.resolve(topic)
      if (changed?.own('archive') !== undefined) continue
      const held = policy.resolve(topic)
      const hasLeft = held.externalArchive !== undefined && (changed?.own('storage') ?? current.own('storage')) !== undefined
      if (!hasLeft) archive = held.own('archive')
    }
    return archive
  }

  /** `archiveOf` for all topics. */
  archiveRules(): readonly ArchiveRule[] {
    const held = this.#heldArchiveRules()
    return [...(held === 'unknown' ? [] : held), ...this.policy.rowsDeciding('archive')]
  }

  /** Every value that a row gives `key`, held rows included, so that retention can make one pass for each. */
  valuesOf(key: RetentionKey | 'keepLocal'): readonly number[] {
    return [...new Set(this.#policies.flatMap(({ inputs }) => inputs.rows.flatMap((row) => row[key] || [])))]
  }

  /** Every finite result of `archivedAge`, except for a longer default age. */
  archivedAges(): readonly number[] {
    const ofArchives = this.#policies.flatMap(({ inputs }) => inputs.archives.flatMap(({ maxAge }) => maxAge || []))
    return [...new Set([...this.valuesOf('maxAge'), ...ofArchives])]
  }

  /** What `archivedAge` depends on, as JSON that is equal on nodes with equal settings. */
  archivedAgeInputs(): unknown {
    return this.#policies.map(({ inputs: { rows, archives, defaults } }) => [
      defaults.maxAge,
      rows.map(({ filter, inherit, maxAge, storage, archive }) => [filter, inherit, maxAge, storage, archive]),
      archives.map(({ name, maxAge = 0 }) => `${name} ${maxAge}`).sort(),
    ])
  }

  /** For a tenant that is stopped, and so cannot record the change. Its side effects wait until the tenant runs again. */
  withDefaultsOf(config: Config): TopicResolver {
    const { defaults, unset } = inputsOf(config)
    const policy = new TopicPolicy({ ...this.policy.inputs, defaults, unset })
    if (changedFilters(this.policy, policy).length === 0) return this
    return new TopicResolver(policy, [...this.holds, { id: PENDING, policy: this.policy }], this.formerOneCopy)
  }

  #limit(topic: string | undefined, limitOf: (settings: ResolvedTopic) => Limit): Limit {
    const settingsIn = (policy: TopicPolicy): ResolvedTopic => (topic === undefined ? policy.unmatched : policy.resolve(topic))
    const now = settingsIn(this.policy)
    let limit = limitOf(now)
    for (const { id, policy, after } of this.holds) {
      const before = settingsIn(policy)
      const previous = limitOf(before)
      // Of equal limits, the newest hold's lasts longest.
      if (
        isSideEffect(before, previous, now, limitOf) &&
        (after === undefined || isSideEffect(before, previous, settingsIn(after), limitOf))
      )
        limit = higher({ ...previous, heldBy: id }, limit)
    }
    return limit
  }

  #heldArchiveRules(): readonly ArchiveRule[] | 'unknown' {
    if (this.#heldArchiving !== undefined) return this.#heldArchiving
    const archiving = this.holds.filter(({ policy }) => policy.inputs.rows.some(({ archive }) => archive !== undefined))
    const regions = this.regionsWithin(archiving.flatMap(({ policy }) => changedFilters(policy, this.policy)))
    const rules = regions?.map((filter) => ({ filter, archive: this.archiveOf(filter) }))
    const isNeeded = rules?.some(({ filter, archive }) => archive !== this.resolve(filter).own('archive'))
    this.#heldArchiving = rules === undefined ? 'unknown' : isNeeded ? rules : []
    return this.#heldArchiving
  }
}

/** Whether `after` has a lower limit than the `previous` one, which the operator has not asked for. */
function isSideEffect(before: ResolvedTopic, previous: Limit, after: ResolvedTopic, limitOf: (settings: ResolvedTopic) => Limit): boolean {
  const current = limitOf(after)
  return previous.value > current.value && !isRequested(before, previous, after, current)
}
