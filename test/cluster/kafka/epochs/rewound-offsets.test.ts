// SPDX-License-Identifier: Apache-2.0
// After records are lost, a group reads the new records that get their offsets, also if its client knows no leader epochs.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { OFFSET_COMMIT, OFFSET_FETCH } from '../../../../src/protocol/kafka/group/message/offset-messages.ts'
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from '../../../../src/protocol/kafka/security/sasl.ts'
import { CREATE_TOPICS } from '../../../../src/protocol/kafka/topic/request/create-topics.ts'
import { ConnectorApi, PASSWORD } from '../../connector-api.ts'
import { eventually } from '../../eventually.ts'
import { MetaCluster } from '../../meta-cluster.ts'
import { done, picture } from '../../operator-command.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../../server-process.ts'
import { startKafkaCluster, startKafkaNode } from '../kafka-nodes.ts'
import { prepare, produce, produceTo } from '../share-setup.ts'
import { WireClient } from '../wire-client.ts'
import { WireShareConsumer } from '../wire-share-consumer.ts'

const SLOW = { timeoutMs: 60_000 }
const SHARED = [{ name: 'robustmq.model', value: 'shared' }]

async function run(...words: readonly string[]): Promise<void> {
  const command = await ServerProcess.run(words)
  assert.equal(await command.exited, 0, command.stderr)
}

/** Asks each broker, because one of them is the coordinator. */
const atCoordinator = <T extends { readonly error: number }>(
  wires: readonly WireClient[],
  call: (wire: WireClient) => Promise<T | undefined>,
) => eventually(async () => (await Promise.all(wires.map(call))).find((one) => one?.error === 0) ?? assert.fail('no coordinator'), SLOW)

async function commit(wires: readonly WireClient[], name: string, offset: number, index = 0): Promise<void> {
  const request = { groupId: 'g', generation: -1, memberId: '', topics: [{ name, partitions: [{ index, offset, metadata: '' }] }] }
  await atCoordinator(wires, async (wire) => (await wire.call(OFFSET_COMMIT, request)).topics[0]?.partitions[0])
}

async function committed(wires: readonly WireClient[], name: string, index = 0): Promise<number> {
  const request = { groupId: 'g', topics: [{ name, partitions: [index] }] }
  return (await atCoordinator(wires, async (wire) => (await wire.call(OFFSET_FETCH, request, 7)).topics[0]?.partitions[0])).offset
}

test('a recovery clamps the offsets of partitions, shared partitions, views and tenants, once', async (context) => {
  const port = await freePort()
  const settings = [`kafka.port=${port}`, `admin.password=${PASSWORD}`, 'engine.stripes=1']
  const cluster = await MetaCluster.startLayout(context, { founders: ['meta,broker,engine'], joiners: [] }, { settings })
  const api = await ConnectorApi.login(cluster.process(1).httpPort)
  await api.ask('POST', '/kafka/views', { name: 'view', filter: 'sensors/+' })
  await api.ask('POST', '/tenants', { name: 'acme' })
  await eventually(() => api.ask('POST', '/users?tenant=acme', { username: 'ann', password: PASSWORD }))
  const connect = async () => {
    const [own, tenant] = [await WireClient.connect(context, port), await WireClient.connect(context, port)]
    await tenant.call(SASL_HANDSHAKE, { mechanism: 'PLAIN' })
    assert.equal((await tenant.call(SASL_AUTHENTICATE, { message: Buffer.from(`\0acme+ann\0${PASSWORD}`) })).error, 0)
    return { own, tenant }
  }
  const publish = (payload: string) => run('pub', '-p', String(cluster.process(1).port), '-q', '1', '-t', 'sensors/1', '-m', payload)
  const before = await eventually(connect)
  await before.own.call(CREATE_TOPICS, {
    topics: [
      { name: 'plain', partitionCount: 3 },
      { name: 'shared', partitionCount: 2, settings: SHARED },
    ],
  })
  await before.tenant.call(CREATE_TOPICS, { topics: [{ name: 'plain' }] })
  for (const index of [0, 1]) await produceTo(before.own, 'plain', index, 'ab')
  await produceTo(before.own, 'shared', 0, 'abcde')
  await produceTo(before.own, 'shared', 1, 'abc')
  await produce(before.tenant, 'plain', 'abcd')
  await publish('a')
  // As if the metadata were ahead of the logs. The group is behind in one partition, and another has no log.
  const places = [
    ['plain', 0],
    ['plain', 1],
    ['plain', 2],
    ['shared', 1],
    ['view', 0],
  ] as const
  for (const [name, index] of places) await commit([before.own], name, name === 'plain' && index === 1 ? 1 : 9, index)
  await commit([before.tenant], 'plain', 9)

  await cluster.process(1).kill()
  const own = [
    'roles=meta,broker,engine',
    'node_id=1',
    'engine.stripes=1',
    `data_path=${cluster.directoryOf(1)}`,
    `meta_addrs=1=${cluster.addressOf(1)}`,
    `grpc_port=${cluster.addressOf(1).split(':')[1]}`,
    'cluster.secret=a_secret_of_this_test',
  ]
  await run('recover', ...own.flatMap((setting) => ['--set', setting]))
  await (await cluster.spawn(1)).untilReady()
  const after = await eventually(connect)
  for (const [name, index] of places.slice(0, -1)) await produceTo(after.own, name, index, 'nnnnnnnnnn')
  await produce(after.tenant, 'plain', 'nnnnnnnnnn')
  await publish('n')
  const offsets = ({ own, tenant }: typeof after) =>
    Promise.all([...places.map(([name, index]) => committed([own], name, index)), committed([tenant], 'plain')])
  assert.deepEqual(await offsets(after), [2, 1, 0, 3, 1, 4])

  await commit([after.own], 'plain', 11)
  await cluster.process(1).kill()
  await (await cluster.spawn(1)).untilReady()
  assert.deepEqual(await offsets(await eventually(connect)), [11, 1, 0, 3, 1, 4])
})

test('after a restore from an archive, groups skip nothing that the archive has or that is new', async (context) => {
  const [file, directory] = [`${temporaryDirectory(context)}/node.toml`, temporaryDirectory(context)]
  const config = `[[archive]]\nname = "cold"\ntype = "directory"\npath = "${temporaryDirectory(context)}"\n[[topic]]\nfilter = "jobs"\narchive = "cold"\n`
  writeFileSync(file, config)
  const options = { config, settings: ['engine.stripes=1', `admin.password=${PASSWORD}`] }
  const node = await startKafkaNode(context, options)
  const wire = await WireClient.connect(context, node.kafkaPort)
  await prepare(wire, 'jobs', [], { 'auto.offset.reset': 'latest' })
  const worker = await new WireShareConsumer(wire, 'jobs', 'm').join()
  assert.equal(await worker.fetch({ waitMsMax: 0 }), '')
  await produce(wire, 'jobs', 'ab')
  await wire.call(CREATE_TOPICS, { topics: [{ name: 'shared', settings: SHARED }] })
  await produce(wire, 'shared', 'abc')
  await commit([wire], 'shared', 3)
  await (await ConnectorApi.login(node.process.httpPort)).ask('POST', '/archives/snapshot')

  await node.process.kill()
  await run('ctl', 'archive', 'restore', file, '--set', `data_path=${directory}`)
  const restored = await WireClient.connect(context, (await startKafkaNode(context, { ...options, directory })).kafkaPort)
  await produce(restored, 'jobs', 'n')
  await produce(restored, 'shared', 'nnnnn')
  assert.equal(await committed([restored], 'shared'), 0)
  const successor = await new WireShareConsumer(restored, 'jobs', 'n').join()
  assert.match(await successor.fetch({ waitMsMax: 10_000 }), /^a1 b1/)
})

test('a group starts over in a partition whose log was discarded with its node', { timeout: 300_000 }, async (context) => {
  const config = 'engine.stripes = 1\n[[topic]]\nfilter = "single"\nreplicas = 1\ncopies = 1\n'
  const { cluster, kafkaPortOf } = await startKafkaCluster(context, { config })
  const connect = (nodes: readonly number[]) => Promise.all(nodes.map((node) => WireClient.connect(context, kafkaPortOf(node))))
  await done(cluster.ctl('wait'))
  const wires = await connect(cluster.nodes)
  await wires[0]?.call(CREATE_TOPICS, { topics: [{ name: 'single' }] })
  for (const wire of wires) await eventually(() => produce(wire, 'single', 'a'), SLOW)
  await commit(wires, 'single', 3)
  const host = (await picture(cluster)).groups.find(({ voters }) => voters.length === 1)?.voters[0] as number

  await cluster.process(host).kill()
  await done(cluster.ctl('remove', String(host), '--lose-messages', '--timeout', '120s'))
  const survivors = await connect(cluster.nodes.filter((node) => node !== host))
  for (const wire of survivors) await eventually(() => produce(wire, 'single', 'nnn'), SLOW)
  assert.equal(await committed(survivors, 'single'), 0)
})
