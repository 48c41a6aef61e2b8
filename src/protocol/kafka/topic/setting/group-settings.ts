// SPDX-License-Identifier: Apache-2.0
// The configs of consumer and share groups. As in Kafka, they are set by group id, whether or not the group exists, and outlive the group.

import { BatchedCall } from '#base/async/batched-call'
import { CoalescedCall } from '#base/async/coalesced-call'
import { slicesOf } from '#base/collection/slices'
import type { Component } from '#base/component'
import { heartbeatIntervalOf } from '#base/config/section/kafka-schema'
import { RateLimitedLog } from '#base/rate-limited-log'
import type { SerialTable } from '#contract/client/cluster/cluster-table'
import type { LeasePolicy } from '#contract/client/range-queue-client'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import type { KafkaContext } from '../../context.ts'
import { excerpt, type Precondition, Refusal } from '../refusal.ts'
import { type DescribedSetting, SOURCE } from './setting-describer.ts'
import { flag, int, oneOf, SETTING_TYPE, type SettingType } from './setting-type.ts'
import { type SettingChange, valueAfter } from './topic-settings.ts'

/** Where a group starts in a partition for which it has no state. */
export type StartPolicy = 'earliest' | 'latest' | { readonly ageMs: number }

export interface GroupTimeouts {
  readonly sessionTimeoutMs: number
  /** At most a third of the session timeout. */
  readonly heartbeatIntervalMs: number
}

export interface ShareSettings extends LeasePolicy, GroupTimeouts {
  readonly start: StartPolicy
  readonly mayRenew: boolean
}

type Context = Pick<KafkaContext, 'config' | 'tables'> & {
  readonly ports: Pick<KafkaContext['ports'], 'clock' | 'logger'>
}

interface AlterOptions {
  readonly validateOnly: boolean
  readonly replacesAll: boolean
  readonly precondition?: Precondition<GroupOverrides>
}

interface Alteration extends AlterOptions {
  readonly groupId: string
  readonly changes: readonly SettingChange[]
}

export type GroupOverrides = Readonly<Record<string, string>>

export const GROUP_ID_BYTES_MAX = 2048
const READ_DEADLINE_MS = 3_000
const LOG_INTERVAL_MS = 10_000
/** Each failed attempt means that another node has succeeded. */
const ATTEMPTS_MAX = 100
/** Keeps a commit within the limits of a metadata transaction. */
const CHANGES_PER_COMMIT = 100
const BY_DURATION = /^by_duration:P(?=.)(?:(\d{1,6})D)?(?:T(?=.)(?:(\d{1,9})H)?(?:(\d{1,9})M)?(?:(\d{1,12}(?:\.\d{1,9})?)S)?)?$/i
const UNIT_MS = [86_400_000, 3_600_000, 60_000, 1000]

function parseStart(text: string): StartPolicy | undefined {
  if (text === 'earliest' || text === 'latest') return text
  const parts = BY_DURATION.exec(text)
  return parts === null
    ? undefined
    : { ageMs: Math.round(UNIT_MS.reduce((sum, unitMs, at) => sum + unitMs * Number(parts[at + 1] ?? 0), 0)) }
}

const START: SettingType = {
  code: SETTING_TYPE.string,
  expected: 'earliest, latest, or by_duration: and an ISO 8601 duration such as PT1H',
  read: (text) => (parseStart(text) === undefined ? undefined : text),
}

const HEARTBEAT_INTERVAL = int(50n, 60_000n)
const SESSION_TIMEOUT = int(1000n, 3_600_000n)

/** Type and default, sorted by name. */
const SETTINGS = {
  'share.auto.offset.reset': [START, 'latest'],
  'share.delivery.count.limit': [int(1n, 1000n), '5'],
  'share.heartbeat.interval.ms': [HEARTBEAT_INTERVAL, '5000'],
  'share.isolation.level': [oneOf('read_committed', 'read_uncommitted'), 'read_uncommitted'],
  'share.partition.max.record.locks': [int(1n, 10_000n), '2000'],
  'share.record.lock.duration.ms': [int(1000n, 3_600_000n), '30000'],
  'share.renew.acknowledge.enable': [flag, 'true'],
  'share.session.timeout.ms': [SESSION_TIMEOUT, '45000'],
} as const
/** The defaults of the consumer configs are in the node's configuration. */
const TYPES: ReadonlyMap<string, SettingType> = new Map([
  ['consumer.heartbeat.interval.ms', HEARTBEAT_INTERVAL],
  ['consumer.session.timeout.ms', SESSION_TIMEOUT],
  ...Object.entries(SETTINGS).map(([name, [type]]) => [name, type] as const),
])

export class GroupSettings implements Component {
  readonly name = 'kafka group settings'
  readonly #context: Context
  readonly #table: SerialTable<GroupOverrides>
  readonly #refresh = new CoalescedCall(() => this.#table.upToDate(READ_DEADLINE_MS))
  readonly #writes = new BatchedCall((alterations: readonly Alteration[]) => this.#storeAll(alterations))
  readonly #limitLog: RateLimitedLog

  constructor(context: Context) {
    this.#context = context
    this.#limitLog = new RateLimitedLog(context.ports, 'warn', 'a group config was refused at kafka.groups_max', LOG_INTERVAL_MS)
    this.#table = context.tables.serialTable('kafka-group-settings', readOverrides)
  }

  start(): Promise<void> {
    return this.#table.watch(() => {})
  }

  async stop(): Promise<void> {}

  /** Resolves once this node knows all earlier changes. Rejects with a retriable code. */
  upToDate(): Promise<void> {
    return this.#refresh.join()
  }

  /** For members of the consumer protocol. Classic members bring their own timeouts. */
  consumerTimeoutsOf(groupId: string): GroupTimeouts {
    const own = this.#table.entries.get(groupId)
    const { kafka } = this.#context.config()
    const consumerSessionTimeout = Number(own?.['consumer.session.timeout.ms'] ?? kafka.consumerSessionTimeout)
    const consumerHeartbeatInterval = Number(own?.['consumer.heartbeat.interval.ms'] ?? kafka.consumerHeartbeatInterval)
    return {
      sessionTimeoutMs: consumerSessionTimeout,
      heartbeatIntervalMs: heartbeatIntervalOf({ consumerSessionTimeout, consumerHeartbeatInterval }),
    }
  }

  of(groupId: string): ShareSettings {
    const own = this.#table.entries.get(groupId)
    const get = (name: keyof typeof SETTINGS): string => own?.[name] ?? SETTINGS[name][1]
    const sessionTimeoutMs = Number(get('share.session.timeout.ms'))
    return {
      start: parseStart(get('share.auto.offset.reset')) ?? 'latest',
      attemptsMax: Number(get('share.delivery.count.limit')),
      isReadCommitted: get('share.isolation.level') === 'read_committed',
      unsettledMax: Number(get('share.partition.max.record.locks')),
      leaseMs: Number(get('share.record.lock.duration.ms')),
      mayRenew: get('share.renew.acknowledge.enable') === 'true',
      sessionTimeoutMs,
      heartbeatIntervalMs: Math.min(Number(get('share.heartbeat.interval.ms')), Math.floor(sessionTimeoutMs / 3)),
    }
  }

  get overrides(): ReadonlyMap<string, GroupOverrides> {
    return this.#table.entries
  }

  /** The groups that have a config of their own. */
  groupIds(): readonly string[] {
    return [...this.#table.entries.keys()]
  }

  /** `ofNode`: the defaults of the consumer configs. */
  describe(groupId: string, ofNode: readonly DescribedSetting[]): readonly DescribedSetting[] {
    const builtIn = Object.entries(SETTINGS).map(([name, [{ code }, value]]) => ({ name, value, source: SOURCE.builtIn, type: code }))
    return [...ofNode, ...builtIn].map(({ name, type, value: defaultValue, source }) => {
      const value = this.#table.entries.get(groupId)?.[name]
      const inherited = { name, value: defaultValue, source }
      const set = value === undefined ? [] : [{ name, value, source: SOURCE.group }]
      return { ...(set[0] ?? inherited), type, isReadOnly: false, synonyms: [...set, inherited], documentation: null }
    })
  }

  /** Concurrent changes share a commit. Rejects if the write fails. */
  alter(groupId: string, changes: readonly SettingChange[], options: AlterOptions): Promise<Refusal | undefined> {
    return this.#writes.add({ groupId, changes, ...options })
  }

  /** Validates the changes, and stores nothing. */
  overridesAfter(groupId: string, before: GroupOverrides, changes: readonly SettingChange[]): GroupOverrides | Refusal {
    if (groupId === '' || Buffer.byteLength(groupId) > GROUP_ID_BYTES_MAX)
      return new Refusal(KAFKA_ERROR.invalidRequest, `The name of a group must have 1 to ${GROUP_ID_BYTES_MAX} bytes.`)
    const values = valuesOf(changes)
    if (values instanceof Refusal) return values
    const merged = [...new Map([...Object.entries(before), ...values])]
    const after = Object.fromEntries(merged.filter((pair): pair is [string, string] => pair[1] !== undefined))
    return this.#checkTimeouts(after, values) ?? after
  }

  /** Checks only the pairs that a request changes, so that other configs can still be set after a node's default has changed. */
  #checkTimeouts(own: GroupOverrides, changed: ReadonlyMap<string, unknown>): Refusal | undefined {
    const defaults = { consumer: this.#context.config().kafka.consumerSessionTimeout, share: SETTINGS['share.session.timeout.ms'][1] }
    for (const [type, defaultMs] of Object.entries(defaults)) {
      const [interval, timeout] = [`${type}.heartbeat.interval.ms`, `${type}.session.timeout.ms`]
      const [intervalMs, timeoutMs] = [Number(own[interval] ?? 0), Number(own[timeout] ?? defaultMs)]
      if (intervalMs >= timeoutMs && (changed.has(interval) || changed.has(timeout)))
        return new Refusal(KAFKA_ERROR.invalidConfig, `${timeout} (${timeoutMs}) must be greater than ${interval} (${intervalMs}).`)
    }
    return undefined
  }

  async #storeAll(alterations: readonly Alteration[]): Promise<readonly (Refusal | undefined)[]> {
    const outcomes: (Refusal | undefined)[] = []
    for (const slice of slicesOf(alterations, CHANGES_PER_COMMIT)) outcomes.push(...(await this.#store(slice)))
    return outcomes
  }

  async #store(alterations: readonly Alteration[]): Promise<readonly (Refusal | undefined)[]> {
    await this.upToDate()
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const writes = new Map<string, GroupOverrides | undefined>()
      let { size } = this.#table.entries
      const outcomes = alterations.map(({ groupId, changes, validateOnly, replacesAll, precondition }) => {
        const before = (writes.has(groupId) ? writes : this.#table.entries).get(groupId)
        const after = precondition?.(before) ?? this.overridesAfter(groupId, replacesAll ? {} : (before ?? {}), changes)
        if (after instanceof Refusal) return after
        if (validateOnly) return undefined
        const entry = Object.keys(after).length > 0 ? after : undefined
        if (entry !== undefined && before === undefined && size >= this.#context.config().kafka.groupsMax) {
          this.#limitLog.log({ group: excerpt(groupId) })
          return new Refusal(KAFKA_ERROR.policyViolation, `${size} groups have configs, which is the limit of kafka.groups_max.`)
        }
        size += Number(entry !== undefined) - Number(before !== undefined)
        writes.set(groupId, entry)
        return undefined
      })
      if (writes.size === 0 || (await this.#table.commit(writes))) return outcomes
    }
    return alterations.map(() => new Refusal(KAFKA_ERROR.requestTimedOut, 'Other nodes keep changing group configs; try again later.'))
  }
}

/** Undefined restores a default. */
function valuesOf(changes: readonly SettingChange[]): ReadonlyMap<string, string | undefined> | Refusal {
  const values = new Map<string, string | undefined>()
  for (const change of changes) {
    const { name, operation } = change
    const type = TYPES.get(name)
    if (type === undefined && operation === 'delete') continue
    if (type === undefined) return new Refusal(KAFKA_ERROR.invalidConfig, `Unknown group config name: ${excerpt(name)}`)
    if (values.has(name)) return new Refusal(KAFKA_ERROR.invalidRequest, `The setting ${name} is named more than once.`)
    const value = operation === 'delete' ? undefined : valueAfter(change, type, '')
    if (value instanceof Refusal) return value
    values.set(name, value)
  }
  return values
}

const readOverrides = (value: unknown): GroupOverrides | undefined =>
  typeof value === 'object' && value !== null && Object.values(value).every((one) => typeof one === 'string')
    ? (value as GroupOverrides)
    : undefined
