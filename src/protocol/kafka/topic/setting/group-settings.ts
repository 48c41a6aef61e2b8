// SPDX-License-Identifier: Apache-2.0
// The configs of consumer and share groups. As in Kafka, they are set by group id, whether or not the group exists, and outlive the group.
import { CoalescedCall } from '#base/async/coalesced-call'
import { Semaphore } from '#base/async/semaphore'
import type { Component } from '#base/component'
import { heartbeatIntervalOf } from '#base/config/section/kafka-schema'
import { RateLimitedLog } from '#base/rate-limited-log'
import type { SerialTable } from '#contract/client/cluster/cluster-table'
import type { LeasePolicy } from '#contract/client/range-queue-client'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import type { KafkaContext } from '../../context.ts'
import { excerpt, Refusal } from '../refusal.ts'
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
}

type Overrides = Readonly<Record<string, string>>

export const GROUP_ID_BYTES_MAX = 2048
const READ_DEADLINE_MS = 3_000
const LOG_INTERVAL_MS = 10_000
/** Each failed attempt means that another node has succeeded. */
const ATTEMPTS_MAX = 100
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
  readonly #table: SerialTable<Overrides>
  readonly #refresh = new CoalescedCall(() => this.#table.upToDate(READ_DEADLINE_MS))
  /** Concurrent commits would only conflict. */
  readonly #writes = new Semaphore(1)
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

  /** Rejects if the write fails. */
  async alter(groupId: string, changes: readonly SettingChange[], options: AlterOptions): Promise<Refusal | undefined> {
    if (groupId === '' || Buffer.byteLength(groupId) > GROUP_ID_BYTES_MAX)
      return new Refusal(KAFKA_ERROR.invalidRequest, `The name of a group must have 1 to ${GROUP_ID_BYTES_MAX} bytes.`)
    const values = valuesOf(changes)
    if (values instanceof Refusal) return values
    await this.upToDate()
    return await this.#writes.run(() => this.#store(groupId, values, options))
  }

  /** Checks only the pairs that a request changes, so that other configs can still be set after a node's default has changed. */
  #checkTimeouts(own: Overrides, changed: ReadonlyMap<string, unknown>): Refusal | undefined {
    const defaults = { consumer: this.#context.config().kafka.consumerSessionTimeout, share: SETTINGS['share.session.timeout.ms'][1] }
    for (const [type, defaultMs] of Object.entries(defaults)) {
      const [interval, timeout] = [`${type}.heartbeat.interval.ms`, `${type}.session.timeout.ms`]
      const [intervalMs, timeoutMs] = [Number(own[interval] ?? 0), Number(own[timeout] ?? defaultMs)]
      if (intervalMs >= timeoutMs && (changed.has(interval) || changed.has(timeout)))
        return new Refusal(KAFKA_ERROR.invalidConfig, `${timeout} (${timeoutMs}) must be greater than ${interval} (${intervalMs}).`)
    }
    return undefined
  }

  async #store(
    groupId: string,
    values: ReadonlyMap<string, string | undefined>,
    { validateOnly, replacesAll }: AlterOptions,
  ): Promise<Refusal | undefined> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const { entries } = this.#table
      const before = Object.entries(replacesAll ? {} : (entries.get(groupId) ?? {}))
      const after = [...new Map([...before, ...values])].filter((pair): pair is [string, string] => pair[1] !== undefined)
      const refusal = this.#checkTimeouts(Object.fromEntries(after), values)
      if (refusal !== undefined || validateOnly) return refusal
      if (after.length > 0 && !entries.has(groupId) && entries.size >= this.#context.config().kafka.groupsMax) {
        this.#limitLog.log({ group: excerpt(groupId) })
        return new Refusal(KAFKA_ERROR.policyViolation, `${entries.size} groups have configs, which is the limit of kafka.groups_max.`)
      }
      if (await this.#table.commit(new Map([[groupId, after.length > 0 ? Object.fromEntries(after) : undefined]]))) return undefined
    }
    return new Refusal(KAFKA_ERROR.requestTimedOut, 'Other nodes keep changing group configs; try again later.')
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

const readOverrides = (value: unknown): Overrides | undefined =>
  typeof value === 'object' && value !== null && Object.values(value).every((one) => typeof one === 'string')
    ? (value as Overrides)
    : undefined
