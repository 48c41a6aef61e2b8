// SPDX-License-Identifier: Apache-2.0
// Follows docs/start/migration.md against a real Mosquitto. The same clients must get the same results from both brokers.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { IClientOptions, MqttClient } from 'mqtt'
import { Authority, readPair, withoutOpenssl } from '../certificates.ts'
import { eventually, until } from '../eventually.ts'
import { freePort, ServerProcess, type TestScope, temporaryDirectory } from '../server-process.ts'
import { connect, runImport, succeeds } from './importing.ts'
import { Mosquitto, withoutMosquitto } from './mosquitto.ts'

const skip = withoutMosquitto || withoutOpenssl

const ACL = `
topic read public/#
topic write guestbook
pattern dev/%u/#
pattern read inbox/%c
pattern deny dev/+/key
pattern read news

user ann
topic plant/#
topic deny plant/secret/#
topic read dev/bob/key
topic read with space

user bob
topic write plant/+
topic deny news
topic read $share/#
topic read literal/%u

user muted
topic deny #
topic $app/state

user ann
topic write public/a
user meter
topic read plant/1
`
const TOPICS = [
  ...['public/a', 'guestbook', 'news', 'with space', 'literal/bob', '$app/state', 'plant', 'plant/1', 'plant/secret', 'plant/secret/x'],
  ...['dev/ann/x', 'dev/ann/key', 'dev/bob/x', 'dev/bob/key', 'dev/meter/x', 'inbox/ann-live', 'inbox/anonymous-offline'],
]
const FILTERS = ['#', '$app/#']

/** Every client publishes to every topic and subscribes to everything. Returns a function that reports what each has seen so far. */
async function exercise(context: TestScope, clients: Readonly<Record<string, IClientOptions>>) {
  const results: Record<string, () => unknown> = {}
  const open: MqttClient[] = []
  const admitted = new Map<string, MqttClient>()
  const attach = async (name: string, role: string, filters: readonly string[], qos: 0 | 1 | 2 = 1) => {
    const session = role === 'offline' && { clean: false, properties: { sessionExpiryInterval: 600 } }
    const { client, received } = await connect(context, { ...clients[name], clientId: `${name}-${role}`, ...session })
    for (const filter of filters) await client.subscribeAsync(filter, { qos })
    results[`${name} ${role}`] = received
    open.push(client)
    return client
  }
  for (const name of Object.keys(clients)) {
    const publisher = await attach(name, 'publisher', []).catch(() => undefined)
    if (publisher === undefined) continue
    admitted.set(name, publisher)
    await attach(name, 'live', FILTERS)
    await attach(name, 'qos0', FILTERS, 0)
    await (await attach(name, 'offline', FILTERS)).endAsync()
    // Unlike Mosquitto, we refuse a shared subscription of which the client may read nothing.
    if (name !== 'muted' && name !== 'wildcard') await attach(name, 'shared', [`$share/${name}/#`])
  }
  for (const [name, publisher] of admitted) {
    const accepted = await Promise.all(TOPICS.map((topic) => succeeds(publisher.publishAsync(topic, name, { qos: 1, retain: true }))))
    results[`${name} publisher`] = () => TOPICS.filter((_, index) => accepted[index])
  }
  for (const name of admitted.keys()) {
    await attach(name, 'offline', [])
    await attach(name, 'retained', FILTERS)
  }
  const snapshot = async () => {
    // After a round trip, a client has everything that the broker had queued for it.
    await Promise.all(open.filter(({ connected }) => connected).map((client) => client.unsubscribeAsync('none')))
    return Object.fromEntries(Object.entries(results).map(([key, result]) => [key, result()]))
  }
  return { admitted: [...admitted.keys()], snapshot }
}

test('the same clients get the same logins, publishes and deliveries from Mosquitto and the imported node', { skip }, async (context) => {
  const directory = temporaryDirectory(context)
  const write = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text)
    return join(directory, name)
  }
  const [main, secure, staff, local] = [await freePort(), await freePort(), await freePort(), await freePort()]
  const authority = new Authority(directory)
  const server = authority.issue('server')
  const [passwords, staffPasswords] = [write('passwd', 'ann:pä ss\nmuted:m\na+b:w\n'), write('staff', 'eve:e\n')]
  for (const file of [passwords, staffPasswords]) execFileSync('mosquitto_passwd', ['-U', file])
  execFileSync('mosquitto_passwd', ['-H', 'sha512', '-b', passwords, 'bob', 'b'])
  const acl = write('acl', ACL)
  mkdirSync(join(directory, 'conf.d'))
  write(
    'conf.d/a.conf',
    `listener ${secure} 127.0.0.1\ncafile ${authority.cert}\ncertfile ${server.cert}\nkeyfile ${server.key}
require_certificate true\nuse_identity_as_username true\nacl_file ${acl}\n`,
  )
  write(
    'conf.d/b.conf',
    `listener ${staff} 127.0.0.1\npassword_file ${staffPasswords}\nlistener ${local} 127.0.0.1\nallow_anonymous true\n`,
  )
  const conf = write(
    'mosquitto.conf',
    `per_listener_settings true\nuser root\nmax_inflight_messages 1000\nlistener ${main} 127.0.0.1
allow_anonymous true\npassword_file ${passwords}\nacl_file ${acl}\ninclude_dir ${directory}/conf.d\n`,
  )
  const ann = { username: 'ann', password: 'pä ss' }
  const tls = { port: secure, protocol: 'mqtts', ca: readFileSync(authority.cert) } as const
  const clients = {
    anonymous: { port: main },
    ann: { port: main, ...ann },
    bob: { port: main, username: 'bob', password: 'b', protocolVersion: 4 },
    muted: { port: main, username: 'muted', password: 'm' },
    wildcard: { port: main, username: 'a+b', password: 'w' },
    meter: { ...tls, ...readPair(authority.issue('meter')), ...ann },
    eve: { port: staff, username: 'eve', password: 'e' },
    local: { port: local, username: 'unverified', password: 'any' },
    wrongPassword: { port: main, username: 'ann', password: 'b' },
    noPassword: { port: main, username: 'ann' },
    noCertificate: { ...tls, ...ann },
    eveOnMain: { port: main, username: 'eve', password: 'e' },
    annOnStaff: { port: staff, ...ann },
    anonymousOnStaff: { port: staff },
  } as const

  const mosquitto = await Mosquitto.startWith(conf, local)
  context.after(() => mosquitto.stop())
  const original = await exercise(context, clients)
  const expected = await original.snapshot()
  await mosquitto.stop()
  assert.deepEqual(original.admitted, ['anonymous', 'ann', 'bob', 'muted', 'wildcard', 'meter', 'eve', 'local'])
  assert.deepEqual(expected['meter retained'], ['dev/meter/x local', 'news local', 'plant/1 local'])

  const { stdout: config, stderr } = await runImport(0, 'mosquitto', conf)
  assert.deepEqual(stderr.match(/[\w.]+:\d+(?=: warning)/g), ['acl:18', 'acl:19', 'mosquitto.conf:2'])
  // Mosquitto acknowledges and drops what an MQTT 3 client may not publish.
  await ServerProcess.start({ directory: temporaryDirectory(context), config, context, settings: ['security.denied_publish=ignore'] })
  const imported = await exercise(context, clients)
  await eventually(async () => assert.deepEqual(await imported.snapshot(), expected), { timeoutMs: 20_000 })

  // A will message is authorized again on publication, when its listener is no longer known.
  const watcher = await connect(context, clients.local)
  await watcher.client.subscribeAsync('dev/ann/will')
  const dying = await connect(context, { ...clients.ann, will: { topic: 'dev/ann/will', payload: Buffer.from('gone') } })
  dying.client.stream.destroy()
  await eventually(() => assert.deepEqual(watcher.received(), ['dev/ann/will gone']))
})

test('an imported bridge remaps topics in both directions over mutual TLS', { skip }, async (context) => {
  const directory = temporaryDirectory(context)
  const [port, remotePort] = [await freePort(), await freePort()]
  const authority = new Authority(directory)
  const { cert, key } = authority.issue('both')
  const files = [`cafile ${authority.cert}`, `certfile ${cert}`, `keyfile ${key}`]
  const remote = await Mosquitto.start(directory, [`listener ${remotePort} 127.0.0.1`, 'require_certificate true', ...files])
  context.after(() => remote.stop())
  const conf = join(directory, 'edge.conf')
  const bridge = [
    'connection cloud',
    `address 127.0.0.1:${remotePort}`,
    'topic # both 1 here/ site/7/',
    ...files.map((line) => `bridge_${line}`),
  ]
  writeFileSync(conf, [`listener ${port} 127.0.0.1`, 'allow_anonymous true', ...bridge].join('\n'))
  await ServerProcess.start({ directory: temporaryDirectory(context), config: (await runImport(0, 'mosquitto', conf)).stdout, context })

  const [near, far] = [await connect(context, { port }), await connect(context, { port: remote.port })]
  for (const { client } of [near, far]) await client.subscribeAsync('#')
  await eventually(async () => {
    for (const topic of ['private', 'here/up/a']) await near.client.publishAsync(topic, 'n', { qos: 1 })
    for (const topic of ['site/8/down', 'site/7/down']) await far.client.publishAsync(topic, 'f', { qos: 1 })
    assert.deepEqual([...new Set(near.received())], ['here/down f', 'here/up/a n', 'private n'])
    assert.deepEqual([...new Set(far.received())], ['site/7/down f', 'site/7/up/a n', 'site/8/down f'])
  })
})

test("an EMQX user copies more retained messages than the source's queue holds, and refused ones are named", { skip }, async (context) => {
  const directory = temporaryDirectory(context)
  const source = await Mosquitto.start(directory, ['max_queued_messages 1000', 'sys_interval 1'])
  context.after(() => source.stop())
  const { client } = await connect(context, { port: source.port })
  const properties = { contentType: 'a/b', messageExpiryInterval: 3600, userProperties: { unit: '°C' } }
  await client.publishAsync('denied', 'x', { retain: true })
  await client.publishAsync('binary', Buffer.from([0, 255]), { retain: true, qos: 2, properties })
  const numbers = Array.from({ length: 1500 }, (_, number) => number)
  await Promise.all(
    numbers.map((number) => client.publishAsync(`n/${number}`, String(number), { retain: true, qos: number === 0 ? 0 : 1 })),
  )
  const users = join(directory, 'users.csv')
  writeFileSync(users, `user_id,password_hash,salt\nann,${createHash('sha256').update('secretNaCl').digest('hex')},NaCl\n`)
  const { stdout } = await runImport(0, 'emqx', users, '--salt-position', 'suffix')
  const config = `[[security.acl]]\npermission = "deny"\naction = "publish"\ntopics = ["denied"]${stdout}`
  const { port } = await ServerProcess.start({ directory: temporaryDirectory(context), config, context })

  const { stderr } = await runImport(1, 'retained', `mqtt://127.0.0.1:${source.port}`, `mqtt://ann:secret@127.0.0.1:${port}`)
  assert.match(stderr, /^denied: error: .*\ncopied 1501 of 1502 /m)
  const reader = await connect(context, { port, username: 'ann', password: 'secret' })
  await reader.client.subscribeAsync('#', { qos: 2 })
  await until(() => reader.packets.length === 1501)
  assert.deepEqual(reader.received().slice(1), numbers.map((number) => `n/${number} ${number}`).sort())
  const [zero, one, binary] = ['n/0', 'n/1', 'binary'].map((name) => reader.packets.find(({ topic }) => topic === name))
  assert.deepEqual([zero?.qos, one?.qos, binary?.qos, binary?.payload], [0, 1, 2, Buffer.from([0, 255])])
  const { contentType, userProperties, messageExpiryInterval = 0 } = binary?.properties ?? {}
  assert.deepEqual([contentType, userProperties?.['unit'], messageExpiryInterval > 3000], ['a/b', '°C', true])

  // Receiving fewer retained messages than Mosquitto reports must not count as a complete copy.
  await client.publishAsync('$unlisted/a', 'x', { retain: true, qos: 1 })
  const short = await runImport(1, 'retained', `127.0.0.1:${source.port}`, `mqtt://ann:secret@127.0.0.1:${port}`)
  assert.match(short.stderr, /nothing was copied, because the source counts 1503 /)
})
