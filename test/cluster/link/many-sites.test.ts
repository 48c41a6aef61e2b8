// SPDX-License-Identifier: Apache-2.0
// A hub with workers sends each of many sites exactly its own messages, among other traffic, while sites connect.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { freePortsFrom } from '../server-process.ts'
import { byTopic, type Input } from '../transform/transform-fixture.ts'
import { hubConfig, Installation, linkTo, SITE } from './link-fixture.ts'

/** With their routes, more filters than the hub's shared scan lists. */
const SITES = Array.from({ length: 40 }, (_, n) => `site${n}`)
const KINDS = ['cmd', 'conf', 'note', 'own']

test('forty sites', async (context) => {
  const users = SITES.map((name) => ({ user_name: name, password: SITE.password, link: true }))
  const config = `${hubConfig(users)}\n[[topic]]\nfilter = "+/own/#"\nmodel = "independent"\n`
  const hub = await Installation.start(context, config, ['broker.workers=2', `grpc_port=${await freePortsFrom(3)}`])
  const edge = await Installation.start(context, '')
  const sent: Input[] = []
  const publishTo = async (sites: readonly string[]): Promise<void> => {
    const inputs = sites.map((site, at): Input => [`${site}/${KINDS[(sent.length + at) % KINDS.length]}/t`, String(sent.length + at)])
    sent.push(...inputs)
    await hub.publish(...inputs.flatMap((input): Input[] => [input, ['noise', 'x']]))
  }
  for (let count = 10; count <= SITES.length; count += 10) {
    const added = SITES.slice(count - 10, count)
    for (const site of added) {
      const down = KINDS.map((kind) => ({ filter: `${site}/${kind}/#` }))
      await edge.api.set(site, { type: 'link', ...linkTo(hub.wsPort, { username: site, up: [], down }) })
    }
    for (const site of added) await hub.connected(site)
    for (let round = 0; round < 5; round++) await publishTo(SITES.slice(round, count))
  }
  await eventually(async () => assert.deepEqual(await edge.stored('#'), byTopic(sent)))
  const { data } = (await hub.api.ask('GET', '/links')) as { data: { node: number }[] }
  assert.equal(new Set(data.map(({ node }) => node)).size, 2)
})
