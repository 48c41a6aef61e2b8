// SPDX-License-Identifier: Apache-2.0
// The default age limit spares what links, sites, bridges and Kafka share groups have not read, also through a kill.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually, until } from '../eventually.ts'
import { WireClient } from '../kafka/wire-client.ts'
import { WireShareConsumer } from '../kafka/wire-share-consumer.ts'
import { freePort } from '../server-process.ts'
import { hubConfig, Installation, linkTo } from './link-fixture.ts'

const SHORT_AGE = ['engine.retention.max_age=2s', 'engine.retention.check_interval=1s']
const KEPT = (filter: string): string => `[[topic]]\nfilter = "${filter}"\nmax_age = "1h"\n`

for (const storage of ['segment', 'rocksdb'])
  test(`backlogs in ${storage} logs outlive the default age`, async (context) => {
    const kafkaPort = await freePort()
    const settings = [...SHORT_AGE, `engine.default_storage=${storage}`]
    const view = '[[kafka.topic]]\nname = "jobs"\nfilter = "jobs"\n'
    const [hub, edge] = await Promise.all([
      Installation.start(context, hubConfig() + KEPT('site7/plant/#') + KEPT('meter/#'), settings),
      Installation.start(context, view + KEPT('cmd/#'), [...settings, `kafka.port=${kafkaPort}`]),
    ])
    const joinShareGroup = async () => new WireShareConsumer(await WireClient.connect(context, kafkaPort), 'jobs', 'one').join()
    const member = await joinShareGroup()
    assert.equal(await member.fetch({ waitMsMax: 0 }), '')
    await member.leave()
    await edge.api.set('cloud', { type: 'link', ...linkTo(hub.wsPort) })
    const url = `mqtt://127.0.0.1:${hub.process.port}`
    await edge.api.set('bridge', { type: 'mqtt-bridge', url, topics: ['meter/# out 1'] })
    await Promise.all([edge.connected(), edge.api.until('bridge', ({ state }) => state === 'running')])
    for (const name of ['cloud', 'bridge']) {
      await edge.api.ask('POST', `/connectors/${name}/pause`)
      await edge.api.until(name, ({ state }) => state === 'paused')
    }

    await Promise.all([edge.publish(['plant/a', '1'], ['meter/a', '2'], ['jobs', 'j']), hub.publish(['site7/cmd/a', '3'])])
    await edge.process.kill()
    await edge.start()
    for (const side of [hub, edge]) {
      await side.publish(['history', 'x'])
      await until(async () => !('history' in (await side.stored('history'))))
    }

    for (const name of ['cloud', 'bridge']) await edge.api.ask('POST', `/connectors/${name}/resume`)
    await eventually(async () => {
      const arrived = { ...(await hub.stored('site7/plant/#')), ...(await hub.stored('meter/#')), ...(await edge.stored('cmd/#')) }
      assert.deepEqual(arrived, { 'site7/plant/a': ['1'], 'meter/a': ['2'], 'cmd/a': ['3'] })
    })
    assert.deepEqual(await (await joinShareGroup()).pollRecords(), [{ value: 'j', deliveryCount: 1 }])
  })
