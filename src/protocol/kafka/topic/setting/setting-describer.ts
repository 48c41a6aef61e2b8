// SPDX-License-Identifier: Apache-2.0
// Topic, group and broker configs as DescribeConfigs reports them, each with its source.

import { buildConfig, type Config, keysOf, SCHEMA } from '#base/config/schema'
import { heartbeatIntervalOf } from '#base/config/section/kafka-schema'
import { formatAdvertisedListeners } from '../../cluster/advertised.ts'
import { INT_MAX, SETTING_TYPE, type SettingType } from './setting-type.ts'
import { FIXED_SETTINGS, TOPIC_SETTINGS, type TopicOverrides } from './topic-settings.ts'

/** As DescribeConfigs numbers them. */
export const SOURCE = Object.freeze({ topic: 1, node: 4, builtIn: 5, group: 8 } as const)

export interface SettingValue {
  readonly name: string
  readonly value: string
  readonly source: (typeof SOURCE)[keyof typeof SOURCE]
}

export interface DescribedSetting extends SettingValue {
  readonly type: SettingType['code']
  readonly isReadOnly: boolean
  /** The effective value and its fallbacks, in order of precedence. */
  readonly synonyms: readonly SettingValue[]
  readonly documentation: string | null
}

/** What only the running node knows. */
export interface BrokerInfo {
  /** The default replication factor. */
  readonly replicationFactor: number
  /** Absent for the settings that all brokers share. */
  readonly node?: { readonly id: number; readonly localHost: string }
}

const MINUTE_MS = 60_000
const HOUR_MS = 3_600_000
/** The version of Kafka whose requests are served. Tools choose by it what they send. */
const PROTOCOL_VERSION = '3.9-IV0'
/** In Kafka these have no value unless they are set: others, in hours, stand in for them. */
const WITHOUT_BUILT_IN_VALUE: ReadonlySet<string> = new Set([
  'log.retention.ms',
  'log.roll.ms',
  'log.roll.jitter.ms',
  'log.flush.interval.ms',
])
const NO_EFFECT = 'Kept and shown, but without effect in RobustMQ.'

export class SettingDescriber {
  readonly #config: () => Config
  #builtIn: Config | undefined

  constructor(config: () => Config) {
    this.#config = config
  }

  /** Sorted by name. `defaults` replace those of the broker. */
  ofTopic(own: TopicOverrides, isReadOnly: boolean, defaults: TopicOverrides = {}): readonly DescribedSetting[] {
    return [...TOPIC_SETTINGS].map(([name, { type, defaultValue, brokerName, effect }]) => {
      const ofBroker = this.#inherited(brokerName ?? name, defaultValue)
      const inherited = defaults[name] === undefined ? ofBroker : { ...ofBroker, value: defaults[name], source: SOURCE.node }
      const set = own[name] === undefined ? [] : [{ name, value: own[name], source: SOURCE.topic }]
      const isSynonym = brokerName !== undefined && (inherited.source === SOURCE.node || !WITHOUT_BUILT_IN_VALUE.has(brokerName))
      const synonyms = isSynonym ? [...set, inherited] : set
      return {
        ...(set[0] ?? inherited),
        name,
        type: type.code,
        isReadOnly: isReadOnly || FIXED_SETTINGS.includes(name),
        synonyms,
        documentation: effect ?? NO_EFFECT,
      }
    })
  }

  /** The configs that tools are known to request, plus topic defaults, sorted by name. */
  ofBroker({ replicationFactor, node }: BrokerInfo): readonly DescribedSetting[] {
    const { boolean, string, int, long } = SETTING_TYPE
    const shown = this.#readOnly.bind(this)
    const ofNode =
      node === undefined
        ? []
        : [
            shown('advertised.listeners', string, (config) => formatAdvertisedListeners(config, node.localHost)),
            shown('broker.id', int, () => node.id),
            ...(this.#config().zone === '' ? [] : [shown('broker.rack', string, ({ zone }) => zone)]),
            shown('node.id', int, () => node.id),
          ]
    return [
      ...ofNode,
      ...[...TOPIC_SETTINGS.values()].flatMap(({ brokerName, type, defaultValue }) =>
        brokerName ? [shown(brokerName, type.code, defaultValue)] : [],
      ),
      shown('auto.create.topics.enable', boolean, ({ kafka }) => kafka.autoCreateTopics),
      shown('default.replication.factor', int, () => replicationFactor),
      shown('delete.topic.enable', boolean, () => true),
      shown('group.initial.rebalance.delay.ms', int, ({ kafka }) => kafka.initialRebalanceDelay),
      shown('inter.broker.protocol.version', string, () => PROTOCOL_VERSION),
      shown('log.cleaner.enable', boolean, () => true),
      shown('log.retention.check.interval.ms', long, ({ engine }) => engine.retention.checkInterval),
      shown('log.retention.hours', int, ({ engine }) => Math.ceil(engine.retention.maxAge / HOUR_MS)),
      shown('max.connections', int, ({ kafka }) => kafka.connectionsMax),
      shown('num.partitions', int, ({ kafka }) => kafka.defaultPartitions),
      shown('offsets.retention.minutes', int, ({ kafka }) => Math.ceil(kafka.offsetsRetention / MINUTE_MS)),
      shown('socket.request.max.bytes', int, ({ kafka }) => kafka.requestBytesMax),
      shown('transaction.max.timeout.ms', int, ({ kafka }) => kafka.transactionTimeoutMax),
      shown('transactional.id.expiration.ms', int, ({ kafka }) => Math.min(kafka.transactionalIdExpiry, Number(INT_MAX))),
    ].sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** The defaults of the configs of KIP-848 groups, sorted by name. */
  ofGroup(): readonly DescribedSetting[] {
    return [
      this.#readOnly('consumer.heartbeat.interval.ms', SETTING_TYPE.int, ({ kafka }) => heartbeatIntervalOf(kafka)),
      this.#readOnly('consumer.session.timeout.ms', SETTING_TYPE.int, ({ kafka }) => kafka.consumerSessionTimeout),
    ]
  }

  #readOnly(name: string, type: SettingType['code'], valueIn: (config: Config) => unknown): DescribedSetting {
    const value = this.#inherited(name, (config) => String(valueIn(config)))
    return { ...value, type, isReadOnly: true, synonyms: [value], documentation: null }
  }

  #inherited(name: string, valueIn: (config: Config) => string): SettingValue {
    this.#builtIn ??= builtInConfig()
    const value = valueIn(this.#config())
    return { name, value, source: value === valueIn(this.#builtIn) ? SOURCE.builtIn : SOURCE.node }
  }
}

function builtInConfig(): Config {
  const defaults = new Map(keysOf(SCHEMA).map(({ path, key }) => [path, key.default]))
  return buildConfig((path) => defaults.get(path) ?? [])
}
