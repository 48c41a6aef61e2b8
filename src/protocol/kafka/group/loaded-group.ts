// SPDX-License-Identifier: Apache-2.0
// A group loaded on its coordinator: drives the state machine's timers and persists its changes.
//
// Steps update memory immediately, and responses wait for `saved`. If a write fails, the group is unloaded and later reloaded under a
// new claim. So nothing needs rolling back, and a write with an unknown outcome cannot overwrite a later one.

import { sleep } from '#base/async/sleep'
import type { Config } from '#base/config/schema'
import { errorOf, isPlatformError, type PlatformError } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import type { GroupTimeouts } from '../topic/setting/group-settings.ts'
import { ClassicGroup } from './core/classic-group.ts'
import { ConsumerGroup } from './core/consumer-group.ts'
import type { HeartbeatResult, TopicCatalogue } from './core/consumer-member.ts'
import type { GroupLimits } from './core/membership.ts'
import { downgrade, upgrade } from './core/migration.ts'
import { type CommittedOffset, OffsetTable } from './core/offset-table.ts'
import { missedSince } from './core/predecessor.ts'
import { ShareGroup } from './core/share-group.ts'
import { StagedOffsets } from './core/staged-offsets.ts'
import type { ShareState } from './share-state.ts'
import type { ClaimedGroup, GroupRecord } from './store/group-store.ts'

export type AnyGroup = ClassicGroup | ConsumerGroup | ShareGroup

/** The coordinator, as its groups see it. */
export interface GroupHost {
  readonly ports: Pick<Ports, 'clock' | 'logger' | 'crash'>
  readonly catalogue: TopicCatalogue
  readonly shares: ShareState
  settings(): Config['kafka']
  consumerTimeoutsOf(groupId: string): GroupTimeouts
  /** Bytes by which all groups together may still grow. */
  freeBytes(): number
  grown(bytes: number): void
  rebalanced(count: number): void
  failed(group: LoadedGroup, error: PlatformError): void
}

/** Write throttle for large groups, whose membership is always rewritten in full. */
const MEMBER_BYTES_PER_MS = 4096
const UNPACED_BYTES_MAX = 64 * 1024
/** Differs from every count of changes. */
const UNSAVED = -1
const SAVED = Promise.resolve(true)

export class LoadedGroup {
  readonly id: string
  readonly offsets: OffsetTable
  readonly staged: StagedOffsets
  /** By the id of a view: its partition count when the group first asked this coordinator for its offsets. */
  readonly viewSizes = new Map<string, number>()
  readonly #host: GroupHost
  readonly #record: GroupRecord
  #members: AnyGroup
  #emptySinceMs: number
  /** Wall-clock time of the last step. */
  #usedAtMs: number
  /** Counters as of the last step. */
  #seen = { changes: 0, generation: 0, bytes: 0 }
  #haveMembersChanged = false
  /** The latest write, in flight or queued. */
  #saved = SAVED
  #saveCount = 0
  #isSaveWaiting = false
  #nextSaveMs = 0
  #timer: Timer | undefined
  #timerMs = Number.POSITIVE_INFINITY
  #isUnloaded = false

  /** `lostAtMs`: see `missedSince`. */
  constructor(host: GroupHost, id: string, { record, members, blocks, staged }: ClaimedGroup, lostAtMs: number | undefined) {
    const { clock } = host.ports
    this.id = id
    this.offsets = new OffsetTable(blocks)
    this.staged = new StagedOffsets(staged)
    this.#host = host
    this.#record = record
    this.#usedAtMs = clock.realtime()
    const snapshot = members?.snapshot
    const nowMs = clock.monotonic()
    const missedSinceMs = missedSince(nowMs, lostAtMs)
    if (snapshot === undefined) this.#members = new ClassicGroup()
    else if (snapshot.type === 'classic') this.#members = ClassicGroup.restore(snapshot, nowMs, missedSinceMs)
    else if (snapshot.type === 'share') this.#members = ShareGroup.restore(host.catalogue, snapshot, nowMs)
    else this.#members = ConsumerGroup.restore(host.catalogue, snapshot, this.consumerTimeouts.sessionTimeoutMs, nowMs, missedSinceMs)
    // Members that were still joining are not stored: then the group is empty from now on.
    this.#emptySinceMs = members === undefined || this.#members.size > 0 ? 0 : members.emptySinceMs || this.#usedAtMs
    this.#seen.generation = this.#members.generation
    this.#afterStep()
  }

  get members(): AnyGroup {
    return this.#members
  }

  /** The topics in which the group has committed offsets or share state. */
  get topicIds(): readonly string[] {
    return this.#members.type === 'share' ? this.#members.topicIds : [...this.offsets.topics.keys()]
  }

  get claimRevision(): number {
    return this.#record.revision
  }

  /** The writes begun under this claim. Every change is followed by one. */
  get saveCount(): number {
    return this.#saveCount
  }

  /** Wall-clock time; 0 if the group has members or never had any. */
  get emptySinceMs(): number {
    return this.#emptySinceMs
  }

  get usedAtMs(): number {
    return this.#usedAtMs
  }

  get consumerTimeouts(): GroupTimeouts {
    return this.#host.consumerTimeoutsOf(this.id)
  }

  get limits(): GroupLimits {
    const { groupMembersMax, groupBytesMax } = this.#host.settings()
    return { membersMax: groupMembersMax, bytesMax: Math.min(groupBytesMax, this.#members.bytes + this.#host.freeBytes()) }
  }

  /** The group that a classic client joins, if any. An empty consumer group changes its protocol. */
  forClassicJoin(): ClassicGroup | ConsumerGroup | undefined {
    if (this.#members.type === 'consumer' && this.#members.size === 0) this.#replace(new ClassicGroup(this.#members.generation))
    return this.#members.type === 'share' ? undefined : this.#members
  }

  /** Runs a heartbeat as a step. A classic group is upgraded only if that admits the sender. Returns the reason if it cannot be. */
  stepAsConsumer(heartbeat: (members: ConsumerGroup, nowMs: number) => HeartbeatResult): HeartbeatResult | string {
    return this.step((nowMs) => {
      const members = this.#asConsumer(nowMs)
      if (typeof members === 'string') return members
      const result = heartbeat(members, nowMs)
      if (members !== this.#members && result.error === KAFKA_ERROR.none) this.#migrate(members)
      return result
    })
  }

  /** Only a group without members and offsets becomes a share group, and it stays one until it is deleted. */
  asShare(): ShareGroup | undefined {
    const isUnused = this.#members.size === 0 && this.offsets.topics.size === 0 && this.staged.isEmpty
    if (this.#members.type !== 'share' && isUnused) this.#replace(new ShareGroup(this.#host.catalogue, this.#members.generation))
    return this.#members.type === 'share' ? this.#members : undefined
  }

  /** Also overrides what open transactions have staged for the partition. */
  commitOffset(topicId: string, partition: number, offset: CommittedOffset): void {
    this.offsets.set(topicId, partition, offset)
    this.staged.supersede(topicId, partition, offset)
  }

  deleteOffset(topicId: string, partition: number): void {
    this.offsets.delete(topicId, partition)
    this.staged.delete(topicId, partition)
  }

  /** Every change to members or offsets must run inside a step. */
  step<T>(work: (nowMs: number) => T): T {
    const { clock } = this.#host.ports
    const nowMs = clock.monotonic()
    const result = work(nowMs)
    const members = this.#members
    if (members.type === 'consumer' && members.hasOnlyClassicMembers) this.#migrate(downgrade(members, this.#host.catalogue, nowMs))
    this.#usedAtMs = clock.realtime()
    if (!this.#isUnloaded) this.#afterStep()
    return result
  }

  /** Resolves with true once all steps so far are persisted, or false if a write failed. */
  saved(): Promise<boolean> {
    return this.#saved
  }

  /** Like `saved`, but also verifies the claim, which makes preceding reads linearizable. */
  async confirmed(): Promise<boolean> {
    return (await this.#saved) && (await this.#attempt(() => this.#record.confirm()))
  }

  /** Deletes the stored group. Call after `unload`. Share state goes first, because only the group knows where that is. */
  async erase(): Promise<boolean> {
    const members = this.#members
    if (members.type === 'share') {
      const removeShares = async (): Promise<void> => {
        await this.#host.shares.remove(this.id, members.topicIds)
        await this.#host.shares.removeFromViews(this.id, members.removedViewIds)
      }
      if (!((await this.confirmed()) && (await this.#attempt(removeShares)))) return false
    }
    return (await this.#saved) && (await this.#attempt(() => this.#record.erase()))
  }

  /** Releases the claim. Call after `unload`. */
  async release(): Promise<boolean> {
    return (await this.#saved) && (await this.#attempt(() => this.#record.release()))
  }

  /** Queued writes are still attempted. */
  unload(): void {
    this.#isUnloaded = true
    this.#timer?.cancel()
    this.#members.abandon()
    this.#host.grown(-this.#seen.bytes)
  }

  #asConsumer(nowMs: number): ConsumerGroup | string {
    const members = this.#members
    if (members.type !== 'classic') return members.type === 'consumer' ? members : 'it is a share group'
    if (members.size === 0) return new ConsumerGroup(this.#host.catalogue, members.generation)
    const upgraded = upgrade(members, this.#host.catalogue, nowMs)
    return typeof upgraded === 'string' ? `the classic group must be empty to change its protocol, because ${upgraded}` : upgraded
  }

  #migrate(members: ClassicGroup | ConsumerGroup): void {
    const former = this.#members
    if (former.type === 'classic') former.abandon(KAFKA_ERROR.rebalanceInProgress)
    if (former.size > 0)
      this.#host.ports.logger.log('info', 'a running consumer group has changed its protocol', { group: this.id, protocol: members.type })
    this.#replace(members)
    this.#seen.changes = UNSAVED
  }

  #replace(members: AnyGroup): void {
    this.#members = members
    this.#seen.changes = members.changes
  }

  #afterStep(): void {
    const { changes, generation, size, dueMs } = this.#members
    const bytes = this.#members.bytes + this.offsets.bytes + this.staged.bytes
    this.#host.grown(bytes - this.#seen.bytes)
    if (generation !== this.#seen.generation) this.#reportRebalance()
    if (changes !== this.#seen.changes) {
      this.#haveMembersChanged = true
      this.#emptySinceMs = size === 0 ? this.#usedAtMs : 0
    }
    this.#seen = { changes, generation, bytes }
    if (dueMs < this.#timerMs) this.#arm(dueMs)
    if (this.#isSaveWaiting || !(this.#haveMembersChanged || this.offsets.hasChanges || this.staged.hasChanges)) return
    this.#isSaveWaiting = true
    this.#saved = this.#saved.then((isSaved) => isSaved && this.#attempt(() => this.#save()))
  }

  #reportRebalance(): void {
    const { generation, size } = this.#members
    this.#host.rebalanced(generation - this.#seen.generation)
    this.#host.ports.logger.log('debug', 'a consumer group has rebalanced', { group: this.id, generation, members: size })
  }

  #arm(dueMs: number): void {
    const { clock, logger } = this.#host.ports
    this.#timer?.cancel()
    this.#timerMs = dueMs
    this.#timer = clock.after(Math.max(0, Math.ceil(dueMs - clock.monotonic())), () => {
      this.#timerMs = Number.POSITIVE_INFINITY
      const late = this.step((nowMs) => this.#members.tick(nowMs))
      if (late.length > 0)
        logger.log('info', 'members of a consumer group were removed: they timed out', {
          group: this.id,
          count: late.length,
          first: late[0],
        })
    })
  }

  async #save(): Promise<void> {
    const { clock } = this.#host.ports
    const pauseMs = this.#nextSaveMs - clock.monotonic()
    if (pauseMs > 0) await sleep(clock, pauseMs)
    const members = this.#haveMembersChanged ? { snapshot: this.#members.snapshot(), emptySinceMs: this.#emptySinceMs } : undefined
    this.#haveMembersChanged = this.#isSaveWaiting = false
    this.#saveCount++
    const bytes = await this.#record.save(this.offsets.takeChanges(), this.staged.takeChanges(), members)
    if (bytes > UNPACED_BYTES_MAX) this.#nextSaveMs = clock.monotonic() + bytes / MEMBER_BYTES_PER_MS
  }

  async #attempt(call: () => Promise<void>): Promise<boolean> {
    try {
      await call()
      return true
    } catch (error) {
      if (isPlatformError(error)) this.#host.failed(this, error)
      else this.#host.ports.crash(errorOf(error))
      return false
    }
  }
}
