// SPDX-License-Identifier: Apache-2.0
// HTTP ingestion on every node of a cluster while one is killed. Every message acknowledged with 204 survives.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { until } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'

const MESSAGES = 600

test('every node ingests messages over HTTP, and acknowledged ones survive its death', async (context) => {
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine', `admin.password=${PASSWORD}`] })
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  const authorization = `Bearer meters:${await api.createKey('meters', 'ingest')}`
  const reader = await connectAsync({ host: '127.0.0.1', port: cluster.process(1).port, protocolVersion: 5 })
  context.after(() => reader.endAsync(true))
  const seen = new Set<string>()
  reader.on('message', (_topic, payload) => seen.add(payload.toString()))
  await reader.subscribeAsync('meters/#', { qos: 1 })
  await api.set('meters', { type: 'http-source' })
  const send = async (node: number, body: string): Promise<number> => {
    const url = `http://127.0.0.1:${cluster.process(node).httpPort}/ingest/meters/${node}`
    return (await fetch(url, { method: 'POST', body, headers: { authorization } }).catch(() => undefined))?.status ?? 0
  }
  for (const node of [1, 2, 3]) await until(async () => (await send(node, 'first')) === 204)

  const stored: string[] = []
  let storedBySurvivors = 0
  let killing: Promise<void> | undefined
  for (let number = 0; number < MESSAGES; number += 6) {
    if (number === MESSAGES / 2) killing = cluster.process(3).kill()
    const bodies = Array.from({ length: 6 }, (_, at) => String(number + at))
    const statuses = await Promise.all(bodies.map((body, at) => send((at % 3) + 1, body)))
    stored.push(...bodies.filter((_, at) => statuses[at] === 204))
    storedBySurvivors += statuses.filter((status, at) => status === 204 && at % 3 < 2).length
  }
  await killing
  assert.ok(stored.length >= MESSAGES / 2, `${stored.length} of ${MESSAGES} were stored`)
  await until(() => stored.every((body) => seen.has(body)))
  // The total lacks the killed node's counts from its last second.
  await api.until('meters', ({ state, written }) => state === 'running' && written >= storedBySurvivors)
  context.diagnostic(`${stored.length} of ${MESSAGES} were answered with 204`)
})
