// SPDX-License-Identifier: Apache-2.0
// Counts the timers and commits of an idle standalone node.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Poller } from '#base/async/poller'
import { TimerGrid } from '#base/async/timer-grid'
import type { Component } from '#base/component'
import { TenantInstances } from '#broker'
import { GroupClient } from '../../src/meta/service/group-client.ts'
import { composeProduction } from './composition.ts'
import { drawConfiguration } from './configuration.ts'
import { SimNode } from './node.ts'
import { SimClock } from './port/clock.ts'
import { LogCollector } from './port/logger.ts'
import { SimNetwork } from './port/network.ts'
import { SimProbe } from './port/probe.ts'
import { World } from './world/world.ts'

const MINUTE_MS = 60_000

/** The node's clock has a poller, as the real one does. */
async function startNode(settings: readonly string[]) {
  const world = new World({ seed: 1 })
  const drawn = drawConfiguration(world.random.stream('configuration'))
  const network = new SimNetwork(world, world.random.stream('network'), drawn.network)
  const probe = new SimProbe(world.random.stream('probe'), drawn.probe)
  const compose = composeProduction({ ...drawn, settings }, () => {})
  let components: readonly Component[] = []
  const node = new SimNode(1, { world, network, probe, log: new LogCollector(world) }, drawn.node, (ports, unready) => {
    Object.assign(ports.clock, { poller: new Poller(ports.clock) })
    components = compose(ports, unready)
    return components
  })
  node.start()
  assert.ok(await world.reaches(MINUTE_MS, 100, () => node.serving))
  await world.runFor(5_000)
  return { world, components }
}

test('an idle node sets at most 5 timers a second', async (t) => {
  const { world } = await startNode([])
  const timers = t.mock.method(SimClock.prototype, 'after').mock
  await world.runFor(20_000)
  assert.ok(timers.callCount() <= 5 * 20, `${timers.callCount()} timers`)
})

test('an idle node that spares flash storage commits once in four minutes', async (t) => {
  const { world } = await startNode(['engine.qos0_batch_time=30s'])
  const commands = t.mock.method(GroupClient.prototype, 'submit').mock
  await world.runFor(4.5 * MINUTE_MS)
  assert.equal(commands.callCount(), 1)
})

test('an idle tenant runs at most 30 tasks a minute', async (t) => {
  const { world, components } = await startNode(['kafka.port=9092', 'amqp.port=5672', 'tenant=[{"name":"acme"}]'])
  const schedulers = [t.mock.method(Poller.prototype, 'poll').mock, t.mock.method(TimerGrid.prototype, 'after').mock]
  const tasksPerMinute = async (): Promise<number> => {
    await world.runFor(15_000)
    for (const scheduler of schedulers) scheduler.resetCalls()
    await world.runFor(MINUTE_MS)
    return schedulers.reduce((sum, scheduler) => sum + scheduler.callCount(), 0)
  }
  const before = await tasksPerMinute()
  const tenants = components.find((component) => component instanceof TenantInstances)
  assert.ok(tenants)
  await world.runUntil(tenants.open('acme'))
  const added = (await tasksPerMinute()) - before
  assert.ok(added > 0 && added <= 30, `${added} tasks`)
})
