// SPDX-License-Identifier: Apache-2.0
// Schemas and topic settings created on one node apply on all nodes, with third-party clients and payloads.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import avsc from 'avsc'
import { connectAsync, type MqttClient } from 'mqtt'
import protobuf from 'protobufjs'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'

const PASSWORD = 'password-of-the-operator'
const MOSQUITTO_CONNECTION_LOST = 7
const withoutMosquitto = spawnSync('mosquitto_pub', ['--version']).error !== undefined && 'there is no mosquitto_pub command here'

const AVRO = { type: 'record', name: 'Reading', fields: [{ name: 'temp', type: 'double' }] }
const PROTO = 'syntax = "proto3"; message Reading { double temp = 1; string unit = 2; }'
const SCHEMAS = {
  json: '{"type": "object", "required": ["temp"], "properties": {"temp": {"type": "number"}}}',
  avro: JSON.stringify(AVRO),
  protobuf: PROTO,
} as const

const reading = protobuf.parse(PROTO).root.lookupType('Reading')
const VALUE = { temp: 21.5 }
const PAYLOADS = {
  json: Buffer.from(JSON.stringify(VALUE)),
  avro: avsc.Type.forSchema(AVRO as avsc.Schema).toBuffer(VALUE),
  protobuf: Buffer.from(reading.encode(reading.create(VALUE)).finish()),
} as const
const INVALID_PAYLOAD = Buffer.from('21.5 degrees')

/** Calls the admin API of one node. */
async function apiOf(port: number): Promise<(method: string, path: string, body: unknown) => Promise<void>> {
  const ask = async (method: string, path: string, body: unknown, token?: string): Promise<string> => {
    const headers = { 'content-type': 'application/json', ...(token !== undefined && { authorization: `Bearer ${token}` }) }
    const response = await fetch(`http://127.0.0.1:${port}/api/v1${path}`, { method, headers, body: JSON.stringify(body) })
    const text = await response.text()
    assert.ok(response.ok, `${method} ${path}: ${text}`)
    return text
  }
  const { token } = JSON.parse(await ask('POST', '/login', { username: 'admin', password: PASSWORD })) as { readonly token: string }
  return async (method, path, body) => void (await ask(method, path, body, token))
}

const isTaken = (client: MqttClient, topic: string, payload: Buffer): Promise<boolean> =>
  client.publishAsync(topic, payload, { qos: 1 }).then(
    () => true,
    () => false,
  )

test('a schema is enforced on every node, for MQTT.js and mosquitto_pub', { skip: withoutMosquitto }, async (context) => {
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine', `admin.password=${PASSWORD}`] })
  const change = await apiOf(cluster.process(2).httpPort)
  for (const [type, schema] of Object.entries(SCHEMAS)) {
    await change('POST', `/schemas/${type}`, { type, schema })
    await change('PUT', `/topic-settings/${type}`, { settings: { filter: `${type}/#`, schema: type } })
  }
  const received: string[] = []
  const watcher = await connectAsync(`mqtt://127.0.0.1:${cluster.process(1).port}`, { protocolVersion: 5 })
  context.after(() => void watcher.end(true))
  watcher.on('message', (topic, payload) => received.push(`${topic} ${payload.toString('hex')}`))
  await watcher.subscribeAsync('#', { qos: 1 })
  const expected: string[] = []
  for (const node of [1, 2, 3]) {
    const { port } = cluster.process(node)
    const client = await connectAsync(`mqtt://127.0.0.1:${port}`, { protocolVersion: 5 })
    context.after(() => void client.end(true))
    for (const [type, payload] of Object.entries(PAYLOADS)) {
      await until(async () => !(await isTaken(client, `${type}/probe`, INVALID_PAYLOAD)))
      assert.equal(await isTaken(client, `${type}/${node}`, payload), true, `${type} on node ${node}`)
      expected.push(`${type}/${node} ${payload.toString('hex')}`)
    }
    const publish = (text: string) => spawnSync('mosquitto_pub', ['-p', String(port), '-t', `json/m${node}`, '-q', '1', '-m', text]).status
    // MQTT 3 can refuse a message only by closing the connection.
    assert.deepEqual([publish('{"temp": 1}'), publish('{"temp": "warm"}')], [0, MOSQUITTO_CONNECTION_LOST])
    expected.push(`json/m${node} ${Buffer.from('{"temp": 1}').toString('hex')}`)
  }
  await watcher.publishAsync('end', 'end', { qos: 1 })
  await until(() => received.filter((line) => !/^\w+\/probe /.test(line)).length >= expected.length + 1)
  const stored = received.filter((line) => !/^(end|\w+\/probe) /.test(line))
  assert.deepEqual(stored.sort(), expected.sort())
})
