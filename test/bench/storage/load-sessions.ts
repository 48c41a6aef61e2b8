// SPDX-License-Identifier: Apache-2.0
// Stores offline sessions in bulk. Runs a standalone node in this process, creates one session over MQTT, and submits copies of it to
// the meta service, with the commands that a broker would use. `{n}` in the client id and the filters stands for the session's number.
//
//   node dist/test/bench/storage/load-sessions.js DIRECTORY COUNT CLIENT_ID FILTER...
import assert from 'node:assert/strict'
import { must } from '#base/assert'
import { loadConfig } from '#base/config/load'
import type { StoredSession } from '#contract/client/meta-client'
import { type BrokerIdentity, type SessionKey, TENANT } from '#contract/record/session'
import { isShared } from '#messaging'
import { MetaService } from '#meta'
import { composeNode } from '../../../roles/compose/node.ts'
import { Node } from '../../../roles/node.ts'
import { openEarlyPorts, openPorts, storeComponent } from '../../../roles/ports.ts'
import { until } from '../../cluster/eventually.ts'
import { freePort } from '../../cluster/free-ports.ts'
import { RawClient } from '../../cluster/raw-client.ts'

interface Template extends StoredSession {
  readonly owner: BrokerIdentity
}

const BATCH = 500
const BATCHES_IN_FLIGHT = 3
/** Every session has an expiry timer. */
const EXPIRY_SECONDS = 30 * 86_400

const [directory, countText, clientId = '', ...filters] = process.argv.slice(2)
const count = Number(countText)
assert.ok(Number.isSafeInteger(count) && count > 0 && filters.length > 0, 'usage: load-sessions.js DIRECTORY COUNT CLIENT_ID FILTER...')

const numbered = (text: string, number: number): string => text.replaceAll('{n}', String(number))
const keyOf = (number: number): SessionKey => ({ tenant: TENANT, clientId: numbered(clientId, number) })

/** Creates session 0. The template's filters keep their placeholders. */
async function createTemplate(meta: MetaService, port: number): Promise<Template> {
  const key = keyOf(0)
  const options = { protocolVersion: 5, clean: false, properties: { sessionExpiryInterval: EXPIRY_SECONDS } } as const
  const { client } = await RawClient.connect(port, key.clientId, options)
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions: filters.map((filter) => ({ topic: numbered(filter, 0), qos: 1 })) })
  await client.next('suback')
  const owner = must((await meta.defaultTenant.sessionRecord(key))?.owner, 'a connected session has an owner')
  await client.disconnect()
  await until(async () => (await meta.defaultTenant.sessionRecord(key))?.owner === undefined)
  const stored = must(await meta.defaultTenant.findSession(key), 'the session is persistent')
  const subscriptions = filters.map((filter) => {
    const subscription = stored.subscriptions.find((candidate) => candidate.filter === numbered(filter, 0))
    return { ...must(subscription, 'the subscription was granted'), filter }
  })
  return { ...stored, subscriptions, owner }
}

async function copy(meta: MetaService, { owner, subscriptions, cursors }: Template, numbers: readonly number[]): Promise<void> {
  const lifetime = { expirySeconds: EXPIRY_SECONDS, nowMs: meta.defaultTenant.duties.clock.now() }
  const create = async (number: number) => {
    const key = keyOf(number)
    const { uid, epoch } = (await meta.defaultTenant.openSession({ ...key, ...lifetime, owner, cleanStart: false, will: undefined }))
      .session
    const own = subscriptions.map((subscription) => ({ ...subscription, filter: numbered(subscription.filter, number) }))
    const writes = await Promise.all([
      meta.defaultTenant.subscribe(key, epoch, own),
      meta.defaultTenant.closeSession({ ...key, ...lifetime, epoch, keepWill: false }),
    ])
    for (const { kind } of writes) assert.equal(kind, 'done')
    return { key, uid, epoch, cursors, shared: own.map(({ filter }) => filter).filter(isShared) }
  }
  const sessions = await Promise.all(numbers.map(create))
  assert.deepEqual(await meta.defaultTenant.saveCursors(sessions), [])
  const parking = sessions.flatMap(({ key, uid, shared }) =>
    shared.length === 0 ? [] : meta.defaultTenant.parkSharedMember(key, uid, shared),
  )
  for (const outcome of await Promise.all(parking)) assert.equal(outcome, 'parked')
}

function* batches(): Generator<readonly number[]> {
  for (let first = 1; first < count; first += BATCH) yield Array.from({ length: Math.min(BATCH, count - first) }, (_, at) => first + at)
}

const port = await freePort()
const closedPorts = ['http_port', 'mqtt.tls_port', 'mqtt.ws_port', 'mqtt.wss_port'].map((key) => `${key}=0`)
const loaded = loadConfig({
  settings: [`data_path=${directory}`, `mqtt.tcp_port=${port}`, 'engine.retention.max_bytes=1TiB', ...closedPorts],
})
assert.equal(loaded.kind, 'loaded')
const early = openEarlyPorts(loaded.config, (line) => process.stderr.write(line))
const ports = await openPorts(early, loaded.config, assert.ifError)
const components = composeNode(ports, loaded.config, {
  unready: () => [],
  warnings: () => [],
  rollbackRisks: async () => [],
  metrics: ports.metrics,
})
const node = new Node(early.clock, early.logger)
await node.start([storeComponent(ports), ...components])
const meta = components.find((component) => component instanceof MetaService)
assert.ok(meta !== undefined)
const template = await createTemplate(meta, port)
const remaining = batches()
const lane = async (): Promise<void> => {
  for (const numbers of remaining) await copy(meta, template, numbers)
}
await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, lane))
assert.deepEqual(await node.stop(), { kind: 'clean' })
process.exit(0)
