// SPDX-License-Identifier: Apache-2.0
// The configs of topics and brokers.
import { request, type Scripts } from './raw-requests.ts'

type Configs = Readonly<Record<string, { readonly value: string | null }>>

const TOPIC = 2
const BROKER = 4
/** Values around the limits of every type of config. */
const PROBES = '| 5 |x|TRUE|-3|-2|-1|0|1|0.5|1e3|+7|13|23|1048576|2147483648|9223372036854775808'.split('|')
/** The configs whose defaults or presence differ on purpose. */
const DIFFERENT_DEFAULTS: Readonly<Record<string, string>> = {
  'max.message.bytes': 'limits',
  'message.timestamp.after.max.ms': 'limits',
  'min.insync.replicas': 'broker-configs',
  'message.downconversion.enable': 'further-configs',
  'message.format.version': 'further-configs',
  'message.timestamp.difference.max.ms': 'further-configs',
  'robustmq.model': 'further-configs',
  'robustmq.storage': 'further-configs',
}

export const CONFIG_SCRIPTS: Scripts = {
  async 'topic defaults'(pair) {
    await pair.createTopic('defaults')
    const configs = await pair.both<Configs>('describeConfigs', { name: 'defaults', details: true })
    for (const name of Object.keys({ ...configs.kafka, ...configs.robustmq }))
      pair.compare(name, { kafka: configs.kafka[name], robustmq: configs.robustmq[name] }, { accepted: DIFFERENT_DEFAULTS[name] })
  },

  async 'valid and invalid values'(pair) {
    await pair.createTopic('values')
    const { kafka } = await pair.both<Configs>('describeConfigs', { name: 'values' })
    const validate = async (key: string, values: readonly string[]) => {
      const outcomes = { kafka: {} as Record<string, unknown>, robustmq: {} as Record<string, unknown> }
      for (const value of values) {
        const results = await pair.both('alterConfigs', { name: 'values', changes: [{ key, value }], validateOnly: true })
        for (const side of ['kafka', 'robustmq'] as const) outcomes[side][value] = results[side]
      }
      pair.compare(`values of ${key}`, outcomes)
    }
    const ownProbes: Readonly<Record<string, readonly string[]>> = {
      'min.insync.replicas': ['x', '0', '1'],
      'segment.bytes': ['x', '13', '1048576', '2147483648'],
    }
    for (const key of Object.keys(kafka)) await validate(key, ownProbes[key] ?? PROBES)
    await validate('cleanup.policy', [
      'compact',
      'compact,delete',
      'delete, compact',
      'compact,compact',
      'Compact',
      'compact,',
      '[compact]',
    ])
    await validate('compression.type', ['gzip', 'uncompressed', 'none', 'GZIP'])
    await validate('message.timestamp.type', ['LogAppendTime', 'logappendtime'])
    await validate('min.cleanable.dirty.ratio', ['.5', '1.1', '5e-1'])
    await validate('leader.replication.throttled.replicas', ['*', '0:1,1:1', '0:1,*', '0:', '0:1, 1:1'])
  },

  async 'changing configs'(pair) {
    await pair.createTopic('alter', 1, { 'retention.bytes': '+01000000', 'min.cleanable.dirty.ratio': '.25' })
    const keys = [
      'cleanup.policy',
      'retention.ms',
      'retention.bytes',
      'min.cleanable.dirty.ratio',
      'min.compaction.lag.ms',
      'max.compaction.lag.ms',
    ]
    const settle = () => pair.eventually('describeConfigs', { name: 'alter', keys })
    const alter = async (...changes: readonly object[]) => {
      await pair.step('alterConfigs', { name: 'alter', changes })
      await settle()
    }
    await settle()
    await alter({ key: 'min.cleanable.dirty.ratio', value: '0.5' })
    await alter()
    await alter({ key: 'retention.ms', value: '900000000' })
    await alter({ key: 'retention.ms', value: null })
    await alter({ key: 'retention.ms', value: '1', op: 'APPEND' })
    await alter({ key: 'retention.ms', value: '5000' }, { key: 'retention.ms', value: '6000' })
    await alter({ key: 'retention.ms', value: '5000' }, { key: 'retention.bytes', value: 'x' })
    await alter({ key: 'retention.ms', op: 'DELETE' })
    await alter({ key: 'retention.ms', op: 'DELETE' })
    await alter({ key: 'colour', op: 'DELETE' })
    await alter({ key: 'colour', value: 'red' })
    await alter({ key: 'min.compaction.lag.ms', value: '2000' }, { key: 'max.compaction.lag.ms', value: '1000' })
    for (const [op, value] of [
      ['APPEND', 'compact'],
      ['APPEND', 'compact'],
      ['APPEND', 'x'],
      ['SUBTRACT', 'x'],
      ['SUBTRACT', 'delete'],
      ['SUBTRACT', 'compact'],
      ['DELETE', null],
    ])
      await alter({ key: 'cleanup.policy', op, value })
    for (const name of ['alter-unknown', 'alter bad', '']) {
      await pair.step('alterConfigs', { name, changes: [{ key: 'retention.ms', value: '1000' }] })
      await pair.step('describeConfigs', { name })
    }

    const resource = (configs: readonly object[]) => ({ resourceType: TOPIC, resourceName: 'alter', configs })
    const retention = { name: 'retention.ms', value: '800000000' }
    for (const api of ['ALTER_CONFIGS', 'INCREMENTAL_ALTER_CONFIGS']) {
      for (const resources of [
        [resource([retention])],
        [resource([retention, retention])],
        [resource([{ name: 'retention.ms', value: null }])],
        [{ ...resource([retention]), resourceType: 99 }],
      ]) {
        await pair.step('request', request(api, 1, { resources }))
        await settle()
      }
    }
    for (const configurationKeys of [['retention.ms'], ['colour']]) {
      const resources = [{ resourceType: TOPIC, resourceName: 'alter', configurationKeys }]
      for (const version of [1, 4]) await pair.step('request', request('DESCRIBE_CONFIGS', version, { resources, includeSynonyms: true }))
    }
  },

  async 'broker configs'(pair) {
    const keys = [
      'auto.create.topics.enable',
      'delete.topic.enable',
      'num.partitions',
      'log.retention.hours',
      'log.cleanup.policy',
      'compression.type',
      'transactional.id.expiration.ms',
      'log.message.timestamp.type',
      'socket.request.max.bytes',
    ]
    await pair.step('describeConfigs', { type: 'BROKER', name: '1', keys })
    const ownValues = ['message.max.bytes', 'offsets.retention.minutes', 'transaction.max.timeout.ms']
    await pair.step<Configs>('describeConfigs', { type: 'BROKER', name: '1', keys: ownValues }, { view: (configs) => Object.keys(configs) })
    for (const [resourceType, resourceName] of [
      [BROKER, '7'],
      [BROKER, 'x'],
      [99, 'x'],
    ] as const)
      await pair.step('request', request('DESCRIBE_CONFIGS', 4, { resources: [{ resourceType, resourceName }] }))
  },
}
