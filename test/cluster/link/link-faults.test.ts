// SPDX-License-Identifier: Apache-2.0
// Both directions of a link are exact while its connection is cut, its acknowledgements are lost, and nodes of both sides are killed.
// The hub is a cluster behind a balancer, so the site moves between its nodes.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { FaultProxy } from '../fault-proxy.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { freePort } from '../server-process.ts'
import { openBalancer } from '../tcp-balancer.ts'
import { byTopic, type Input, publishAll, readStored, SETTINGS } from '../transform/transform-fixture.ts'
import { edgeConfig, hubConfig, Installation, untilLink } from './link-fixture.ts'

const MESSAGES = Number(process.env['TEST_LINK_MESSAGES'] ?? 20_000)
const FAULTS = ['cut', 'lost acknowledgement', 'edge killed', 'hub node killed'] as const
const ROUNDS = Number(process.env['TEST_LINK_FAULTS'] ?? 8)

const inputsOf = (prefix: string, round: number): readonly Input[] =>
  Array.from({ length: MESSAGES / ROUNDS }, (_, n) => [`${prefix}/${n % 16}`, JSON.stringify({ round, n, at: Math.sin(n + round) })])

test('a hub of three nodes, 300 ms away', { timeout: 590_000 }, async (context) => {
  const wsPorts = [await freePort(), await freePort(), await freePort()]
  const settingsOf = (node: number) => [`mqtt.ws_port=${wsPorts[node - 1]}`]
  const settings = [...SETTINGS, 'roles=meta,broker,engine', 'engine.stripes=2']
  const hub = await MetaCluster.start(context, { settings, settingsOf, config: hubConfig() })
  const api = await ConnectorApi.login(hub.process(1).httpPort)
  const proxy = await FaultProxy.open(context, await openBalancer(context, wsPorts))
  const delay = () => proxy.inject({ kind: 'delay', ms: 300 })
  delay()
  const edge = await Installation.start(context, edgeConfig(proxy.port))
  const sent = { up: [] as Input[], down: [] as Input[] }
  await untilLink(api, ({ state }) => state === 'connected')

  for (let round = 0; round < ROUNDS; round++) {
    const fault = FAULTS[round % FAULTS.length]
    const { node: owner = 1 } = await untilLink(api, ({ state }) => state === 'connected')
    const other = hub.process((owner % 3) + 1)
    api.port = other.httpPort
    if (fault === 'lost acknowledgement') proxy.inject({ kind: 'swallow', after: /./s })
    const [up, down] = [inputsOf('plant', round), inputsOf('site7/cmd', round)]
    await Promise.all([edge.publish(...up), publishAll(other.port, down)])
    sent.up.push(...up)
    sent.down.push(...down)
    if (round === ROUNDS / 2) await api.ask('POST', '/splits', { kind: 'stripes', to: 4 })
    if (fault === 'edge killed') await edge.process.kill().then(() => edge.start())
    else if (fault === 'hub node killed') {
      await hub.process(owner).kill()
      await (await hub.spawn(owner)).untilReady()
    } else {
      const { connections } = proxy
      delay()
      proxy.cut()
      await eventually(() => assert.ok(proxy.connections > connections))
    }
  }

  const expected = {
    up: byTopic(sent.up.map(([topic, payload]) => [`site7/${topic}`, payload])),
    down: byTopic(sent.down.map(([topic, payload]) => [topic.slice('site7/'.length), payload])),
  }
  await Promise.all([edge.publish(['plant/end', '']), publishAll(hub.process(1).port, [['site7/cmd/end', '']])])
  for (const side of [api, edge.api])
    await untilLink(side, ({ state, outgoing }) => state === 'connected' && outgoing.backlog === 0 && outgoing.messages > 0)
  await eventually(async () =>
    assert.deepEqual(byTopic(await readStored(api, 'site7/plant/#')), { ...expected.up, 'site7/plant/end': [''] }),
  )
  await eventually(async () => assert.deepEqual(await edge.stored('cmd/#'), { ...expected.down, 'cmd/end': [''] }))
})
