// SPDX-License-Identifier: Apache-2.0
// Backups and archives from before and after a split of the stripes restore, and the restored node can be split again.
import assert from 'node:assert/strict'
import { cpSync, writeFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { ConnectorApi } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'
import { assertReceived, configOf, ctl, type Message, openReader, run, SETTINGS, StripeTraffic, splitTo } from '../nodes/stripe-traffic.ts'
import { done } from '../operator-command.ts'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const OPTIONS = { timeout: 900_000 }
const KINDS = ['rocksdb', 'segment', 'external', 'archived'] as const
const OWN = [...SETTINGS, 'engine.stripes=1']

const isArchived = ({ topic }: Message): boolean => /^load\/(external|archived)\//.test(topic)

/** The offline session gets `kept` and then new messages, also after one more split. */
async function assertRestored(step: TestContext, directory: string, bucket: string, stripes: number, kept: readonly Message[]) {
  const node = await ServerProcess.start({ context: step, directory, settings: OWN, config: configOf(bucket, KINDS) })
  const api = await ConnectorApi.login(node.httpPort)
  const { data } = (await api.ask('GET', '/splits')) as { data: readonly { kind: string; groups: number }[] }
  assert.equal(data.find(({ kind }) => kind === 'stripes')?.groups, stripes)
  const topics = [...new Set(kept.map(({ topic }) => topic))]
  const publish = async (payload: string): Promise<readonly Message[]> => {
    await Promise.all(topics.map((topic) => eventually(() => api.ask('POST', '/publish', { topic, payload, qos: 1 }))))
    return topics.map((topic) => ({ topic, payload }))
  }
  const restored = await publish('restored')
  await splitTo(node, stripes + 1)
  const expected = [...kept, ...restored, ...(await publish('split again'))]
  await assertReceived('the offline session', (await openReader(step, node.port, 'offline')).messages, expected)
  await node.stop()
}

async function verifyRestores(context: TestContext, bucket: string, broker: ServerProcess, engine: ServerProcess): Promise<void> {
  const traffic = new StripeTraffic(context, KINDS)
  const copy = async (stripes: number) => {
    const sent = await traffic.stop()
    const [scratch, bucketCopy] = [temporaryDirectory(context), temporaryDirectory(context)]
    await eventually(async () => void (await done(ctl(engine, 'archive', 'snapshot'))))
    await done(ctl(engine, 'backup', `${scratch}/backup`))
    cpSync(bucket, bucketCopy, { recursive: true })
    return { stripes, sent, scratch, bucketCopy }
  }
  await (await openReader(context, broker.port, 'offline', 'load/#')).client.disconnect()
  await traffic.start(() => broker.port)
  const before = await copy(1)
  await traffic.start(() => broker.port)
  await splitTo(broker, 3)
  await traffic.progress()
  const after = await copy(3)

  for (const { stripes, sent, scratch, bucketCopy } of [before, after]) {
    await context.test(`an archive with ${stripes} stripes`, async (step) => {
      const [directory, own] = [temporaryDirectory(step), temporaryDirectory(step)]
      cpSync(bucketCopy, own, { recursive: true })
      writeFileSync(`${scratch}/node.toml`, configOf(own, KINDS))
      await done(run(['ctl', 'archive', 'restore', `${scratch}/node.toml`, '--take-over'], [`data_path=${directory}`]))
      await assertRestored(step, directory, own, stripes, sent.filter(isArchived))
    })
    await context.test(`a backup with ${stripes} stripes`, async (step) => {
      const directory = temporaryDirectory(step)
      await done(run(['restore', `${scratch}/backup`, '--take-over'], [`data_path=${directory}`]))
      await assertRestored(step, directory, bucketCopy, stripes, sent)
    })
  }
}

test('a standalone node', OPTIONS, async (context) => {
  const bucket = temporaryDirectory(context)
  const node = await ServerProcess.start({
    context,
    directory: temporaryDirectory(context),
    settings: OWN,
    config: configOf(bucket, KINDS),
  })
  await verifyRestores(context, bucket, node, node)
})

test('a cluster with split roles', OPTIONS, async (context) => {
  const bucket = temporaryDirectory(context)
  const options = { settings: OWN, config: configOf(bucket, KINDS) }
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta'], joiners: ['engine', 'engine', 'engine'] }, options)
  const broker = await cluster.spawnBroker('broker', options)
  await broker.untilReady()
  await verifyRestores(context, bucket, broker, cluster.process(2))
})
