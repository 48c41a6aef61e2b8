// SPDX-License-Identifier: Apache-2.0
// Derives the configuration that a member of a cluster acts on, from its own and from the state of each agreed key.
import { isSame } from '#base/config/same-value'
import { buildConfig, type Config } from '#base/config/schema'
import type { TopicRow } from '#base/config/topic-table'
import { covers, filterLevels, overlaps } from '#base/filter-relation'
import { hasDurableLogs, hasLogs } from '#base/node-kind'
import { copiesFor, STRIPE_REPLICAS } from '#contract/client/stripe-set'
import { ARCHIVES, archiveTerms, dropsOldest, isEngine, type LimitKey, type ListKey, TENANTS, TOPICS, valueAt } from './agreed-keys.ts'
import { highest, isEndorsed, objections, type Poll, type Vote } from './agreement.ts'

/** The largest values that the keys accept. Unlike infinity, they can be shown to Kafka clients and in reports. */
const AGE_MAX_MS = 36_500 * 86_400_000
const BYTES_MAX = 2 ** 50

export interface KeyState {
  readonly key: LimitKey | ListKey
  /** This node's value, whether or not it has a vote. */
  readonly own: Vote
  readonly poll: Poll
  /** The agreed list, unless it is too large to store. */
  readonly rows: readonly object[] | undefined
}

export interface EffectiveSettings {
  readonly config: Config
  /** While true, this node removes no records by the limits of the configuration, and lowers no replica count. */
  readonly isSuspended: boolean
  /** One sentence for each key in which this node differs. */
  readonly differences: readonly string[]
}

export function effectiveSettings(own: Config, states: readonly KeyState[]): EffectiveSettings {
  if (!hasLogs(own.roles)) return { config: own, isSuspended: false, differences: [] }
  const values = new Map<string, unknown>()
  for (const state of states) if (state.key.kind === 'limit') values.set(state.key.path, state.key.toSetting(limitInEffect(state)))
  const lists = states.filter(({ key }) => key === TOPICS || (key === ARCHIVES && isEngine(own)))
  const defaults = { replicas: Number(values.get('engine.default_replicas')), copies: Number(values.get('engine.default_copies')) }
  for (const state of lists)
    values.set(state.key.path, state.key === TOPICS ? topicsInEffect(own, state, defaults) : usableArchives(own, state))
  for (const state of states) if (state.key === TENANTS) values.set(TENANTS.path, tenantsInEffect(own, state))
  const isDisputed = lists.some(isListDisputed)
  const isPending = states.some(({ key, poll }) => key.isVoter === isEngine && key !== TENANTS && poll.agreed === undefined)
  const isSuspended = isDisputed || (isPending && hasDurableLogs(own.roles))
  const agreed = withValues(own, values)
  return {
    config: isSuspended ? withoutLimits(agreed, isDisputed) : agreed,
    isSuspended,
    differences: states.filter((state) => differs(own, state)).map(describeDifference),
  }
}

/** The value that keeps the most, of the agreed one, the objections to it and the one that this node sets explicitly. */
function limitInEffect({ own, poll }: KeyState): number {
  const candidates = [
    ...(poll.agreed === undefined ? [] : [poll.agreed]),
    ...objections(poll),
    ...(own.origin === 'default' ? [] : [own.value]),
  ]
  return Number(highest(candidates) ?? own.value)
}

/** A node that has never had `[[topic]]` tables of its own uses the cluster's. */
const inherits = ({ key, own, poll, rows }: KeyState): boolean =>
  key === TOPICS && own.origin === 'default' && own.replaces !== poll.agreed && rows !== undefined && isEndorsed(poll)

interface Redundancy {
  readonly replicas: number
  readonly copies: number
}

/** Tables that differ from the agreed ones apply, but with no fewer replicas or copies than the cluster gives their topics. */
function topicsInEffect(own: Config, state: KeyState, defaults: Redundancy): readonly TopicRow[] {
  const agreed = (state.rows ?? []) as readonly TopicRow[]
  // A broker keeps storing topics where it did while the engines disagree. The dispute lifts the limits.
  if (inherits(state) || (!isEngine(own) && state.own.origin === 'default' && state.own.replaces !== state.poll.agreed)) return agreed
  if (state.own.value === state.poll.agreed || !isListDisputed(state)) return own.topic
  const byFilter = new Map(agreed.toReversed().map((row) => [row.filter, row]))
  const rows = own.topic.map((row) => {
    const replicas = byFilter.get(row.filter)?.replicas ?? defaults.replicas
    return (row.replicas ?? defaults.replicas) < replicas ? { ...row, replicas } : row
  })
  return withAgreedCopies(rows, agreed, defaults)
}

/** A row keeps one copy only if the agreed tables give that to every topic that it decides on. The same goes for the default. */
function withAgreedCopies(rows: readonly TopicRow[], agreed: readonly TopicRow[], defaults: Redundancy): readonly TopicRow[] {
  const hasOneCopy = ({ replicas = defaults.replicas, copies = defaults.copies }: Partial<TopicRow>): boolean =>
    copiesFor(replicas, copies) === 1
  const earlier = new Set<string>()
  const isAgreed = ({ filter }: TopicRow): boolean => {
    const levels = filterLevels(filter)
    for (const row of agreed) {
      const theirs = filterLevels(row.filter)
      if (earlier.has(row.filter) || !overlaps(theirs, levels)) continue
      if (!hasOneCopy(row) || covers(theirs, levels)) return hasOneCopy(row)
    }
    return hasOneCopy({})
  }
  const checked = rows.map((row) => {
    const isRefused = hasOneCopy(row) && !isAgreed(row)
    earlier.add(row.filter)
    return isRefused ? { ...row, copies: STRIPE_REPLICAS } : row
  })
  const omitted = hasOneCopy({}) ? agreed.filter((row) => !earlier.has(row.filter) && !hasOneCopy(row)) : []
  return [...checked, ...omitted]
}

/** Leaves out an archive that the cluster knows at another location, so that no pack is written where other nodes cannot find it. */
function usableArchives({ archive }: Config, { rows = [] }: KeyState): Config['archive'] {
  type Terms = ReturnType<typeof archiveTerms>
  const locationOf = ({ type, bucket, prefix, table }: Terms) => [type, bucket, prefix, table]
  return archive.filter((row) => {
    const agreed = (rows as readonly Terms[]).find(({ name }) => name === row.name)
    return agreed === undefined || isSame(locationOf(agreed), locationOf(archiveTerms(row)))
  })
}

/** Any node stores its tables for the whole cluster, so those that delete messages are left out until the engines agree on them. */
const tenantsInEffect = ({ tenant }: Config, state: KeyState): Config['tenant'] =>
  state.poll.agreed === undefined || isListDisputed(state) ? tenant.filter((row) => !dropsOldest(row)) : tenant

function isListDisputed(state: KeyState): boolean {
  const { own, poll } = state
  if (poll.agreed === undefined) return objections(poll).length > 1
  return objections(poll).length > 0 || (own.value !== poll.agreed && !inherits(state))
}

/** A node without a vote differs only by a value that it sets. */
function differs(config: Config, { key, own, poll }: KeyState): boolean {
  if (!key.isVoter(config) && (own.origin === 'default' || key === ARCHIVES)) return false
  return poll.agreed === undefined ? objections(poll).some((value) => value !== own.value) : own.value !== poll.agreed
}

function describeDifference(state: KeyState): string {
  const { key, own, poll } = state
  if (key === TENANTS)
    return 'the [[tenant]] tables with on_full = "drop-oldest" differ between this node and the engines, so it applies none of them'
  if (key.kind === 'list') {
    const effect = inherits(state) && !isListDisputed(state) ? "the cluster's tables apply" : 'retention is suspended'
    return `the [[${key.path}]] tables of this node differ from the cluster's, so ${effect}`
  }
  const others = poll.agreed ?? objections(poll).find((value) => value !== own.value)
  const [here, there, applied] = [own.value, others, limitInEffect(state)].map((value) => key.format(Number(value)))
  return `${key.path} is ${here} on this node and ${there} in the cluster, so ${applied} applies`
}

/**
 * Lifts the limits that remove stored records. Those that only affect delivery are lifted if `isDisputed`, but not while the first
 * agreement is pending: an upgrade must not change what clients see.
 */
export function withoutLimits(config: Config, isDisputed = false): Config {
  const lift = ({ keepLocal, messageExpiry, maxMessages, maxQos, ...row }: TopicRow): TopicRow => ({
    ...row,
    ...(row.maxAge !== undefined && { maxAge: AGE_MAX_MS }),
    ...(row.maxBytes !== undefined && { maxBytes: BYTES_MAX }),
    ...(row.unread !== undefined && { unread: 'keep' }),
    ...(keepLocal !== undefined && { keepLocal: AGE_MAX_MS }),
    ...(messageExpiry !== undefined && !isDisputed && { messageExpiry }),
    ...(maxMessages !== undefined && !isDisputed && { maxMessages }),
    ...(maxQos !== undefined && !isDisputed && { maxQos }),
  })
  const values = new Map<string, unknown>([
    [TOPICS.path, config.topic.map(lift)],
    [ARCHIVES.path, config.archive.map((row) => ({ ...row, maxAge: Number.POSITIVE_INFINITY, deleteAfter: AGE_MAX_MS }))],
  ])
  if (hasDurableLogs(config.roles)) {
    values.set('engine.retention.unread', 'keep')
    for (const section of ['engine.retention', 'audit']) values.set(`${section}.max_age`, AGE_MAX_MS).set(`${section}.max_bytes`, BYTES_MAX)
  }
  return withValues(config, values)
}

/** Returns `config` itself if it has these values already. */
const withValues = (config: Config, values: ReadonlyMap<string, unknown>): Config =>
  [...values].every(([path, value]) => isSame(value, valueAt(config, path)))
    ? config
    : buildConfig((path) => values.get(path) ?? valueAt(config, path))
