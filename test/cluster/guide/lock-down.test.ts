// SPDX-License-Identifier: Apache-2.0
// Follows docs/guide/security.md, and then uses its broker from an address that is not loopback.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { withoutClient } from '../rocketmq/clients.ts'
import { GuideReader, PASSWORD, without } from './guide-reader.ts'

/** Exists only in the test's network namespace. */
const HOST = '192.0.2.1'
const CLIENTS = fileURLToPath(new URL('secure-clients.js', import.meta.url))

const EXPECTED: Readonly<Record<string, RegExp>> = {
  'mqtt, permitted': /^hello$/,
  'mqtt, unpermitted': /^error: .*Not authorized/,
  'mqtt, wrong password': /^error: .*Bad User Name or Password/,
  'mqtt, anonymous': /^error: .*Not authorized/,
  'mqtt, WebSocket': /^hello$/,
  'kafka, permitted': /^hello$/,
  'kafka, unpermitted': /^error: .*Topic authorization failed/,
  'kafka, wrong password': /^error: .*authentication failed/,
  'kafka, anonymous': /^error: .*Closed connection/,
  'kafka, another group': /^error: .*Group authorization failed/,
  'kafka, deleting its topic': /^error: .*Topic authorization failed/,
  'amqp, permitted': /^hello$/,
  'amqp, unpermitted': /^error: .*ACCESS.REFUSED/,
  'amqp, wrong password': /^error: .*ACCESS.REFUSED/,
  'amqp, anonymous': /^error: .*mechanism/,
  'amqp, default exchange': /^error: .*ACCESS.REFUSED/,
  'rocketmq, permitted': /^hello$/,
  'rocketmq, unpermitted': /^error: .*40300/,
  'rocketmq, wrong password': /^error: .*40100/,
  'rocketmq, anonymous': /^error: .*40100/,
}

test('security.md', { skip: without('/usr/bin/openssl', '/usr/bin/curl') || withoutClient }, async (context) => {
  const reader = await GuideReader.open(context)
  await reader.run(`ip address add ${HOST}/32 dev lo`)
  await reader.follow('security.md', [
    ['DNS:mq.example', `IP:${HOST}`],
    ['mq.example', HOST],
  ])

  await context.test('only the TLS ports are open to the network, and the admin port needs a login', async () => {
    const exposed = await reader.run(`ss -Hltn | awk '$4 !~ /^127/ { print $4 }' | cut -d : -f 2 | sort -n | xargs`)
    assert.equal(exposed, '5671 8082 8084 8883 9093')
    const statusOf = (path: string) => reader.run(`curl -s --cacert server.crt -o body -w '%{http_code}' https://localhost:58080${path}`)
    assert.deepEqual([await statusOf('/metrics'), await statusOf('/api/v1/users'), await statusOf('/health/ready')], ['401', '401', '200'])
  })

  await context.test('each protocol serves the permitted user and nobody else', async () => {
    const output = await reader.run(`NODE_EXTRA_CA_CERTS=server.crt '${process.execPath}' '${CLIENTS}' ${HOST} ${PASSWORD}`)
    const outcomes = JSON.parse(output.split('\n').at(-1) ?? '') as Readonly<Record<string, string>>
    const unexpected = Object.entries(EXPECTED).flatMap(([name, pattern]) =>
      pattern.test(outcomes[name] ?? '') ? [] : [[name, outcomes[name]]],
    )
    assert.deepEqual(unexpected, [])
  })
})
