// SPDX-License-Identifier: Apache-2.0
// Checks each row of the manual's table of differences from Mosquitto, on a real Mosquitto and on the node that imports its files.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { IClientOptions, IConnackPacket } from 'mqtt'
import { until } from '../eventually.ts'
import { freePort, ServerProcess, temporaryDirectory } from '../server-process.ts'
import { connect, runImport, succeeds } from './importing.ts'
import { Mosquitto, withoutMosquitto } from './mosquitto.ts'

type Peer = Awaited<ReturnType<typeof connect>>

/** 'open' has no restrictions, 'secured' has users and the ACL, and 'unverified' only the ACL. */
const LISTENERS = ['websocket', 'secured', 'unverified', 'open'] as const

interface Broker {
  connect(options?: IClientOptions, listener?: (typeof LISTENERS)[number]): Promise<Peer>
  killAndRestart(): Promise<void>
}

const ACL = 'pattern %c/#\nuser ann\ntopic ann/#\n'
const ANN = { username: 'ann', password: 'pw' }
const persistent = (clientId: string): IClientOptions => ({ clientId, clean: false, properties: { sessionExpiryInterval: 600 } })
const publish = ({ client }: Peer, topic: string, payload = 'x', retain = false) =>
  succeeds(client.publishAsync(topic, payload, { qos: 1, retain }))
const subscribe = ({ client }: Peer, filter: string) => succeeds(client.subscribeAsync(filter, { qos: 1 }))

/** The messages so far. After a round trip, a client has everything that the broker had queued for it. */
async function received(peer: Peer): Promise<readonly string[]> {
  await peer.client.unsubscribeAsync('none')
  return peer.received()
}

/** By the row's first cell: a probe, and its results in Mosquitto and here. */
const ROWS: Readonly<Record<string, readonly [probe: (broker: Broker) => Promise<unknown>, mosquitto: unknown, ours: unknown]>> = {
  'Overlapping subscriptions in MQTT 5': [
    async (broker) => {
      const peer = await broker.connect()
      for (const filter of ['over/#', 'over/+']) await subscribe(peer, filter)
      await publish(peer, 'over/a')
      return (await received(peer)).length
    },
    2,
    1,
  ],
  'Backlog of an offline session': [
    async (broker) => {
      const before = await broker.connect(persistent('backlog'))
      await subscribe(before, 'backlog')
      await before.client.endAsync()
      const sender = await broker.connect()
      for (let at = 0; at < 1100; at += 10) await Promise.all(Array.from({ length: 10 }, () => publish(sender, 'backlog')))
      const after = await broker.connect(persistent('backlog'))
      await until(() => after.packets.length >= 1000)
      await publish(sender, 'backlog', 'last')
      await until(() => after.received().includes('backlog last'))
      return after.packets.length - 1
    },
    1000,
    1100,
  ],
  'Offline member of a shared subscription': [
    async (broker) => {
      const [offline, online] = [await broker.connect(persistent('member')), await broker.connect()]
      for (const member of [offline, online]) await subscribe(member, '$share/g/work')
      await offline.client.endAsync()
      for (const payload of ['1', '2', '3', '4']) await publish(online, 'work', payload)
      await until(() => online.packets.length >= 2)
      return (await received(online)).length
    },
    2,
    4,
  ],
  'Shared subscription without a readable topic': [
    async (broker) => subscribe(await broker.connect(ANN, 'secured'), '$share/g/other'),
    true,
    false,
  ],
  'User name without a password file or certificate': [
    async (broker) => publish(await broker.connect(ANN, 'unverified'), 'ann/a'),
    true,
    false,
  ],
  'Pattern that begins with `%c` or `%u`': [
    async (broker) => publish(await broker.connect({ ...ANN, clientId: '$id' }, 'secured'), '$id/a'),
    true,
    false,
  ],
  'Repeated wrong passwords': [
    async (broker) => {
      const codes: unknown[] = []
      for (let attempt = 0; attempt < 7; attempt++)
        await broker.connect({ username: 'eve', password: 'no' }, 'secured').catch(({ code }) => codes.push(code))
      return [codes[0], codes.includes(0x9f)]
    },
    [0x87, false],
    [0x86, true],
  ],
  '`$delayed/…`, `$exclusive/…`': [
    async (broker) => {
      const peer = await broker.connect()
      await subscribe(peer, '$exclusive/mine')
      for (const topic of ['mine', '$exclusive/mine']) await publish(peer, topic)
      return received(peer)
    },
    ['$exclusive/mine x'],
    ['mine x'],
  ],
  'Topics such as `$SYSTEM/a` and `$shared/a`': [async (broker) => publish(await broker.connect(), '$SYSTEM/a'), false, true],
  '`$SYS/broker/…`': [
    async (broker) => {
      const peer = await broker.connect()
      await subscribe(peer, '$SYS/broker/#')
      await until(() => peer.packets.some(({ topic }) => topic === '$SYS/broker/uptime'))
      const version = (await received(peer)).find((line) => line.startsWith('$SYS/broker/version'))
      return version?.includes('mosquitto')
    },
    true,
    false,
  ],
  'Limits announced in CONNACK': [
    async (broker) => {
      const { client } = await broker.connect()
      const { properties = {} } = (client as unknown as { connackPacket: IConnackPacket }).connackPacket
      return [properties.receiveMaximum, properties.topicAliasMaximum, properties.maximumPacketSize]
    },
    [20, 10, undefined],
    [undefined, 32, 16 * 1024 * 1024],
  ],
  'PUBACK without subscribers': [
    async (broker) => {
      const peer = await broker.connect()
      let code: unknown
      peer.client.on('packetreceive', (packet) => {
        if (packet.cmd === 'puback') code = packet.reasonCode
      })
      await publish(peer, 'nobody')
      return code
    },
    0x10,
    0,
  ],
  'WebSocket path': [(broker) => succeeds(broker.connect({ protocol: 'ws', path: '/other' }, 'websocket')), true, false],
  'Acknowledged messages after a crash': [
    async (broker) => {
      await publish(await broker.connect(), 'kept', 'x', true)
      await broker.killAndRestart()
      const peer = await broker.connect()
      await publish(peer, 'kept/marker', 'x', true)
      await subscribe(peer, 'kept/#')
      await until(() => peer.received().includes('kept/marker x'))
      return (await received(peer)).includes('kept x')
    },
    false,
    true,
  ],
}

test('the table of differences from Mosquitto is true', { skip: withoutMosquitto }, async (context) => {
  const directory = temporaryDirectory(context)
  const write = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text)
    return join(directory, name)
  }
  const [acl, passwords] = [write('acl', ACL), write('passwd', 'ann:pw\n')]
  execFileSync('mosquitto_passwd', ['-U', passwords])
  const options = {
    websocket: 'protocol websockets',
    secured: `password_file ${passwords}\nacl_file ${acl}`,
    unverified: `acl_file ${acl}`,
    open: '',
  }
  const ports = { websocket: await freePort(), secured: await freePort(), unverified: await freePort(), open: await freePort() }
  const listeners = LISTENERS.map((name) => `listener ${ports[name]} 127.0.0.1\nallow_anonymous true\n${options[name]}\n`)
  const conf = write(
    'mosquitto.conf',
    `per_listener_settings true\nuser root\nset_tcp_nodelay true\npersistence true\npersistence_location ${directory}/\n${listeners.join('')}`,
  )
  const probeAll = async (killAndRestart: Broker['killAndRestart']) => {
    const broker: Broker = { connect: (given, listener = 'open') => connect(context, { port: ports[listener], ...given }), killAndRestart }
    const results: Record<string, unknown> = {}
    for (const [name, [probe]] of Object.entries(ROWS)) results[name] = await probe(broker)
    return results
  }
  const column = (index: 1 | 2) => Object.fromEntries(Object.entries(ROWS).map(([name, row]) => [name, row[index]]))

  const mosquitto = await Mosquitto.startWith(conf, ports.open)
  context.after(() => mosquitto.stop())
  const original = await probeAll(() => mosquitto.stop('SIGKILL').then(() => mosquitto.start()))
  await mosquitto.stop()
  const server = { directory: temporaryDirectory(context), config: (await runImport(0, 'mosquitto', conf)).stdout, context }
  const node = await ServerProcess.start(server)
  const imported = await probeAll(() => node.kill().then(async () => void (await ServerProcess.start(server))))
  assert.deepEqual([original, imported], [column(1), column(2)])

  const [, table = ''] = readFileSync('docs/protocols/mqtt.md', 'utf8').split('## Differences from Mosquitto')
  const subjects = [...(table.split('\n## ')[0]?.matchAll(/^\| (.+?) \|/gm) ?? [])].map(([, subject]) => subject)
  assert.deepEqual(
    Object.keys(ROWS).filter((name) => !subjects.includes(name)),
    [],
  )
})
