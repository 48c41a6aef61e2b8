// SPDX-License-Identifier: Apache-2.0
// Values that earlier releases reject in keys that they know.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'smol-toml'
import { type LoadedConfig, loadConfig } from '#base/config/load'
import { configRollbackRisks, prematureOverrides } from '../../../../roles/configuration/added-settings.ts'

function load(values: Record<string, string>, settings: readonly string[] = []): LoadedConfig {
  const outcome = loadConfig({ runtime: { version: 1, values }, settings })
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  return outcome
}

const hosts = (entry: string): string => JSON.stringify([{ name: 'acme', connector_hosts: ['db', entry] }])
const acl = (qos: unknown): string => JSON.stringify([{ permission: 'deny', action: 'publish', topics: ['a'], qos }])

for (const [path, known, added, named] of [
  ['tenant', hosts('fd00::1'), hosts('db:5432'), /"db:5432" of 'acme'/],
  ['tenant', hosts('10.0.0.0/8'), hosts('[fd00::1]'), /connector_hosts/],
  ['security.acl', acl('1'), acl('0,1'), /qos = "0,1"/],
  ['mqtt.bind', '127.0.0.1', '192.0.2.1', /mqtt\.bind/],
] as const)
  test(`${path} = ${added} is refused as a new override, and is a risk where it is set`, () => {
    const [before, after] = [load({ [path]: known }), load({ [path]: added })]
    assert.deepEqual([prematureOverrides(load({}), before, 10), configRollbackRisks(before)], [[], []])
    assert.match(prematureOverrides(before, after, 10).join(), named)
    assert.deepEqual(prematureOverrides(before, after, 11), [])
    assert.deepEqual(prematureOverrides(after, load({ [path]: added, 'mqtt.max_qos': '1' }), 10), [])
    assert.match(configRollbackRisks(load({}, [`${path}=${added}`]))[0]?.text ?? '', named)
  })

for (const path of ['amqp.message_bytes_max', 'kafka.batch_bytes_max'])
  test(`${path} above 16 MiB waits for cluster version 12`, () => {
    const [before, after] = [load({ [path]: '16MiB' }), load({ [path]: '17MiB' })]
    assert.deepEqual([prematureOverrides(load({}), before, 11), configRollbackRisks(before)], [[], []])
    assert.deepEqual(prematureOverrides(before, after, 11), [`a runtime override of ${path} above 16MiB`])
    assert.deepEqual(prematureOverrides(before, after, 12), [])
    assert.match(configRollbackRisks(load({}, [`${path}=64MiB`]))[0]?.text ?? '', /does not start until .* above 16MiB/)
  })

test('sizes and durations that 0.3.0 cannot read are risks, with their line and a spelling that it reads', () => {
  const text = [
    'engine.retention.max_age = "1y"',
    'engine.retention.max_bytes = "10GiB"',
    'mqtt.session_expiry_max = "never"',
    '[[topic]]',
    'filter = "a/#"',
    'max_bytes = "10Gi"',
  ].join('\n')
  const outcome = loadConfig({ file: { name: 'a.toml', text, table: parse(text) }, settings: ['audit.max_age=never'] })
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  assert.deepEqual(configRollbackRisks(outcome), [
    { since: 12, text: '--set: audit.max_age = "never" is refused until it is written as "36500d"' },
    { since: 12, text: 'a.toml:1: engine.retention.max_age = "1y" is refused until it is written as "365d"' },
    { since: 12, text: 'a.toml:6: topic[].max_bytes = "10Gi" is refused until it is written as "10GiB"' },
  ])
})
