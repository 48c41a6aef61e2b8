// SPDX-License-Identifier: Apache-2.0
// A real standalone node in the test's process, whose source of retention holds the test can call.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { mock } from 'node:test'
import { connectAsync, type IClientOptions, type MqttClient } from 'mqtt'
import { must } from '#base/assert'
import { loadConfig } from '#base/config/load'
import { matches } from '#base/topic-filter'
import { PageReader } from '#contract/client/page-reader'
import type { DurableReader } from '#contract/client/retention-holds'
import { MetaService } from '#meta'
import { composeNode } from '../../../../roles/compose/node.ts'
import { Node } from '../../../../roles/node.ts'
import { openEarlyPorts, openPorts, storeComponent } from '../../../../roles/ports.ts'
import { TenantView } from '../../../../src/engine/tenant/tenant-view.ts'
import { PASSWORD } from '../../../cluster/connector-api.ts'
import { freePort } from '../../../cluster/free-ports.ts'
import { ctlOf } from '../../../cluster/node-ctl.ts'
import { type RecordedHolds, recordHolds } from '../../recorded-holds.ts'

export const PERSISTENT: IClientOptions = { clean: false, properties: { sessionExpiryInterval: 3600 } }

export type HoldingNode = Awaited<ReturnType<typeof startHoldingNode>>

async function startNode(dataPath: string, settings: readonly string[]) {
  const [mqtt, http, kafka, amqp] = [await freePort(), await freePort(), await freePort(), await freePort()]
  const loaded = loadConfig({
    settings: [
      ...[`data_path=${dataPath}`, `mqtt.tcp_port=${mqtt}`, `http_port=${http}`, `kafka.port=${kafka}`, `amqp.port=${amqp}`],
      ...['mqtt.tls_port=0', 'mqtt.ws_port=0', 'mqtt.wss_port=0', `admin.password=${PASSWORD}`, ...settings],
    ],
  })
  assert.ok(loaded.kind === 'loaded', JSON.stringify(loaded))
  const early = openEarlyPorts(loaded.config, () => true)
  const ports = await openPorts(early, loaded.config, assert.ifError)
  const components = composeNode(ports, loaded.config, {
    unready: () => [],
    warnings: () => [],
    rollbackRisks: async () => [],
    metrics: ports.metrics,
  })
  const node = new Node(early.clock, early.logger)
  const setHoldSource = mock.method(TenantView.prototype, 'setHoldSource')
  await node.start([storeComponent(ports), ...components]).finally(() => setHoldSource.mock.restore())
  const {
    this: view,
    arguments: [source],
  } = must(setHoldSource.mock.calls[0], 'the node has set its source')
  return { node, components, engine: view as TenantView, source, mqtt, http, kafka, amqp }
}

/** Starts on the data in `directory`, if one is given, and leaves it there. */
export async function startHoldingNode(settings: readonly string[] = [], directory?: string) {
  const dataPath = directory ?? mkdtempSync(join(tmpdir(), 'robustmq-holds-'))
  const { node, components, engine, source, mqtt, http, kafka, amqp } = await startNode(dataPath, settings)
  const ctl = await ctlOf(http)
  const clients: MqttClient[] = []
  const holds = (): Promise<RecordedHolds> => recordHolds(source)

  async function connect(clientId: string, options: IClientOptions = {}): Promise<MqttClient> {
    const client = await connectAsync(`mqtt://127.0.0.1:${mqtt}`, { protocolVersion: 5, clientId, reconnectPeriod: 0, ...options })
    clients.push(client)
    return client
  }

  /** The payloads of the stored messages that a reader is owed, sorted. */
  async function owedTo(kind: DurableReader['kind'], name: string): Promise<readonly string[]> {
    const payloads = new Map<string, string>()
    for (const { reader, filter, reached } of (await holds()).owed) {
      if (reader.kind !== kind || reader.name !== name) continue
      for (const { id: log } of engine.logs().filter(({ storage }) => storage !== 'memory')) {
        const from = reached.get(log) ?? 0
        if (from >= engine.extent(log).end) continue
        const page = new PageReader((await engine.read({ log, from, filters: [filter], bytesMax: 1 << 20 })).batches)
        while (page.next(from)) {
          const { batch, record, topic } = page
          if (matches(filter, topic))
            payloads.set(`${log} ${record.position}`, batch.bytes.toString('utf8', record.payloadStart, record.end))
        }
      }
    }
    return [...payloads.values()].sort()
  }

  const readerOf = async (kind: DurableReader['kind'], name: string): Promise<DurableReader | undefined> =>
    (await holds()).owed.find(({ reader }) => reader.kind === kind && reader.name === name)?.reader

  return {
    ports: { mqtt, http, kafka, amqp },
    meta: must(
      components.find((component) => component instanceof MetaService),
      'a node has the meta service',
    ).defaultTenant,
    engine,
    ctl,
    holds,
    connect,
    owedTo,
    readerOf,
    async publish(topic: string, ...payloads: readonly string[]): Promise<void> {
      const client = await connect('')
      for (const payload of payloads) await client.publishAsync(topic, payload, { qos: 1 })
      await client.endAsync()
    },
    /** Runs the command that the reader names. */
    async release(kind: DurableReader['kind'], name: string): Promise<void> {
      await ctl.done(`${must(await readerOf(kind, name), `${name} is reported`).release.join(' ')} --yes`)
    },
    async stop(): Promise<void> {
      for (const client of clients) client.end(true)
      assert.deepEqual(await node.stop(), { kind: 'clean' })
      if (directory === undefined) rmSync(dataPath, { recursive: true, force: true })
    },
  }
}
