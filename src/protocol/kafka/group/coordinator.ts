// SPDX-License-Identifier: Apache-2.0
// The group coordinator: loads and unloads groups and expires their offsets. A group stays with the node that claimed it while that
// node is live, and otherwise moves to `Brokers.pick` (D-880).

import { PeriodicTask } from '#base/async/periodic-task'
import { inTurns } from '#base/async/turns'
import { ageCutoff } from '#base/clock-correction'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { ignoreFailure, isPlatformError, messageOf, type PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { expiryTime } from '#base/port/clock'
import type { Counter } from '#base/port/metrics'
import type { Brokers } from '../cluster/brokers.ts'
import { KAFKA_ERROR, type KafkaError } from '../codec/kafka-error.ts'
import type { KafkaContext } from '../context.ts'
import { GROUP_ID_BYTES_MAX, type GroupSettings } from '../topic/setting/group-settings.ts'
import type { KafkaTopic, KafkaTopics } from '../topic/topic.ts'
import type { TopicCatalogue } from './core/consumer-member.ts'
import { type GroupHost, LoadedGroup } from './loaded-group.ts'
import type { OffsetRewinder } from './offset-rewinder.ts'
import { ClaimStore, coordinatorOf, type RootStore, type StoredClaim } from './store/claim-store.ts'
import { GROUP_KEYS } from './store/group-keys.ts'
import { readGroup } from './store/group-store.ts'

export type CoordinatorContext = Pick<KafkaContext, 'config' | 'kvShards' | 'liveness'> & {
  readonly kv: RootStore
  readonly ports: Pick<KafkaContext['ports'], 'clock' | 'logger' | 'crash' | 'metrics' | 'random'>
}

export interface GroupCoordinatorContext extends CoordinatorContext {
  readonly groupSettings: Pick<GroupSettings, 'consumerTimeoutsOf'>
  readonly rewinder: OffsetRewinder
}

/** 'create': a group that does not exist is made. */
export type Access = 'find' | 'create'

const SWEEP_PAUSE_MS = 5_000
const EXPIRY_PAUSE_MS = 60_000
/** How long a group without members or offsets is kept. */
const UNUSED_MS_MAX = 600_000
/** Idle time after which an empty group is released to its preferred coordinator. */
const RELEASED_AFTER_MS = 60_000
const LOAD_CONCURRENCY = 64

export class Coordinator implements Component {
  readonly name = 'kafka groups'
  readonly rewinder: OffsetRewinder
  readonly #context: GroupCoordinatorContext
  readonly #brokers: Brokers
  readonly #topics: KafkaTopics
  readonly #store: ClaimStore
  readonly #host: GroupHost
  readonly #loaded = new Map<string, LoadedGroup>()
  /** In-flight loads, deletions and releases. Requests for these groups wait. */
  readonly #busy = new Map<string, Promise<KafkaError>>()
  /** Unreadable groups: logged once, and retried only on a client's request. */
  readonly #unreadable = new Set<string>()
  readonly #sweeps: PeriodicTask
  readonly #expiries: PeriodicTask
  readonly #catalogue: TopicCatalogue & { version: number }
  #bytes = 0
  #haveBrokersChanged = false
  #isRunning = false

  constructor(context: GroupCoordinatorContext, brokers: Brokers, topics: KafkaTopics, rebalances: Counter, shares: GroupHost['shares']) {
    const { ports, kv, kvShards } = context
    this.rewinder = context.rewinder
    this.#context = context
    this.#brokers = brokers
    this.#topics = topics
    this.#store = new ClaimStore(ports.clock, kv, kvShards, brokers.self, GROUP_KEYS)
    const hasWork = (): boolean => this.#loaded.size > 0 || this.#haveBrokersChanged || this.#store.mayHaveClaims
    this.#sweeps = new PeriodicTask(ports.clock, SWEEP_PAUSE_MS, () => this.#sweep(), hasWork)
    this.#expiries = new PeriodicTask(ports.clock, EXPIRY_PAUSE_MS, () =>
      inTurns(ports.clock, this.#loaded.values(), (group) => this.#expire(group)),
    )
    this.#catalogue = {
      version: 0,
      leaderEpoch: () => this.rewinder.epoch,
      byName: (name) => topics.byName(name),
      absentPartitions: (name) => absentPartitionsOf(topics, name),
    }
    this.#host = {
      ports,
      catalogue: this.#catalogue,
      shares,
      settings: () => this.settings,
      consumerTimeoutsOf: (groupId) => context.groupSettings.consumerTimeoutsOf(groupId),
      freeBytes: () => this.freeBytes,
      grown: (bytes) => {
        this.#bytes += bytes
      },
      rebalanced: (count) => rebalances.add(count),
      failed: (group, error) => this.#fail(group, error),
    }
  }

  get settings(): Config['kafka'] {
    return this.#context.config().kafka
  }

  /** Bytes left in this node's memory budget for groups. */
  get freeBytes(): number {
    return this.settings.groupsMemoryMax - this.#bytes
  }

  /** Changes when topics are created, expanded or deleted. */
  get topicsVersion(): number {
    return this.#catalogue.version
  }

  get groups(): ReadonlyMap<string, LoadedGroup> {
    return this.#loaded
  }

  /** A node that is cut off from the metadata coordinates nothing, and does not know who does. */
  get isAvailable(): boolean {
    return this.#isRunning && this.#context.liveness?.hasMetadata !== false
  }

  async start(): Promise<void> {
    this.#isRunning = true
    this.#brokers.watch(() => {
      this.#haveBrokersChanged = true
      this.#unloadIfUnavailable()
    })
    this.#context.liveness?.watch({ fenced: () => {}, cutOff: () => this.#unloadIfUnavailable() })
    this.#topics.watch((removed) => this.#onTopics(removed))
    this.#sweeps.start()
    this.#expiries.start()
  }

  async stop(): Promise<void> {
    const saves = [...this.#loaded.values()].map((group) => group.saved())
    this.#isRunning = false
    this.#sweeps.stop()
    this.#expiries.stop()
    this.#unloadIfUnavailable()
    await Promise.all([...saves, ...this.#busy.values()])
    await this.#store.idle()
  }

  /** The group, if this node has it in memory and is its coordinator. */
  loaded(groupId: string): LoadedGroup | undefined {
    return this.isAvailable ? this.#loaded.get(groupId) : undefined
  }

  /** The group's coordinator. May be briefly stale, in which case clients get NOT_COORDINATOR and retry. */
  async nodeOf(groupId: string): Promise<number> {
    const hasChoice = this.#brokers.live.length > 1 && Buffer.byteLength(groupId) <= GROUP_ID_BYTES_MAX
    return coordinatorOf(this.#brokers, groupId, hasChoice ? await this.#store.claimOf(groupId, 'stale').catch(ignoreFailure) : undefined)
  }

  /**
   * Calls `found` with the loaded group, synchronously if it is already in memory. Otherwise calls `refused`, with groupIdNotFound for
   * an unknown group.
   */
  use<T>(
    groupId: string,
    access: Access,
    found: (group: LoadedGroup) => T | Promise<T>,
    refused: (error: KafkaError) => T,
  ): T | Promise<T> {
    const loaded = this.loaded(groupId)
    if (loaded !== undefined) return found(loaded)
    return this.ensureLoaded(groupId, access).then((error) => {
      const group = this.loaded(groupId)
      return group === undefined ? refused(error === KAFKA_ERROR.none ? KAFKA_ERROR.notCoordinator : error) : found(group)
    })
  }

  /** Loads the group if needed. Resolves with an error code, or 0. */
  async ensureLoaded(groupId: string, access: Access): Promise<KafkaError> {
    if (Buffer.byteLength(groupId) > GROUP_ID_BYTES_MAX) return KAFKA_ERROR.invalidGroupId
    for (let busy = this.#busy.get(groupId); busy !== undefined; busy = this.#busy.get(groupId)) {
      const error = await busy
      if (error === KAFKA_ERROR.notCoordinator) return error
    }
    if (!this.isAvailable) return KAFKA_ERROR.notCoordinator
    return this.#loaded.has(groupId) ? KAFKA_ERROR.none : await this.#markBusy(groupId, this.#load(groupId, access))
  }

  /** Brings all stored groups of this node into memory. False when some may be missing. */
  async loadAll(consistency: 'linearizable' | 'stale' = 'linearizable'): Promise<boolean> {
    const claims = this.isAvailable ? await this.#store.claims(consistency).catch(ignoreFailure) : undefined
    if (claims === undefined) return false
    // Another node has claimed the group in the meantime.
    for (const group of this.#loaded.values()) if ((claims.get(group.id)?.revision ?? 0) > group.claimRevision) this.#unload(group)
    const missing = [...claims.keys()].filter((id) => !this.#loaded.has(id) && !this.#unreadable.has(id) && this.#isOwn(id, claims.get(id)))
    while (missing.length > 0) {
      const errors = await Promise.all(missing.splice(0, LOAD_CONCURRENCY).map((id) => this.ensureLoaded(id, 'find')))
      if (errors.includes(KAFKA_ERROR.notCoordinator)) return false
    }
    return true
  }

  /** The ids of the groups of all coordinators. Rejects with a retriable code. */
  async storedIds(): Promise<ReadonlySet<string>> {
    return new Set((await this.#store.claims('linearizable')).keys())
  }

  /** Deletes a group that this node holds, with its committed and staged offsets. */
  async delete(group: LoadedGroup): Promise<KafkaError> {
    if (group.members.size > 0) return KAFKA_ERROR.nonEmptyGroup
    this.#unload(group)
    return await this.#markBusy(
      group.id,
      group.erase().then((isDone) => (isDone ? KAFKA_ERROR.none : KAFKA_ERROR.notCoordinator)),
    )
  }

  #isOwn(groupId: string, claim: StoredClaim | undefined): boolean {
    return this.isAvailable && coordinatorOf(this.#brokers, groupId, claim) === this.#brokers.self
  }

  /** When the claim's owner was detected as failed; undefined if it is live or no failure was seen. */
  #lossOf(claim: StoredClaim | undefined): number | undefined {
    const { live, missedAtMs } = this.#brokers
    return claim?.node !== undefined && !live.includes(claim.node) && Number.isFinite(missedAtMs) ? missedAtMs : undefined
  }

  #markBusy(groupId: string, work: Promise<KafkaError>): Promise<KafkaError> {
    const busy = work.finally(() => this.#busy.delete(groupId))
    this.#busy.set(groupId, busy)
    return busy
  }

  async #load(groupId: string, access: Access): Promise<KafkaError> {
    const isFull = this.#loaded.size + this.#busy.size >= this.settings.groupsMax
    try {
      const claim = await this.#store.claimOf(groupId, 'linearizable')
      if (!this.#isOwn(groupId, claim)) return KAFKA_ERROR.notCoordinator
      if (claim === undefined && access === 'find') return KAFKA_ERROR.groupIdNotFound
      if (claim === undefined && isFull) return KAFKA_ERROR.policyViolation
      // A coordinator that lags behind the last one would take partitions of new topics away from the members.
      const [taken] = await Promise.all([this.#store.acquire(groupId, claim).then(readGroup), this.#topics.upToDate()])
      const [blocks, staged] = await Promise.all([this.rewinder.clamp(taken.blocks), this.rewinder.clamp(taken.staged)])
      if (!this.isAvailable) return KAFKA_ERROR.notCoordinator
      const group = new LoadedGroup(this.#host, groupId, taken, this.#lossOf(claim))
      this.#loaded.set(groupId, group)
      if (blocks.length + staged.length > 0)
        group.step(() => {
          for (const block of blocks) group.offsets.setAll(block)
          for (const block of staged) group.staged.tableOf(block).setAll(block)
        })
      return KAFKA_ERROR.none
    } catch (error) {
      if (!isPlatformError(error)) throw error
      if (error.code !== ERROR_CODES.dataVersion && error.code !== ERROR_CODES.dataDamaged) return KAFKA_ERROR.notCoordinator
      if (!this.#unreadable.has(groupId))
        this.#context.ports.logger.log('error', 'a stored consumer group cannot be read', { group: groupId, error: messageOf(error) })
      this.#unreadable.add(groupId)
      return KAFKA_ERROR.coordinatorNotAvailable
    }
  }

  #unload(group: LoadedGroup): void {
    if (this.#loaded.get(group.id) !== group) return
    this.#loaded.delete(group.id)
    group.unload()
  }

  #unloadIfUnavailable(): void {
    if (!this.isAvailable) for (const group of this.#loaded.values()) this.#unload(group)
  }

  #release(group: LoadedGroup): void {
    this.#unload(group)
    void this.#markBusy(
      group.id,
      group.release().then(() => KAFKA_ERROR.notCoordinator),
    )
  }

  #fail(group: LoadedGroup, error: PlatformError): void {
    if (this.#loaded.get(group.id) !== group) return
    const level = error.code === ERROR_CODES.fenced ? 'debug' : 'warn'
    this.#context.ports.logger.log(level, 'a consumer group was unloaded and will be reloaded on demand', {
      group: group.id,
      error: messageOf(error),
    })
    this.#unload(group)
  }

  /**
   * Loads groups that no client requests, so that their sessions and offsets expire and their lag is reported. Skipped while brokers
   * are changing.
   */
  async #sweep(): Promise<void> {
    const isSettled = !this.#haveBrokersChanged
    this.#haveBrokersChanged = false
    this.#unloadIfUnavailable()
    if (!isSettled) return
    await this.loadAll('stale')
  }

  #onTopics(removed: readonly KafkaTopic[]): void {
    this.#catalogue.version++
    // A view may only be missing from this node's file. Its offsets stay until they expire.
    const gone = new Set(removed.filter(({ filter }) => filter === undefined).map(({ id }) => id))
    if (gone.size === 0) return
    void inTurns(this.#context.ports.clock, this.#loaded.values(), (group) => {
      for (const id of group.offsets.topics.keys()) if (gone.has(id)) group.step(() => group.offsets.deleteOfTopic(id))
    })
  }

  /**
   * An offset expires once it is older than the retention period, and the group has been empty that long or no member subscribes to
   * its topic. Nothing expires while a transaction has staged offsets.
   */
  #expire(group: LoadedGroup): void {
    const { members, offsets, staged } = group
    if (!staged.isEmpty) return
    const nowMs = expiryTime(this.#context.ports.clock)
    const beforeMs = ageCutoff(this.#context.ports.clock, nowMs, this.settings.offsetsRetention)
    const unusedMs = members.size === 0 ? nowMs - group.usedAtMs : 0
    if (unusedMs >= UNUSED_MS_MAX && group.topicIds.length === 0) void this.delete(group)
    else if (unusedMs >= RELEASED_AFTER_MS && this.#brokers.pick(group.id) !== this.#brokers.self) this.#release(group)
    const old = [...offsets.topics].filter(([, partitions]) =>
      [...partitions.values()].some(({ committedAtMs }) => committedAtMs < beforeMs),
    )
    const subscribed = old.length > 0 && group.emptySinceMs < beforeMs ? members.subscribedTopics() : undefined
    if (subscribed === undefined) return
    for (const [id] of old) if (!subscribed.has(this.#topics.byId(id)?.name ?? '')) group.step(() => offsets.deleteOfTopic(id, beforeMs))
  }
}

function absentPartitionsOf(topics: KafkaTopics, name: string): readonly number[] {
  const view = topics.byName(name)
  if (view?.filter === undefined) return []
  return [...new Array(view.partitionCount).keys()].filter((index) => topics.logOf(view, index) === undefined)
}
