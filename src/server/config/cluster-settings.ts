// SPDX-License-Identifier: Apache-2.0
// Keeps the settings that delete data equal across a cluster. Each node publishes its values as votes, the cluster stores one agreed
// value per key, and the components that follow this one receive a configuration derived from both instead of the node's own.
import { type Alarms, summarize } from '#base/alarms'
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { isSame } from '#base/config/same-value'
import type { Config } from '#base/config/schema'
import { isPlatformError, messageOf } from '#base/error'
import type { Logger } from '#base/port/logger'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { ClusterTable, ClusterTables, VersionedTable } from '#contract/client/cluster/cluster-table'
import { KV_LIMITS } from '#contract/client/kv-client'
import { AGREED_KEYS, isEngine, type LimitKey, type ListKey, storedNameOf, TOPICS } from './agreed-keys.ts'
import { decide, nextVote, type Poll, unanimousValue, type Vote } from './agreement.ts'
import { ConfigFollowers } from './config-followers.ts'
import { type EffectiveSettings, effectiveSettings, type KeyState } from './effective-settings.ts'

const ROUND_MS = 1_000
/** How long nodes that have all just joined must be unanimous before they change an agreed value. */
const STEADY_MS = 300_000
/** A first agreement that takes longer than this is reported. */
const PENDING_WARNING_MS = 300_000
/** Larger lists are agreed by digest alone, and cannot be inherited. */
const ROWS_BYTES_MAX = KV_LIMITS.valueBytesMax - 1024

/** A node's votes by key. */
type Ballot = Readonly<Record<string, Vote>>

interface AgreedValue {
  readonly value: string
  readonly rows?: readonly object[]
}

export interface SettingsMembers {
  /** False for a worker, which has the configuration of its node. */
  readonly mayVote: boolean
  members(): readonly NodeId[]
  /** The engines that have started at least once. Empty until a quorum of the founders has. */
  engines(): readonly NodeId[]
  /** Nodes drained by an operator or after a long outage. */
  drained(): readonly NodeId[]
  /** Where this node's value of a key comes from. Undefined if unknown. */
  originOf(path: string): Vote['origin'] | undefined
}

export class ClusterSettings implements Component {
  readonly name = 'cluster settings'
  readonly followers: ConfigFollowers
  readonly #ports: Pick<Ports, 'clock' | 'hashing'>
  readonly #logger: Logger
  readonly #view: SettingsMembers
  readonly #ballots: ClusterTable<Ballot>
  readonly #agreed: VersionedTable<AgreedValue>
  readonly #rounds: PeriodicTask
  readonly #unanimity = new Map<string, { readonly value: string | undefined; readonly sinceMs: number }>()
  readonly #createdMs: number
  #own: Config
  #ownVotes: ReadonlyMap<LimitKey | ListKey, Vote>
  #states: readonly KeyState[] = []
  #effective: EffectiveSettings
  #isInRound = false
  #isRoundDue = false

  constructor(ports: Pick<Ports, 'clock' | 'hashing' | 'logger'>, tables: ClusterTables, config: Config, view: SettingsMembers) {
    this.#ports = ports
    this.#logger = ports.logger.scope('configuration')
    this.#view = view
    this.#ballots = tables.table('node-settings', readBallot)
    this.#agreed = tables.versionedTable('agreed-settings', readAgreedValue)
    this.#rounds = new PeriodicTask(ports.clock, ROUND_MS, () => this.#round())
    this.#createdMs = ports.clock.monotonic()
    this.#own = config
    this.#ownVotes = this.#votesOf(config)
    this.#effective = { config, isSuspended: true, differences: [] }
    this.followers = new ConfigFollowers(this.#logger, config)
  }

  async start(): Promise<void> {
    const changed = (): void => void (this.#rounds.isRunning && this.#round())
    await this.#agreed.watch(changed)
    await this.#ballots.watch(changed)
    await this.#round()
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  async reload(config: Config): Promise<void> {
    this.#own = config
    this.#ownVotes = this.#votesOf(config)
    this.#evaluate()
    void this.#round()
    await this.followers.reload(this.#effective.config)
  }

  /** Whether this node's replica counts are the cluster's, so that it may remove replicas beyond them. */
  get isSettled(): boolean {
    return !this.#effective.isSuspended && this.followers.areStarted
  }

  /** Whether a configuration that a follower has received holds the agreed topic settings and `engine.retention`. */
  isAgreed(config: Config): boolean {
    const differs = ({ key, poll }: KeyState): boolean =>
      key.path.startsWith('engine.retention.') && String(key.read(config)) !== poll.agreed
    return this.isSettled && !this.#states.some(differs)
  }

  /** The agreed limits by key, formatted as in the configuration file. */
  agreedLimits(): ReadonlyMap<string, string> {
    return new Map(
      this.#states.flatMap(({ key, poll: { agreed } }) =>
        key.kind === 'limit' && agreed !== undefined ? [[key.path, key.format(Number(agreed))] as const] : [],
      ),
    )
  }

  warnings(): readonly string[] {
    if (!this.#effective.isSuspended || this.#ports.clock.monotonic() - this.#createdMs < PENDING_WARNING_MS) return []
    const silent = this.#silentEngines()
    return silent.length === 0 ? [] : [`retention is suspended until the engines ${silent.join(', ')} have started`]
  }

  reportAlarms(alarms: Alarms): void {
    const problem = summarize(this.#effective.differences)
    const remedy = 'Give all nodes the same value, or decide with robustmq ctl config set; robustmq ctl config diff compares them'
    alarms.report('settings', problem && `${problem}. ${remedy}`)
  }

  #votesOf(config: Config): ReadonlyMap<LimitKey | ListKey, Vote> {
    const voteOn = (key: LimitKey | ListKey): Vote => {
      const isDefault = key.kind === 'limit' ? key.read(config) === key.default : key.read(config).length === 0
      const value = key.kind === 'limit' ? String(key.read(config)) : this.#digestOf(key.read(config))
      return { value, origin: this.#view.originOf(key.path) ?? (isDefault ? 'default' : 'configured') }
    }
    return new Map(AGREED_KEYS.map((key) => [key, voteOn(key)]))
  }

  #digestOf(rows: readonly object[]): string {
    const canonical = rows.map((row) => Object.entries(row).sort(([a], [b]) => (a < b ? -1 : 1)))
    return this.#ports.hashing.hash('sha256', Buffer.from(JSON.stringify(canonical))).toString('hex', 0, 16)
  }

  #silentEngines(): readonly NodeId[] {
    const drained = this.#view.drained()
    const hasReported = (node: NodeId): boolean => node === this.#own.nodeId || this.#ballots.entries.has(String(node))
    return this.#view.engines().filter((node) => !hasReported(node) && !drained.includes(node))
  }

  /** Counts this node's current votes even if they are not stored yet, so that a longer limit applies at once. */
  #evaluate(): void {
    const self = this.#own.nodeId
    const members = [...new Set([self, ...this.#view.members()])]
    const drained = this.#view.drained()
    const undrained = members.filter((node) => !drained.includes(node))
    const hasAllEngines = this.#view.engines().length > 0 && this.#silentEngines().length === 0
    this.#states = [...this.#ownVotes].map(([key, configured]) => {
      const { value: agreed, rows } = this.#agreed.entries.get(storedNameOf(key)) ?? {}
      const storedVote = (node: NodeId): Vote | undefined => voteIn(this.#ballots.entries.get(String(node)), key)
      const own = nextVote(storedVote(self), configured, agreed)
      const votesOf = (nodes: readonly NodeId[]): readonly Vote[] =>
        nodes.flatMap((node) => (node !== self ? storedVote(node) : this.#isVoter(key) ? own : undefined) ?? [])
      const [all, active] = [votesOf(members), votesOf(undrained)]
      // A drained node cannot block a change, but a minority cannot make one either.
      const votes = active.length * 2 > all.length ? active : all
      return { key, own, rows, poll: { agreed, votes, isComplete: hasAllEngines || key.isVoter !== isEngine } }
    })
    const before = this.#effective
    this.#effective = effectiveSettings(this.#own, this.#states)
    if (this.#rounds.isRunning && before.isSuspended !== this.#effective.isSuspended)
      this.#logger.log('info', this.#effective.isSuspended ? 'retention is suspended: nodes differ in their settings' : 'retention applies')
  }

  #isVoter(key: LimitKey | ListKey): boolean {
    return this.#view.mayVote && key.isVoter(this.#own)
  }

  /** Applies the current state at once, and then writes what this node has to contribute. */
  async #round(): Promise<void> {
    this.#apply()
    this.#isRoundDue = true
    if (this.#isInRound) return
    this.#isInRound = true
    try {
      while (this.#isRoundDue) {
        this.#isRoundDue = false
        await this.#vote()
        this.#apply()
        await this.#conclude()
        this.#apply()
        await this.#forgetFormerMembers()
      }
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#logger.log('debug', 'cannot update the agreed settings yet', { reason: messageOf(error) })
    } finally {
      this.#isInRound = false
    }
  }

  #apply(): void {
    this.#evaluate()
    this.followers.update(this.#effective.config)
  }

  async #vote(): Promise<void> {
    const name = String(this.#own.nodeId)
    const ballot = Object.fromEntries(this.#states.filter(({ key }) => this.#isVoter(key)).map(({ key, own }) => [storedNameOf(key), own]))
    if (!isSame(ballot, this.#ballots.entries.get(name) ?? {})) await this.#ballots.put(name, ballot)
  }

  /** Stores the decisions that favour this node's values. Only such a node has the rows of a list. */
  async #conclude(): Promise<void> {
    const decided = this.#states.filter(({ key, own, poll }) => {
      const value = decide(poll, key.kind, this.#isSteady(key.path, poll))
      return value !== poll.agreed && value === own.value && this.#isVoter(key)
    })
    if (decided.length === 0) return
    const entries = new Map(decided.map((state) => [storedNameOf(state.key), this.#entryOf(state)]))
    const revisions = new Map([...entries.keys()].map((name) => [name, this.#agreed.revisionOf(name)]))
    if (!(await this.#agreed.commitIf(revisions, entries))) return
    for (const { key, poll } of decided)
      if (poll.agreed !== undefined) this.#logger.log('info', 'the cluster agreed on a new value', { key: key.path })
  }

  #entryOf({ key, own: { value } }: KeyState): AgreedValue {
    const rows = key.kind === 'list' ? key.read(this.#own) : undefined
    return rows !== undefined && Buffer.byteLength(JSON.stringify(rows)) <= ROWS_BYTES_MAX ? { value, rows } : { value }
  }

  #isSteady(path: string, poll: Poll): boolean {
    const nowMs = this.#ports.clock.monotonic()
    const value = unanimousValue(poll)
    const known = this.#unanimity.get(path)
    if (known !== undefined && known.value === value) return nowMs - known.sinceMs >= STEADY_MS
    this.#unanimity.set(path, { value, sinceMs: nowMs })
    return false
  }

  /** Left to one engine, because every restart of a broker-only node leaves a ballot behind. */
  async #forgetFormerMembers(): Promise<void> {
    if (this.#view.engines()[0] !== this.#own.nodeId) return
    const members = new Set(this.#view.members().map(String))
    for (const name of [...this.#ballots.entries.keys()]) if (!members.has(name)) await this.#ballots.remove(name)
  }
}

/** An engine whose version lacks a key acts on its default, and so votes for that. */
function voteIn(ballot: Ballot | undefined, key: LimitKey | ListKey): Vote | undefined {
  const isImplied = key.kind === 'limit' && key.isVoter === isEngine && ballot?.[TOPICS.path] !== undefined
  return ballot?.[storedNameOf(key)] ?? (isImplied ? { value: String(key.default), origin: 'default' } : undefined)
}

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> => typeof value === 'object' && value !== null

const hasValue = (entry: unknown): boolean => isObject(entry) && typeof entry['value'] === 'string'

const readBallot = (stored: unknown): Ballot | undefined =>
  isObject(stored) && Object.values(stored).every(hasValue) ? (stored as Ballot) : undefined

const readAgreedValue = (stored: unknown): AgreedValue | undefined => (hasValue(stored) ? (stored as AgreedValue) : undefined)
