// SPDX-License-Identifier: Apache-2.0
// Keeps a tenant's TopicResolver current: from the stored topic settings, the configuration and the held changes.
//
// A node that finds its settings different from the version last recorded treats that version as held, so nothing is deleted between a
// change and its record, regardless of the origin of the change or of crashes. Recording then decides whether a hold is needed (D-2703).

import { CoalescedCall } from '#base/async/coalesced-call'
import type { Component } from '#base/component'
import { formatConfigError } from '#base/config/config-error'
import { isSame } from '#base/config/same-value'
import type { Config } from '#base/config/schema'
import { readTopicTable } from '#base/config/topic-table'
import { ignoreFailure } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import { NO_DEADLINE_MS } from '#contract/change/held-change'
import type { Archive } from '#contract/client/pack-store'
import type { TenantMeta } from '#contract/client/tenant-meta'
import type { TopicEntry } from '#contract/client/topic-settings-client'
import { withFormerOneCopy } from '#contract/topic/one-copy'
import { orderEffects } from '#contract/topic/order-effects'
import { Placements, planOf } from '#contract/topic/placement'
import { inputsOf, type PolicyInputs, type PolicyRow } from '#contract/topic/policy-inputs'
import type { StorageQuota } from '#contract/topic/storage-quota'
import { immediateEffects, isHoldNeeded, sideEffects, type TopicEffect } from '#contract/topic/topic-effects'
import { type PartitionedTopic, TopicPolicy } from '#contract/topic/topic-policy'
import { type HeldPolicy, PENDING, TopicResolver } from '#contract/topic/topic-resolver'
import { moveEffects } from '../view/view-placement.ts'
import type { View } from '../view/view-registry.ts'
import { type HistoryState, type Hold, PolicyHistory, type SettingsVersion } from './policy-history.ts'

const CHECK_MS = 1_000
/** Every hold adds to the cost of resolving a limit. From this many on, a change joins the newest hold if that keeps enough. */
const SEPARATE_HOLDS_MAX = 8

/** What a node knows about its configuration beyond the values. */
export interface ConfigFacts {
  /** Whether the file, the environment or a runtime override sets the key. */
  readonly isSet: (path: string) => boolean
  /** Whether the limits in `config` are the ones that the cluster has agreed on, rather than lifted or this node's own. */
  readonly isAgreed: (config: Config) => boolean
}

export interface TopicSettingsDeps extends ConfigFacts {
  readonly ports: Pick<Ports, 'clock' | 'logger' | 'hashing'>
  readonly meta: Pick<TenantMeta, 'topicSettings' | 'tables' | 'compatibility'>
  /** For a tenant, the archives that it was ever granted. */
  readonly archives: { all(): readonly Pick<Archive, 'name' | 'maxAgeMs'>[] }
  readonly partitionedTopics: () => readonly PartitionedTopic[]
  readonly views: () => readonly View[]
  readonly quota: () => StorageQuota | undefined
  /** The number of stripes in each set. */
  readonly stripes: () => number
  readonly apply: (resolver: TopicResolver) => void
}

export class TopicSettings implements Component {
  readonly name = 'topic settings'
  readonly #deps: TopicSettingsDeps
  readonly #logger: Logger
  readonly #history: PolicyHistory
  readonly #recordings = new CoalescedCall(() => this.#record())
  readonly #readings = new WeakMap<readonly TopicEntry[], ReturnType<typeof readEntries>>()
  /** Stands in for the agreed configuration if stored settings change before there is one. */
  readonly #initialFile: PolicyInputs
  #config: Config
  #file: PolicyInputs
  /** Engines may spell the same agreed settings differently, so each records its file once instead of whenever it differs. */
  #recordedFile: PolicyInputs | undefined
  #entries: readonly TopicEntry[] = []
  #resolver: TopicResolver
  #resolverId = ''
  #isRunning = false
  #timer: Timer | undefined

  constructor(config: Config, deps: TopicSettingsDeps) {
    this.#deps = deps
    this.#logger = deps.ports.logger.scope('storage')
    this.#history = new PolicyHistory(deps.meta.tables, deps.ports.hashing)
    this.#config = config
    this.#initialFile = this.#file = this.#inputsOf(config)
    this.#resolver = TopicResolver.ofConfig(config)
  }

  get resolver(): TopicResolver {
    return this.#resolver
  }

  get holds(): readonly Hold[] {
    return this.#history.state?.holds ?? []
  }

  /** The version that a change starts from. While the nodes disagree, the configuration is the last that they agreed on. */
  get version(): SettingsVersion {
    const file = this.#mayRecordFile ? this.#file : (this.#history.state?.applied.file ?? this.#initialFile)
    return { file, entries: this.#entries }
  }

  async start(): Promise<void> {
    await this.#history.watch(() => this.#update())
    await this.#deps.meta.topicSettings.watch((entries) => this.#onEntries(entries))
    this.#isRunning = true
    this.reload(this.#config)
  }

  /** Reads the stored settings once, in place of `start`. Records nothing. */
  async load(): Promise<void> {
    await this.#history.watch(() => undefined)
    this.#entries = await this.#deps.meta.topicSettings.list()
    this.#resolve()
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    this.#timer?.cancel()
  }

  reload(config: Config): void {
    this.#config = config
    this.#file = this.#inputsOf(config)
    this.#update()
  }

  onTenantChanged(): void {
    if (!isSame(this.#inputsOf(this.#config), this.#file)) this.reload(this.#config)
  }

  /** Errors in settings stored by a version with different keys. */
  warnings(): readonly string[] {
    return this.#read(this.#entries).problems
  }

  policyOf({ file, entries }: SettingsVersion): TopicPolicy {
    return new TopicPolicy({ ...file, rows: [...this.#read(entries).rows, ...file.rows] })
  }

  /** What the step from one version to another would do now. */
  effectsOf(before: SettingsVersion, after: SettingsVersion): readonly TopicEffect[] {
    const [previous, policy] = [this.policyOf(before), this.policyOf(after)]
    const isCluster = this.#config.metaAddrs.length > 0
    const holds = this.holds.map((hold) => this.#heldPolicyOf(hold))
    const partitioned = this.#deps.partitionedTopics()
    const held = sideEffects({ id: PENDING, policy: previous }, policy, partitioned)
    const movesSparkplug = this.#deps.meta.compatibility.has('sparkplugInSharedStripes')
    const placementsOf = (one: TopicPolicy): Placements => new Placements(planOf(one, { isCluster, movesSparkplug }))
    const ofViews = moveEffects(this.#deps.views(), placementsOf(previous), placementsOf(policy))
    return [
      ...held.map((effect) => ({ ...effect, isHeld: true })),
      ...immediateEffects(new TopicResolver(previous, holds), policy, isCluster, partitioned),
      ...orderEffects(previous, policy, placementsOf, this.#deps.stripes() === 1),
      ...ofViews.map((effect) => ({ ...effect, filters: [] })),
    ]
  }

  /** What happens when a hold is confirmed. */
  sideEffectsOf(hold: Hold): readonly TopicEffect[] {
    return sideEffects(this.#heldPolicyOf(hold), this.policyOf(this.version), this.#deps.partitionedTopics())
  }

  /** Resolves when every change made before the call is recorded, with its hold. Rejects like MetaClient. */
  record(): Promise<void> {
    return this.#recordings.join()
  }

  /** Ends a hold. False if there is none with this id. */
  async release(id: string): Promise<boolean> {
    await this.#history.upToDate()
    for (;;) {
      const { state } = this.#history
      if (state?.holds.some((hold) => hold.id === id) !== true) return false
      if (await this.#history.replace(state, { ...state, holds: state.holds.filter((hold) => hold.id !== id) })) return true
    }
  }

  get #isEngine(): boolean {
    return this.#config.roles.includes('engine')
  }

  get #isFileUnrecorded(): boolean {
    return this.#history.state === undefined || (this.#isEngine && this.#file !== this.#recordedFile)
  }

  get #mayRecordFile(): boolean {
    return this.#isFileUnrecorded && this.#deps.isAgreed(this.#config)
  }

  #inputsOf(config: Config): PolicyInputs {
    const quota = this.#deps.quota()
    return { ...inputsOf(config, this.#deps.archives.all(), this.#deps.isSet), ...(quota && { quota }) }
  }

  #heldPolicyOf({ id, before, after }: Pick<Hold, 'id' | 'before' | 'after'>): HeldPolicy {
    return { id, policy: this.policyOf(before), after: this.policyOf(after) }
  }

  #read(entries: readonly TopicEntry[]): ReturnType<typeof readEntries> {
    const reading = this.#readings.get(entries) ?? readEntries(entries)
    this.#readings.set(entries, reading)
    return reading
  }

  #onEntries(entries: readonly TopicEntry[]): void {
    const known = this.warnings()
    this.#entries = entries
    for (const problem of this.warnings())
      if (!known.includes(problem)) this.#logger.log('error', 'topic settings that have no effect', { problem })
    this.#update()
  }

  #update(): void {
    if (!this.#isRunning) return
    this.#resolve()
    this.#check()
  }

  #resolve(): void {
    const history = this.#history
    const applied = history.state?.applied
    // A broker's file need not have the archives, nor the keys of `engine.retention`.
    const { archives, unset } = this.#isEngine || applied === undefined ? this.#file : applied.file
    const current = { file: this.#isEngine ? this.#file : { ...this.#file, archives, unset }, entries: this.#entries }
    const isPending = applied !== undefined && history.idOf(applied) !== history.idOf(current)
    const holds = isPending ? [...this.holds, { id: PENDING, before: applied, after: current }] : this.holds
    const formerOneCopy = history.state?.formerOneCopy
    const holdIds = holds.map(({ id, before, after }) => id + history.idOf(before) + history.idOf(after))
    const resolverId = [history.idOf(current), formerOneCopy, ...holdIds].join()
    if (resolverId !== this.#resolverId) {
      this.#resolverId = resolverId
      const held = holds.map((hold) => this.#heldPolicyOf(hold))
      this.#resolver = new TopicResolver(this.policyOf(current), held, formerOneCopy)
      this.#deps.apply(this.#resolver)
    }
  }

  /** Only engines record by themselves, because only they delete. The timer runs while there is something to wait for. */
  #check(): void {
    this.#timer?.cancel()
    if (!this.#isRunning || !this.#isEngine) return
    const { clock } = this.#deps.ports
    const applied = this.#history.state?.applied
    const hasNewEntries = applied !== undefined && !isSame(applied.entries, this.#entries)
    const isDue = this.#mayRecordFile || hasNewEntries
    if (isDue) void this.record().catch(ignoreFailure)
    if (isDue || this.#isFileUnrecorded) this.#timer = clock.after(CHECK_MS, () => this.#check())
  }

  async #record(): Promise<void> {
    const history = this.#history
    while (this.#isRunning) {
      await history.upToDate()
      // The entries are read after the state, so that they cannot be older than those recorded.
      const { state } = history
      const entries = await this.#deps.meta.topicSettings.list()
      const applied = { ...this.version, entries }
      const next = state === undefined ? { applied, holds: [], count: 0 } : this.#advance(state, applied)
      // A reload has nobody to answer to.
      const isReload = state === undefined || !isSame(state.applied.file, applied.file)
      const effects = isReload ? this.#effectsOfReload(state?.applied, applied) : []
      if (next !== state && !(await history.replace(state, next))) continue
      if (applied.file === this.#file) this.#recordedFile = applied.file
      for (const { message, isHeld } of effects) this.#logger.log('warn', message, isHeld ? { isHeld } : {})
      return
    }
  }

  /** The first configuration changes nothing, but may have settings without effect. */
  #effectsOfReload(before: SettingsVersion | undefined, after: SettingsVersion): readonly TopicEffect[] {
    if (before !== undefined) return this.effectsOf(before, after)
    return this.effectsOf({ file: { ...after.file, rows: [], quota: undefined }, entries: [] }, after).filter(
      ({ kind }) => kind === 'no-effect',
    )
  }

  /** Adds a hold if the step to `applied` has side effects, and drops those that keep nothing any more. */
  #advance(state: HistoryState, applied: SettingsVersion): HistoryState {
    const { clock } = this.#deps.ports
    if (this.#history.idOf(applied) === this.#history.idOf(state.applied)) return state
    const policy = this.policyOf(applied)
    const holds = state.holds.filter((hold) => isHoldNeeded(this.#heldPolicyOf(hold), policy))
    const formerOneCopy = withFormerOneCopy(state.formerOneCopy ?? [], this.policyOf(state.applied), policy)
    const next = { ...state, applied, formerOneCopy }
    const changedMs = Math.floor(clock.realtime())
    const hold = { id: `topics-${state.count + 1}`, before: state.applied, after: applied, changedMs, untilMs: NO_DEADLINE_MS }
    if (!isHoldNeeded(this.#heldPolicyOf(hold), policy)) return { ...next, holds }
    const newest = holds.length < SEPARATE_HOLDS_MAX ? undefined : holds.at(-1)
    if (newest === undefined || isHoldNeeded(this.#heldPolicyOf(hold), policy, [this.#heldPolicyOf({ ...newest, after: applied })]))
      return { ...next, holds: [...holds, hold], count: state.count + 1 }
    return { ...next, holds: holds.with(-1, { ...newest, after: applied, untilMs: NO_DEADLINE_MS }) }
  }
}

function readEntries(entries: readonly TopicEntry[]): { readonly rows: readonly PolicyRow[]; readonly problems: readonly string[] } {
  const results = entries.map(({ name, table }) => ({ name, ...readTopicTable(name, table) }))
  return {
    rows: results.flatMap((result) => (result.kind === 'read' ? [{ ...result.row, name: result.name }] : [])),
    problems: results.flatMap((result) => (result.kind === 'refused' ? result.problems.map(formatConfigError) : [])),
  }
}
