// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mqttUrlOptions } from '#base/mqtt-url'

test('a URL gives its address, path and credentials', () => {
  assert.deepEqual(mqttUrlOptions('mqtt://[::1]:1884'), { protocol: 'mqtt', host: '::1', port: 1884, path: '' })
  assert.equal(mqttUrlOptions('mqtts://bücher.example').host, 'xn--bcher-kva.example')
  assert.deepEqual(mqttUrlOptions('wss://ann:p%40ss@hub/mqtt?clientId=c'), {
    protocol: 'wss',
    host: 'hub',
    path: '/mqtt?clientId=c',
    auth: 'ann:p@ss',
    query: { clientId: 'c' },
  })
})

test('a malformed URL is refused', () => {
  assert.throws(() => mqttUrlOptions('mqtt://two words:1883'), /not a valid URL/)
})
