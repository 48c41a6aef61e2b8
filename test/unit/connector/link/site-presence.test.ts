// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Ports } from '#base/port/ports'
import type { OutgoingMessage } from '#messaging'
import { type PresenceDeps, SitePresence } from '../../../../src/connector/hub/site-presence.ts'

for (const isRetained of [true, false])
  test(`a site whose node has died goes offline once, and then silent${isRetained ? '' : ', although a quota retains nothing'}`, async () => {
    const world = { nowMs: 1000, isFenced: false, sweep: () => {} }
    const sites = new Map([['a/b', {}]])
    const published: OutgoingMessage[] = []
    const gauges = new Map<string, () => number>()
    const owner = { node: 2, bootEpoch: 1 }
    const read = async () => ({ progress: { owner } })
    const submitAll = async (messages: OutgoingMessage[]) => {
      published.push(...messages)
      return [{ kind: 'appended' }]
    }
    const ports = {
      clock: { realtime: () => world.nowMs, after: (_: number, sweep: () => void) => Object.assign(world, { sweep }) },
      metrics: { gauge: (name: string, _: string, value: () => number) => gauges.set(name, value) },
    }
    const deps = {
      sites: () => sites,
      isConnectedHere: () => false,
      progress: { read, presenceOf: async () => ({ owner, contactMs: 1000 }) },
      liveness: { incarnation: { node: 1 }, isFenced: () => world.isFenced },
      retained: { reader: async () => async () => ({ values: isRetained ? published.slice(-1) : [] }) },
      scopes: { connector: { refusal: () => undefined, submitAll } },
    }
    const presence = new SitePresence(ports as unknown as Ports, deps as unknown as PresenceDeps)
    const afterSweep = async () => {
      world.sweep()
      await nextTurn()
      return [published.map(({ payload }) => String(payload)), gauges.get('robustmq_sites_silent')?.()]
    }
    presence.start()
    assert.deepEqual(await afterSweep(), [['1'], 0])
    assert.equal(published[0]?.topic, '$SYS/broker/connection/site:a%2Fb/state')
    world.isFenced = true
    assert.deepEqual(await afterSweep(), [['1', '0'], 0])
    world.nowMs += 60_000
    assert.deepEqual(await afterSweep(), [['1', '0'], 1])
    assert.match(presence.problems().join(), /'a\/b' has been silent since 1970-01-01T00:00:01/)
    sites.clear()
    assert.deepEqual(await afterSweep(), [isRetained ? ['1', '0', ''] : ['1', '0'], 0])
  })
