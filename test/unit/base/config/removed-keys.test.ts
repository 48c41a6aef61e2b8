// SPDX-License-Identifier: Apache-2.0
// A key of an earlier release is refused with its replacement, unless it is a stored override.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatConfigError } from '#base/config/config-error'
import { loadConfig } from '#base/config/load'
import { findRuntimeKey } from '#base/config/runtime-keys'

const PATH = 'engine.retention.change_hold'
const REMOVAL = /the key was removed: .*ctl changes confirm/

test('a removed key is refused in the file, in the environment and as a new override', () => {
  const file = { name: 'config.toml', text: '', table: { engine: { retention: { change_hold: '1h' } } } }
  for (const input of [{ file }, { environment: { ROBUSTMQ_ENGINE__RETENTION__CHANGE_HOLD: '1h' } }]) {
    const outcome = loadConfig(input)
    assert.ok(outcome.kind === 'refused')
    assert.match(outcome.problems.map(formatConfigError).join(), REMOVAL)
  }
  assert.match(JSON.stringify(findRuntimeKey(PATH)), REMOVAL)
})

test('a stored override of a removed key does not keep the others from applying', () => {
  const outcome = loadConfig({ runtime: { version: 1, values: { [PATH]: '1h', 'mqtt.max_qos': '1' } } })
  assert.ok(outcome.kind === 'loaded')
  assert.equal(outcome.config.mqtt.maxQos, 1)
})

test('a removed key of a table is refused in the file, and skipped in a stored override', () => {
  const tenant = [{ name: 'acme', queues: 1, keep_unread: true }]
  const refused = loadConfig({ file: { name: 'config.toml', text: '', table: { tenant } } })
  assert.ok(refused.kind === 'refused')
  assert.match(refused.problems.map(formatConfigError).join(), /keep_unread: the key was removed: .* unread = "delete"/)

  const loaded = loadConfig({ runtime: { version: 1, values: { tenant: JSON.stringify(tenant) } } })
  assert.ok(loaded.kind === 'loaded')
  assert.deepEqual(loaded.config.tenant, [{ name: 'acme', queues: 1 }])
})
