// SPDX-License-Identifier: Apache-2.0
// Messages that one connector has brought, and that another forwards.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../eventually.ts'
import { edgeConfig, hubConfig, Installation } from './link-fixture.ts'

test("a hub's sink forwards what a link or a source has brought", async (context) => {
  const [hub, cloud] = await Promise.all([Installation.start(context, hubConfig()), Installation.start(context, '')])
  const edge = await Installation.start(context, edgeConfig(hub.wsPort))
  const urlOf = ({ process }: Installation): string => `mqtt://127.0.0.1:${process.port}`
  await edge.publish(['pulled', 'by a source', { retain: true }])
  await hub.api.set('out', { type: 'mqtt', url: urlOf(cloud), filter: ['site7/#', 'pulled'] })
  await hub.api.until('out', ({ state }) => state === 'running')
  await hub.api.set('in', { type: 'mqtt-source', url: urlOf(edge), filter: 'pulled' })
  await edge.connected()
  await edge.publish(['plant/a', 'by a link'])
  await eventually(async () => assert.deepEqual(await cloud.stored('#'), { 'site7/plant/a': ['by a link'], pulled: ['by a source'] }))
})
