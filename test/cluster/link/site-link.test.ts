// SPDX-License-Identifier: Apache-2.0
// An edge and a hub: what crosses a link, and what the hub refuses.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { test } from 'node:test'
import { deflateRawSync } from 'node:zlib'
import { connectAsync, type IPublishPacket } from 'mqtt'
import { WebSocket } from 'ws'
import { encodeControl, encodePart, FrameParser } from '../../../src/connector/link/frames.ts'
import { eventually, until } from '../eventually.ts'
import { FaultProxy } from '../fault-proxy.ts'
import { addSchema, readStored } from '../transform/transform-fixture.ts'
import { hubConfig, Installation, linkTo, SITE, untilLink } from './link-fixture.ts'

const USERS = ['site7', 'site8', 'twin', 'typo', 'spare', 'old', 'raw'].map((name) => ({
  user_name: name,
  password: SITE.password,
  link: true,
}))
const ACL = [
  { permission: 'deny', action: 'publish', users: ['site7'], topics: ['site7/plant/secret'] },
  { permission: 'deny', action: 'subscribe', users: ['site7'], topics: ['private/#'] },
]

test('a link', async (context) => {
  const [hub, edge] = await Promise.all([
    Installation.start(context, hubConfig([...USERS, { user_name: 'plain', password: SITE.password }], ACL)),
    Installation.start(context, ''),
  ])
  const proxy = await FaultProxy.open(context, hub.wsPort)
  const setLink = (settings: object = {}, name = 'cloud') => edge.api.set(name, { type: 'link', ...linkTo(proxy.port, settings) })
  const arrives = (side: Installation, filter: string, expected: object) =>
    eventually(async () => assert.deepEqual(await side.stored(filter), expected))

  await context.test('begins with the retained messages, and leaves out earlier ones', async () => {
    await edge.publish(['plant/old', 'not retained'], ['plant/state', 'first', { retain: true }], ['plant/state', 'on', { retain: true }])
    await hub.publish(['site7/cmd/mode', 'auto', { retain: true, qos: 0 }])
    await setLink()
    await edge.publish(['plant/state', 'after'])
    await arrives(hub, 'site7/plant/#', { 'site7/plant/state': ['on', 'after'] })
    await arrives(edge, 'cmd/#', { 'cmd/mode': ['auto'] })
    const { data } = (await hub.api.ask('GET', '/retained?topic=site7/plant/%23')) as { data: { topic: string }[] }
    assert.deepEqual(
      data.map(({ topic }) => topic),
      ['site7/plant/state'],
    )
  })

  await context.test('keeps payload, QoS, properties and expiry', async () => {
    const client = await connectAsync(`mqtt://127.0.0.1:${hub.process.port}`, { protocolVersion: 5 })
    context.after(() => client.endAsync(true))
    await client.subscribeAsync('site7/plant/all/+', { qos: 2 })
    const packets: IPublishPacket[] = []
    client.on('message', (_, __, packet) => packets.push(packet))
    const payload = randomBytes(900_000)
    const kept = { contentType: 'a/b', responseTopic: 'r/ü', correlationData: Buffer.of(0, 255) }
    const properties = { ...kept, messageExpiryInterval: 600, userProperties: { twice: ['1', '2'] } }
    const beforeMs = Date.now()
    await edge.publish(['plant/all/2', payload, { qos: 2, properties }], ['plant/all/0', '', { qos: 0 }])
    await until(() => packets.length === 2)
    const [empty, full] = packets.sort((a, b) => a.qos - b.qos) as [IPublishPacket, IPublishPacket]
    assert.deepEqual([empty.topic, empty.qos, empty.payload.length, full.qos], ['site7/plant/all/0', 0, 0, 2])
    assert.ok(payload.equals(full.payload as Buffer))
    const { messageExpiryInterval = 0, userProperties = {}, ...others } = full.properties ?? {}
    assert.deepEqual(others, kept)
    assert.deepEqual(userProperties['twice'], ['1', '2'])
    assert.ok(messageExpiryInterval > 400 && messageExpiryInterval <= 601)
    assert.ok(Date.parse(String(userProperties['robustmq-time'])) >= beforeMs - 1000)
  })

  await context.test('stores a message once when its acknowledgement is lost', async () => {
    proxy.inject({ kind: 'swallow', after: /./s })
    await edge.publish(['plant/once', 'a'], ['plant/once', 'b', { qos: 0 }])
    await eventually(async () => assert.equal((await hub.stored('site7/plant/once'))['site7/plant/once']?.[0], 'a'))
    proxy.heal()
    proxy.cut()
    await edge.publish(['plant/once', 'c'])
    await arrives(hub, 'site7/plant/once', { 'site7/plant/once': ['a', 'b', 'c'] })
  })

  await context.test('shows the backlog of both sides during an outage', async () => {
    proxy.inject({ kind: 'stop' })
    await untilLink(hub.api, ({ state }) => state === 'offline')
    await hub.publish(['site7/cmd/x', '1', { qos: 0 }], ['elsewhere', 'x'], ['site7/cmd/x', '2'])
    await edge.publish(['plant/brief', 'gone', { properties: { messageExpiryInterval: 1 } }], ['plant/brief', 'kept'])
    const site = await untilLink(hub.api, ({ outgoing }) => outgoing.backlog === 2)
    assert.deepEqual([site.name, site.side, typeof site.lastContactAt, typeof site.outgoing.oldestAt], ['site7', 'hub', 'string', 'string'])
    const link = await untilLink(edge.api, ({ outgoing: { oldestAt } }) => Date.now() - Date.parse(oldestAt ?? '') > 2000)
    assert.deepEqual([link.state, link.outgoing.backlog, typeof link.problem], ['offline', 2, 'string'])
    proxy.heal()
    await arrives(edge, 'cmd/x', { 'cmd/x': ['1', '2'] })
    await arrives(hub, 'site7/plant/brief', { 'site7/plant/brief': ['kept'] })
  })

  await context.test('makes dead letters of what the ACL or a schema refuses, and replays them', async () => {
    await addSchema(hub.api, 'number', 'json', { type: 'number' })
    await hub.api.ask('PUT', '/topic-settings/checked', { settings: { filter: 'site7/plant/checked', schema: 'number' } })
    const denied = Array.from({ length: 150 }, () => ['plant/secret', 'x'] as const)
    await edge.publish(['plant/checked', '1'], ['plant/checked', 'text'], ...denied, ['plant/checked', '2'])
    await arrives(hub, 'site7/plant/checked', { 'site7/plant/checked': ['1', '2'] })
    await edge.api.until('cloud', ({ deadLetters }) => deadLetters === 151)
    assert.match((await edge.api.deadLetters('cloud'))[0]?.reason ?? '', /ACL rules/)
    const [invalid] = await readStored(edge.api, '$dlq/cloud')
    const { 'dlq-reason': reason, 'dlq-id': id } = Object.fromEntries(invalid?.properties?.userProperties ?? [])
    assert.match(reason ?? '', /schema 'number'/)
    await hub.api.ask('DELETE', '/topic-settings/checked')
    await edge.api.replay('cloud', id)
    await arrives(hub, 'site7/plant/checked', { 'site7/plant/checked': ['1', '2', 'text'] })
    assert.deepEqual(await hub.stored('site7/plant/secret'), {})
  })

  await context.test('does not echo a topic that is routed both ways', async () => {
    await setLink({ username: 'site8', up: [{ filter: 'both/#' }], down: [{ filter: 'both/#' }] }, 'second')
    await hub.connected('site8')
    for (const [at, side] of [edge, hub, edge, hub].entries()) {
      await side.publish(['both/t', String(at)])
      for (const reader of [hub, edge]) await arrives(reader, 'both/#', { 'both/t': ['0', '1', '2', '3'].slice(0, at + 1) })
    }
    await edge.api.remove('second')
    await untilLink(hub.api, ({ state }) => state === 'offline', 'site8')
    await hub.api.ask('DELETE', '/links/sites/site8')
    assert.deepEqual(await hub.api.ask('GET', '/links?name=site8'), { data: [], meta: { total: 0 } })
  })

  const removeLink = async (name: string): Promise<void> => {
    await edge.api.remove(name)
    await untilLink(hub.api, ({ state }) => state === 'offline', name)
  }

  await context.test('does not bring back an old retained value when it is recreated', async () => {
    const settings = { username: 'twin', up: [{ filter: 'twin/#' }], down: [{ filter: 'twin/#' }] }
    await hub.publish(['twin/mode', 'old', { retain: true }])
    await setLink(settings, 'twin')
    await arrives(edge, 'twin/mode', { 'twin/mode': ['old'] })
    await removeLink('twin')
    await hub.publish(['twin/mode', 'new', { retain: true }])
    await setLink(settings, 'twin')
    await edge.publish(['twin/last', 'x'])
    await arrives(hub, 'twin/last', { 'twin/last': ['x'] })
    assert.deepEqual(await hub.stored('twin/mode'), { 'twin/mode': ['old', 'new'] })
    await arrives(edge, 'twin/mode', { 'twin/mode': ['old', 'new'] })
    await removeLink('twin')
  })

  await context.test('sends the retained messages again when a prefix is corrected', async () => {
    await Promise.all([edge.publish(['u', 'up', { retain: true }]), hub.publish(['d', 'down', { retain: true }])])
    for (const prefix of ['wrong/', 'right/']) {
      await setLink({ username: 'typo', up: [{ filter: 'u', prefix }], down: [{ filter: 'd', prefix }] }, 'typo')
      await arrives(hub, `${prefix}u`, { [`${prefix}u`]: ['up'] })
      await arrives(edge, `${prefix}d`, { [`${prefix}d`]: ['down'] })
    }
    await removeLink('typo')
  })

  await context.test('gets the backlog of a site whose user it takes over', async () => {
    const routes = { up: [], down: [{ filter: 'orders' }] }
    await setLink({ ...routes, username: 'old' }, 'old')
    await hub.connected('old')
    // With the longer history, the old site does not look like a rollback of the spare one.
    const history = ['1', '2', '3', '4', '5']
    for (const [at, payload] of history.entries()) {
      await hub.publish(['orders', payload])
      await arrives(edge, 'orders', { orders: history.slice(0, at + 1) })
    }
    await removeLink('old')
    await hub.publish(['orders', 'waiting'])
    await setLink({ ...routes, username: 'spare' }, 'old')
    await hub.connected('spare')
    await hub.publish(['orders', 'later'])
    await arrives(edge, 'orders', { orders: [...history, 'later'] })
    await setLink({ ...routes, username: 'old' }, 'old')
    await eventually(async () => assert.ok((await edge.stored('orders'))['orders']?.includes('waiting')))
    await removeLink('old')
  })

  await context.test('sends an urgent route ahead of a backlog', async () => {
    const up = [
      { filter: 'plant/#', prefix: 'site7/' },
      { filter: 'alarm', prefix: 'site7/', priority: 1 },
    ]
    await setLink({ up, byte_rate: '16KiB' })
    await edge.publish(['alarm', 'test', { retain: true }])
    await arrives(hub, 'site7/alarm', { 'site7/alarm': ['test'] })
    await edge.publish(...Array.from({ length: 20 }, () => ['plant/bulk', randomBytes(200_000)] as const))
    await edge.publish(['alarm', 'fire'])
    await arrives(hub, 'site7/alarm', { 'site7/alarm': ['test', 'fire'] })
    assert.ok((await readStored(hub.api, 'site7/plant/bulk')).length < 10)
    await setLink({ up })
    await eventually(async () => assert.equal((await readStored(hub.api, 'site7/plant/bulk')).length, 20))
  })

  await context.test('names the cause when the hub refuses it', async () => {
    const cases = [
      [{ password: 'not the secret' }, /wrong user name or password/],
      [{ username: 'plain' }, /'plain' does not have link = true/],
      [{ down: [{ filter: 'private/a' }] }, /do not let the user 'site7' read private\/a/],
    ] as const
    for (const [settings, reason] of cases) {
      await setLink(settings, 'refused')
      await untilLink(edge.api, ({ state, problem = '' }) => state === 'blocked' && reason.test(problem), 'refused')
    }
    await hub.api.ask('POST', '/users', { username: 'made', password: SITE.password, link: true })
    await setLink({ username: 'made' }, 'refused')
    await hub.connected('made')
    await hub.api.ask('PUT', '/users/made', { link: false })
    await untilLink(edge.api, ({ problem = '' }) => problem.includes("'made' does not have link = true"), 'refused')
    await edge.api.remove('refused')
  })

  await context.test('refuses settings that cannot work', async () => {
    const cases = [
      [{ up: [{ filter: 'a/#' }, { filter: '+/b' }] }, /up: the filters a\/# and \+\/b overlap/],
      [{ up: [{ filter: '$SYS/#' }] }, /does not begin with/],
      [{ down: [{ filter: 'a/#', strip_prefix: 'b/' }] }, /strip_prefix: expected the start of the filter/],
      [{ up: [], down: [] }, /at least one route/],
      [{ byte_rate: 'fast' }, /byte_rate: expected bytes per second/],
      [{ url: 'mqtt://host' }, /url: expected an address/],
    ] as const
    for (const [settings, reason] of cases) await assert.rejects(setLink(settings, 'bad'), reason)
  })

  await context.test('closes a connection that breaks the protocol, and no other', async () => {
    const hello = {
      type: 'hello',
      link: 'l',
      cluster: 'c',
      run: 'r',
      ...SITE,
      username: 'raw',
      up: [{ filter: '#', priority: 0 }],
      down: [],
    }
    const greeted = [encodeControl({ type: 'state', cluster: 'c', generation: 0, sequence: 0 })]
    const batch = (length: number, content: Buffer) => encodePart(0, true, Buffer.concat([u32(length), deflateRawSync(content)]))
    const head = Buffer.from('[[],["t"],[{}],[-1],[0],[0],[3],[0],[0],[0],[0]]')
    const cases = [
      [undefined, [Buffer.from('GET / HTTP/1.1')], /unknown kind/],
      [undefined, [Buffer.of(0, 1, 0, 0, 0)], /more than 131072 bytes/],
      [undefined, [encodePart(0, true, Buffer.of(1))], /part before it was admitted/],
      [undefined, [encodeControl({ ...hello, up: 1 } as never)], /invalid 'up'/],
      [hello, [...greeted, batch(2 ** 25 + 1, Buffer.alloc(8))], /inflates to more than 33554432/],
      [hello, [...greeted, batch(100, Buffer.alloc(50_000_000))], /malformed/],
      [hello, [...greeted, batch(4 + head.length, Buffer.concat([u32(head.length), head]))], /field out of range/],
      [hello, [...greeted, encodeControl({ type: 'ack', route: 0 })], /ack without a batch/],
    ] as const
    const connections = proxy.connections
    for (const [first, frames, reason] of cases) assert.match(await refusalOf(hub.wsPort, first, frames), reason)
    await edge.publish(['plant/last', 'x'])
    await arrives(hub, 'site7/plant/last', { 'site7/plant/last': ['x'] })
    assert.equal(proxy.connections, connections)
  })
})

const u32 = (value: number): Buffer => Buffer.of(value >>> 24, value >>> 16, value >>> 8, value)

/** Sends the frames, after the hub's welcome if there is a hello. */
async function refusalOf(port: number, hello: object | undefined, frames: readonly Buffer[]): Promise<string> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}/link`, 'robustmq-link.v1')
  const parser = new FrameParser()
  let reason = ''
  socket.on('open', () => socket.send(hello === undefined ? Buffer.concat(frames) : encodeControl(hello as never)))
  socket.on('message', (chunk: Buffer) => {
    for (const frame of parser.push(chunk)) {
      if (frame.type === 'welcome') socket.send(Buffer.concat(frames))
      if (frame.type === 'refuse') reason = frame.reason
    }
  })
  await once(socket, 'close')
  return reason
}
