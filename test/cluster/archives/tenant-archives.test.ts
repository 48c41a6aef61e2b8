// SPDX-License-Identifier: Apache-2.0
// Two tenants with equal topic names share one S3 server, through kills and a restore. The clients are MQTT.js and kcat.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { connect, type MqttClient } from 'mqtt'
import { listAllObjects } from '#contract/client/pack-listing'
import { depth } from '../../depth.ts'
import { openStore } from '../../unit/storage/open-archives.ts'
import { Deployment, type Layout } from '../backups/deployment.ts'
import { backupSection, s3Vault, startS3Vault } from '../backups/stores.ts'
import { eventually, until } from '../eventually.ts'
import { runKcat } from '../kafka/kcat.ts'
import { done } from '../operator-command.ts'
import { cheapHash } from '../rules/matrix-node.ts'

const TENANTS = ['acme', 'beta']
const [KILLS, MESSAGES_PER_ROUND] = [depth(1, 3), depth(200, 2000)]
const WINDOW = 100
const PASSWORD = 'secret-of-ann'
const ARCHIVED = { archive: 'lake', keep_local: '1s' }
const EXTERNAL = { archive: 'lake', storage: 'external' }
const MQTT_TOPICS = { 'plant/a': ARCHIVED, 'logs/a': EXTERNAL }
const KAFKA_TOPICS = { ledger: ARCHIVED, events: EXTERNAL }
const LAKE = { prefix: 'lake', pack_bytes: '64KiB', pack_age: '2s', delete_after: '1s', flush_interval: '20ms' }

/** One tenant's clients, and what they have stored. */
class TenantClients {
  readonly name: string
  /** By topic, in the order of sending. */
  readonly #sent = new Map([...Object.keys(MQTT_TOPICS), ...Object.keys(KAFKA_TOPICS)].map((topic) => [topic, [] as string[]]))
  /** The MQTT messages without an acknowledgement, which may be stored or not. */
  readonly #unacknowledged = new Set<string>()
  #count = 0

  constructor(name: string) {
    this.name = name
  }

  async create(deployment: Deployment): Promise<void> {
    const ask = (method: string, path: string, body: object) =>
      eventually(() => deployment.ask(method, `${path}?tenant=${this.name}`, body))
    await done(deployment.ctl('tenants', 'update', this.name, 'archives=["lake"]', 'archived_bytes=1TiB'))
    await ask('POST', '/users', { username: 'ann', passwordHash: cheapHash(PASSWORD), allowAnonymous: true })
    for (const [filter, settings] of Object.entries({ ...MQTT_TOPICS, ...KAFKA_TOPICS }))
      await ask('PUT', `/topic-settings/${filter.replace('/', '-')}`, { settings: { filter, ...settings } })
    for (const name of Object.keys(KAFKA_TOPICS)) await ask('POST', '/kafka/topics', { name, partitions: 1 })
  }

  /** Calls `onHalfway` while messages are in flight. */
  async write(deployment: Deployment, onHalfway = (): void => {}): Promise<void> {
    const client = await this.#connect(deployment, 'writer')
    const publish = async (topic: string): Promise<void> => {
      for (let count = 0; count < MESSAGES_PER_ROUND; count += WINDOW) {
        const values = this.#next(topic, WINDOW)
        const acknowledgements = values.map((value) =>
          client.publishAsync(topic, value, { qos: 2 }).catch(() => this.#unacknowledged.add(value)),
        )
        if (count === MESSAGES_PER_ROUND / 2) onHalfway()
        await Promise.all(acknowledgements)
      }
    }
    const produce = (topic: string): Promise<unknown> =>
      this.#kcat(deployment, `-P -E -t ${topic} -X enable.idempotence=true -X batch.num.messages=20`, this.#next(topic, MESSAGES_PER_ROUND))
    try {
      await Promise.all([...Object.keys(MQTT_TOPICS).map(publish), ...Object.keys(KAFKA_TOPICS).map(produce)])
    } finally {
      await client.endAsync(true)
    }
  }

  /** Leaves a persistent session behind, which `verify` drains. */
  async subscribe(deployment: Deployment, clientId: string): Promise<void> {
    const client = await this.#connect(deployment, clientId)
    await client.subscribeAsync(Object.keys(MQTT_TOPICS), { qos: 1 })
    await client.endAsync()
  }

  async verify(deployment: Deployment, clientId: string): Promise<void> {
    for (const topic of Object.keys(KAFKA_TOPICS))
      assert.deepEqual(await this.#kcat(deployment, `-C -e -q -t ${topic}`), this.#sent.get(topic))
    const received = new Map(Object.keys(MQTT_TOPICS).map((topic) => [topic, [] as string[]]))
    const client = await this.#connect(deployment, clientId, (topic, payload) => received.get(topic)?.push(String(payload)))
    try {
      for (const [topic, values] of received) {
        const sent = this.#sent.get(topic) ?? []
        const acknowledged = sent.filter((value) => !this.#unacknowledged.has(value))
        assert.ok(acknowledged.length >= MESSAGES_PER_ROUND)
        await until(() => values.includes(acknowledged.at(-1) ?? ''))
        const required = new Set([...values, ...acknowledged])
        assert.deepEqual(
          values,
          sent.filter((value) => required.has(value)),
        )
      }
    } finally {
      await client.endAsync(true)
    }
  }

  #next(topic: string, count: number): readonly string[] {
    const values = Array.from({ length: count }, () => `${this.name} ${this.#count++} `).map(
      (label) => label + createHash('shake128', { outputLength: 200 }).update(label).digest('hex'),
    )
    this.#sent.get(topic)?.push(...values)
    return values
  }

  #connect(deployment: Deployment, clientId: string, onMessage?: (topic: string, payload: Buffer) => void): Promise<MqttClient> {
    const session = { clientId, protocolVersion: 5, clean: false, properties: { sessionExpiryInterval: 3600 } } as const
    const login = { username: `${this.name}+ann`, password: PASSWORD, reconnectOnConnackError: true }
    const client = connect(`mqtt://127.0.0.1:${deployment.process().port}`, { ...session, ...login, reconnectPeriod: 200 })
    client.on('error', () => {}).on('message', (topic, payload) => onMessage?.(topic, payload))
    return until(() => client.connected && client)
  }

  #kcat(deployment: Deployment, words: string, values: readonly string[] = []): Promise<string[]> {
    const login = `-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=${this.name}+ann -X sasl.password=${PASSWORD}`
    return runKcat(`127.0.0.1:${deployment.broker.kafka}`, `${words} ${login}`, values.map((value) => `${value}\n`).join(''))
  }
}

async function exercise(context: TestContext, layout: Layout): Promise<void> {
  const vault = await startS3Vault(context)
  if (vault === undefined) return
  const { port } = vault.proxy
  const tablesOf = (keep: string): string =>
    `engine.intake_epoch = "2s"\n${s3Vault(port, { prefix: 'vault' })}${s3Vault(port, { name: 'lake', ...LAKE })}${backupSection(keep)}`
  const keys = { type: 's3', url: `http://127.0.0.1:${port}`, bucket: 'plant', access_key: 'admin', secret_key: 'secret' }
  const lake = openStore(context, { ...keys, prefix: LAKE.prefix })
  const objects = async (): Promise<readonly string[]> => {
    const names: string[] = []
    for await (const { name } of listAllObjects(lake, '')) if (/^intake\/|\.pack$/.test(name)) names.push(name)
    return names
  }
  const [acme, beta] = TENANTS.map((name) => new TenantClients(name)) as [TenantClients, TenantClients]
  const inBoth = (work: (tenant: TenantClients) => Promise<void>): Promise<unknown> => Promise.all([acme, beta].map(work))
  const packAll = async (deployment: Deployment): Promise<void> => {
    await eventually(() => done(deployment.ctl('archive', 'snapshot')))
    for (const name of TENANTS)
      await eventually(async () => assert.deepEqual((await deployment.ask<{ data: [] }>('GET', `/topics?tenant=${name}`)).data, []))
  }

  const original = await Deployment.start(context, layout, tablesOf('1h'))
  for (const tenant of [acme, beta]) await tenant.create(original)
  for (const reader of ['before', 'after', 'last']) await inBoth((tenant) => tenant.subscribe(original, reader))
  await inBoth((tenant) => tenant.write(original))
  for (let round = 0; round < KILLS; round++) {
    const node = original.nodes.at(-1 - (round % original.nodes.length)) ?? 1
    let restarted: Promise<void> | undefined
    const restart = async (): Promise<void> => {
      await original.process(node).kill()
      await original.startNodes([node])
    }
    const restartOnce = (): void => {
      restarted ??= restart()
    }
    await inBoth((tenant) => tenant.write(original, restartOnce))
    await restarted
  }
  await packAll(original)

  await context.test('each tenant reads exactly its own records from the store, and every object is in a folder of a tenant', async () => {
    await inBoth((tenant) => tenant.verify(original, 'before'))
    assert.deepEqual([...new Set((await objects()).map((name) => /\/tenants\/(\d+)\//.exec(name)?.[1]))].sort(), ['1', '2'])
  })

  await inBoth((tenant) => tenant.write(original))
  await original.writePoint()
  await original.destroy()
  const inherited = new Set(await objects())
  const restored = await Deployment.plan(context, layout, tablesOf('1h'))
  await restored.restoreAndStart('--take-over')
  await inBoth((tenant) => tenant.write(restored))
  await packAll(restored)

  await context.test('so does each after a restore', async () => void (await inBoth((tenant) => tenant.verify(restored, 'after'))))

  await context.test('deleting a tenant empties its folders once no recovery point needs them, and no other', async () => {
    const packsOf = async (id: number) => (await objects()).filter((name) => name.includes(`/tenants/${id}/logs/`) && !inherited.has(name))
    await restored.writePoint()
    const [ofAcme, ofBeta] = [await packsOf(1), await packsOf(2)]
    assert.ok(ofAcme.length >= 4 && ofBeta.length >= 4)
    await done(restored.ctl('tenants', 'delete', 'acme', '--confirm', 'acme'))
    assert.deepEqual(await packsOf(1), ofAcme)
    await restored.reload(tablesOf('1s'))
    await eventually(() => restored.ask('POST', '/changes/backup-keep/confirm'))
    const own = async () => (await objects()).filter((name) => !inherited.has(name))
    // Some of beta's packs may go too: a leader change leaves uploads that were never committed.
    const others = async () => (await own()).filter((name) => !ofBeta.includes(name))
    await eventually(async () => assert.deepEqual(await others(), []), { timeoutMs: 180_000, intervalMs: 500 })
    assert.equal((await objects()).filter((name) => inherited.has(name)).length, inherited.size)
    await beta.verify(restored, 'last')
  })
}

test('two tenants share an S3 server on one node', { timeout: 900_000 }, (context) => exercise(context, 'standalone'))
test('two tenants share an S3 server on three nodes', { timeout: 900_000 }, (context) => exercise(context, 'combined'))
