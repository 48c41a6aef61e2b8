// SPDX-License-Identifier: Apache-2.0
// Topic settings that are changed in the metadata at runtime and survive a restart. The node runs in this process, because the test calls
// internal interfaces.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '#base/config/load'
import type { TopicSettingsClient } from '#contract/client/topic-settings-client'
import { MetaService } from '#meta'
import { composeNode } from '../../../roles/compose/node.ts'
import { Node } from '../../../roles/node.ts'
import { openEarlyPorts, openPorts, storeComponent } from '../../../roles/ports.ts'
import { eventually } from '../eventually.ts'
import { RawClient } from '../raw-client.ts'
import { freePort, type TestScope, temporaryDirectory } from '../server-process.ts'

/** Few enough attempts that `engine.independent_logs_max` cannot be why a new topic gets no log. */
const HANDOVER = { timeoutMs: 20_000, intervalMs: 1000 }

interface RunningNode {
  readonly settings: TopicSettingsClient
  readonly port: number
  independentLogs(storage: string): Promise<number>
  stop(): Promise<void>
}

async function startNode(context: TestScope, directory: string): Promise<RunningNode> {
  const port = await freePort()
  const outcome = loadConfig({
    settings: [`data_path=${directory}`, `mqtt.tcp_port=${port}`, 'mqtt.tls_port=0', 'mqtt.ws_port=0', 'mqtt.wss_port=0', 'http_port=0'],
  })
  assert.ok(outcome.kind === 'loaded')
  const { config } = outcome
  const early = openEarlyPorts(config, () => undefined)
  const ports = await openPorts(early, config, (reason) => {
    throw reason
  })
  const components = composeNode(ports, config, {
    unready: () => [],
    warnings: () => [],
    rollbackRisks: async () => [],
    metrics: ports.metrics,
  })
  const node = new Node(early.clock, early.logger)
  const stop = async (): Promise<void> => assert.deepEqual(await node.stop(), { kind: 'clean' })
  context.after(stop)
  await node.start([storeComponent(ports), ...components])
  const meta = components.find((component) => component instanceof MetaService) as MetaService
  return {
    settings: meta.defaultTenant.topicSettings,
    port,
    independentLogs: async (storage) => {
      const line = (await ports.metrics.exposition())
        .split('\n')
        .find((text) => text.startsWith(`robustmq_engine_independent_logs{storage="${storage}"}`))
      return Number(line?.split(' ')[1] ?? Number.NaN)
    },
    stop,
  }
}

async function publish(port: number, topic: string): Promise<void> {
  const { client } = await RawClient.connect(port, 'publisher')
  client.send({ cmd: 'publish', topic, payload: 'x', qos: 1, messageId: 1, dup: false, retain: false })
  await client.next('puback')
  await client.disconnect()
}

test('topic settings apply after a handover, take precedence by their order, and are loaded before a restarted node serves', async (context) => {
  const directory = temporaryDirectory(context)
  const first = await startNode(context, directory)
  await publish(first.port, 'own/a')
  assert.equal(await first.independentLogs('segment'), 0)
  for (const entry of [
    { name: 'all', order: 5, table: { filter: 'own/#', storage: 'memory', offline: false } },
    { name: 'own', order: 1, table: { filter: 'own/+', storage: 'segment', model: 'independent', max_bytes: '16KiB' } },
  ])
    await first.settings.replace([{ name: entry.name, entry }])
  await eventually(async () => {
    await publish(first.port, 'own/a')
    assert.equal(await first.independentLogs('segment'), 1)
  }, HANDOVER)
  await first.stop()

  const second = await startNode(context, directory)
  await publish(second.port, 'own/b')
  assert.equal(await second.independentLogs('segment'), 2)
  assert.equal(await second.settings.replace([{ name: 'own', previous: (await second.settings.list())[0] }]), true)
  await eventually(async () => {
    const logs = await second.independentLogs('segment')
    await publish(second.port, `own/new-${logs}`)
    assert.equal(await second.independentLogs('segment'), logs)
  }, HANDOVER)
  await second.stop()
})
