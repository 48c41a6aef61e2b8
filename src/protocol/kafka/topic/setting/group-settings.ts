// SPDX-License-Identifier: Apache-2.0
// The configs of share groups. As in Kafka, they are set by group id, whether or not the group exists, and outlive the group.
import { CoalescedCall } from '#base/async/coalesced-call'
import { Semaphore } from '#base/async/semaphore'
import type { Component } from '#base/component'
import { RateLimitedLog } from '#base/rate-limited-log'
import type { SerialTable } from '#contract/client/cluster/cluster-table'
import type { LeasePolicy } from '#contract/client/range-queue-client'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import type { KafkaContext } from '../../context.ts'
import { excerpt, Refusal } from '../refusal.ts'
import { type DescribedSetting, SOURCE } from './setting-describer.ts'
import { int, oneOf, SETTING_TYPE, type SettingType } from './setting-type.ts'
import { type SettingChange, valueAfter } from './topic-settings.ts'

/** Where a group starts in a partition for which it has no state. */
export type StartPolicy = 'earliest' | 'latest' | { readonly ageMs: number }

export interface ShareSettings extends LeasePolicy {
  readonly start: StartPolicy
  readonly sessionTimeoutMs: number
  readonly heartbeatIntervalMs: number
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

/** Type and default, sorted by name. */
const SETTINGS = {
  'share.auto.offset.reset': [START, 'latest'],
  'share.delivery.count.limit': [int(1n, 1000n), '5'],
  'share.heartbeat.interval.ms': [int(50n, 60_000n), '5000'],
  'share.isolation.level': [oneOf('read_committed', 'read_uncommitted'), 'read_uncommitted'],
  'share.partition.max.record.locks': [int(1n, 10_000n), '2000'],
  'share.record.lock.duration.ms': [int(1000n, 3_600_000n), '30000'],
  'share.session.timeout.ms': [int(1000n, 3_600_000n), '45000'],
} as const
const BY_NAME: ReadonlyMap<string, readonly [SettingType, string]> = new Map(Object.entries(SETTINGS))

export class GroupSettings implements Component {
  readonly name = 'kafka group settings'
  readonly #context: Pick<KafkaContext, 'config' | 'rangeQueues'>
  readonly #table: SerialTable<Overrides>
  readonly #refresh = new CoalescedCall(() => this.#table.upToDate(READ_DEADLINE_MS))
  /** Concurrent commits would only conflict. */
  readonly #writes = new Semaphore(1)
  readonly #limitLog: RateLimitedLog

  constructor(context: Pick<KafkaContext, 'ports' | 'config' | 'rangeQueues' | 'tables'>) {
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
      sessionTimeoutMs,
      heartbeatIntervalMs: Math.min(Number(get('share.heartbeat.interval.ms')), Math.floor(sessionTimeoutMs / 3)),
    }
  }

  /** The groups that have a config of their own. */
  groupIds(): readonly string[] {
    return [...this.#table.entries.keys()]
  }

  describe(groupId: string): readonly DescribedSetting[] {
    return [...BY_NAME].map(([name, [type, defaultValue]]) => {
      const value = this.#table.entries.get(groupId)?.[name]
      const builtIn = { name, value: defaultValue, source: SOURCE.builtIn }
      const set = value === undefined ? [] : [{ name, value, source: SOURCE.group }]
      return { ...(set[0] ?? builtIn), type: type.code, isReadOnly: false, synonyms: [...set, builtIn], documentation: null }
    })
  }

  /** Rejects if the write fails. */
  async alter(
    groupId: string,
    changes: readonly SettingChange[],
    { validateOnly, replacesAll }: { readonly validateOnly: boolean; readonly replacesAll: boolean },
  ): Promise<Refusal | undefined> {
    if (groupId === '' || Buffer.byteLength(groupId) > GROUP_ID_BYTES_MAX)
      return new Refusal(KAFKA_ERROR.invalidRequest, `The name of a group must have 1 to ${GROUP_ID_BYTES_MAX} bytes.`)
    const values = valuesOf(changes)
    if (values instanceof Refusal) return values
    return validateOnly ? undefined : await this.#writes.run(() => this.#store(groupId, values, replacesAll))
  }

  async #store(groupId: string, values: ReadonlyMap<string, string | undefined>, replacesAll: boolean): Promise<Refusal | undefined> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const { entries } = this.#table
      const before = Object.entries(replacesAll ? {} : (entries.get(groupId) ?? {}))
      const after = [...new Map([...before, ...values])].filter((pair): pair is [string, string] => pair[1] !== undefined)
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
    const known = BY_NAME.get(name)
    if (name.startsWith('consumer.'))
      return new Refusal(
        KAFKA_ERROR.policyViolation,
        'Consumer group configs are read-only. Set them in the [kafka] section of the RobustMQ configuration.',
      )
    if (known === undefined) return new Refusal(KAFKA_ERROR.invalidConfig, `Unknown group config name: ${excerpt(name)}`)
    if (values.has(name)) return new Refusal(KAFKA_ERROR.invalidRequest, `The setting ${name} is named more than once.`)
    const value = operation === 'delete' ? undefined : valueAfter(change, known[0], known[1])
    if (value instanceof Refusal) return value
    values.set(name, value)
  }
  return values
}

const readOverrides = (value: unknown): Overrides | undefined =>
  typeof value === 'object' && value !== null && Object.values(value).every((one) => typeof one === 'string')
    ? (value as Overrides)
    : undefined
