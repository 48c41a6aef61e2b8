// SPDX-License-Identifier: Apache-2.0
// WebSockets tunnelled through the admin port: authorization, and what reaches the listener.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { type AddressInfo, connect, createServer as createListener } from 'node:net'
import { after, before, it } from 'node:test'
import { openTunnel } from '#runtime'

const allowed = new Set(['good'])
let admin: Server
let target: string | undefined
let endTunnels: () => void
/** An echo server. */
const listener = createListener((socket) => {
  socket.on('error', () => socket.destroy())
  socket.pipe(socket)
})

const portOf = (server: { address(): unknown }): number => (server.address() as AddressInfo).port

before(async () => {
  listener.listen(0, '127.0.0.1')
  await once(listener, 'listening')
  target = `127.0.0.1:${portOf(listener)}`
  admin = createServer()
  endTunnels = openTunnel(admin, { authorize: (token) => (allowed.has(token) ? {} : undefined), target: () => target })
  admin.listen(0, '127.0.0.1')
  await once(admin, 'listening')
})
after(() => {
  endTunnels()
  admin.close()
  listener.close()
})

/** The first bytes of the answer. */
async function ask(path: string, token: string, server = admin) {
  const socket = connect(portOf(server), '127.0.0.1')
  const protocols = `Sec-WebSocket-Protocol: mqtt, token.${token}`
  socket.write(
    `GET ${path} HTTP/1.1\r\nHost: node\r\nX-Forwarded-For: claimed\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n${protocols}\r\n\r\n`,
  )
  const [bytes] = (await once(socket, 'data')) as [Buffer]
  return { socket, text: bytes.toString() }
}

it('tunnels authorized callers without forwarding their token, until they disconnect or all tunnels are closed', async () => {
  const { socket, text } = await ask('/mqtt', 'good')
  assert.match(text, /^GET \/mqtt HTTP\/1\.1\r\n/)
  assert.match(text, /Sec-WebSocket-Protocol: mqtt\r\n/)
  assert.doesNotMatch(text, /good/)
  socket.write('more')
  assert.equal(String((await once(socket, 'data'))[0]), 'more')
  endTunnels()
  await once(socket, 'close')
})

it('refuses unauthorized callers, other paths, and all requests when there is no listener', async () => {
  const statusOf = async (path: string, token: string): Promise<string | undefined> => {
    const { socket, text } = await ask(path, token)
    socket.destroy()
    return text.split(' ')[1]
  }
  assert.equal(await statusOf('/mqtt', 'wrong'), '401')
  assert.equal(await statusOf('/', 'good'), '404')
  const there = target
  target = undefined
  assert.equal(await statusOf('/mqtt', 'good'), '503')
  target = there
})

it("tells a proxied listener the caller's address, and never the caller's own claim", async (context) => {
  for (const [protocolKey, expected] of [
    ['mqtt.proxy_protocol', /^PROXY TCP4 192.0.2.1 0.0.0.0 \d+ 0\r\nGET /],
    [undefined, /^GET .*\r\nx-forwarded-for: 192.0.2.1\r\n/],
  ] as const) {
    const server = createServer().listen(0, '127.0.0.1')
    const targetProxy = { trusted: [], protocolKey, forwardedFor: true }
    context.after(openTunnel(server, { authorize: () => ({}), target: () => target, targetProxy, addressOf: () => '192.0.2.1' }))
    context.after(() => void server.close())
    await once(server, 'listening')
    const { text } = await ask('/mqtt', 'good', server)
    assert.match(text, expected)
    assert.doesNotMatch(text, /claimed/)
  }
})
