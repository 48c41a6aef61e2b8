// SPDX-License-Identifier: Apache-2.0
// A rule stores every output once and in order while its owner and the leaders are killed, and while the stripes split.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { temporaryDirectory } from '../server-process.ts'
import { byTopic, type Input, publishAll, readStored, SETTINGS } from './transform-fixture.ts'

const INPUTS = Number(process.env['TEST_RULE_INPUTS'] ?? 20_000)
const KILLS = 5
const KINDS = ['plain', 'segment', 'external']

test('three nodes: five kills and a split', { timeout: 590_000 }, async (context) => {
  const config = `[[archive]]\nname = "lake"\ntype = "directory"\npath = "${temporaryDirectory(context)}"
[[topic]]\nfilter = "out/segment/#"\nstorage = "segment"
[[topic]]\nfilter = "out/external/#"\nstorage = "external"\narchive = "lake"\n`
  const cluster = await MetaCluster.start(context, { settings: [...SETTINGS, 'roles=meta,broker,engine', 'engine.stripes=2'], config })
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  const inputs = Array.from({ length: INPUTS }, (_, n): Input => [`in/${n % 8}`, JSON.stringify({ n, kinds: [KINDS[n % 3], 'plain'] })])
  const outputs = inputs.flatMap((_, n) => [KINDS[n % 3], 'plain'].map((kind): Input => [`out/${kind}/${n % 8}`, `${n} ${kind}`]))
  await publishAll(cluster.process(1).port, inputs)
  // The rate leaves work in flight at every kill.
  const rule = {
    type: 'republish',
    filter: 'in/+',
    each: 'payload.kinds',
    start: 'earliest',
    rate: outputs.length / 40,
    batch_records: 100,
  }
  await api.set('spread', { ...rule, topic: 'out/${item}/${topic.1}', payload: '${payload.n} ${item}' })

  for (let kill = 1; kill <= KILLS; kill++) {
    const due = (kill * outputs.length) / (KILLS + 2)
    const { node: owner = 0 } = await api.until('spread', ({ state, written }) => state === 'running' && written >= due)
    if (kill === 3) await api.ask('POST', '/splits', { kind: 'stripes', to: 4 })
    const victim = kill % 2 === 1 ? owner : (owner % 3) + 1
    api.port = cluster.process((victim % 3) + 1).httpPort
    await cluster.process(victim).kill()
    await (await cluster.spawn(victim)).untilReady()
  }

  await api.until('spread', ({ state, lag }) => state === 'running' && lag?.records === 0)
  const stored = await eventually(() => readStored(api, 'out/#'))
  assert.deepEqual(byTopic(stored), byTopic(outputs))
  const { data } = (await api.ask('GET', '/splits')) as { data: { kind: string; groups: number }[] }
  assert.equal(data.find(({ kind }) => kind === 'stripes')?.groups, 4)
})
