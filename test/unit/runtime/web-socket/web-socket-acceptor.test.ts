// SPDX-License-Identifier: Apache-2.0
// WebSocket below MQTT (MQTT 5 section 6): what is upgraded, what is refused, and how frames become bytes.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { describe, it, mock, type TestContext } from 'node:test'
import { WebSocket } from 'ws'
import type { CloseReason, WebSocketOptions } from '#base/port/network'
import { Harness, WEB_SOCKET } from '../channel-harness.ts'

const open = (context: TestContext, options: Partial<WebSocketOptions> = {}, lines: string[] = []): Promise<Harness> =>
  Harness.open(context, { transport: 'ws', host: '127.0.0.1', port: 0, webSocket: { ...WEB_SOCKET, ...options } }, lines)

interface Answer {
  readonly status: number
  readonly head: string
}

/** Sends one request and reads the answer until the server closes, or has upgraded. */
async function ask(harness: Harness, request: string, headers: Readonly<Record<string, string | undefined>> = {}): Promise<Answer> {
  const all = { Host: 'server', ...headers }
  const lines = Object.entries(all).map(([name, value]) => (value === undefined ? '' : `${name}: ${value}\r\n`))
  const socket = await harness.dialSocket()
  let head = ''
  socket.on('data', (chunk) => {
    head += chunk.toString('latin1')
  })
  socket.write(`${request} HTTP/1.1\r\n${lines.join('')}\r\n`)
  while (!head.includes('\r\n\r\n')) await once(socket, 'data')
  const status = Number(head.split(' ')[1])
  if (status !== 101 && !socket.readableEnded) await once(socket, 'end')
  return { status, head }
}

const UPGRADE = {
  Connection: 'Upgrade',
  Upgrade: 'websocket',
  'Sec-WebSocket-Version': '13',
  'Sec-WebSocket-Key': 'AAAAAAAAAAAAAAAAAAAAAA==',
  'Sec-WebSocket-Protocol': 'mqtt',
} as const

describe('a request for a WebSocket', () => {
  it('[MQTT-6.0.0-3] [MQTT-6.0.0-4] the subprotocol mqtt must be offered, and is chosen', async (context) => {
    const harness = await open(context)
    const chosen = async (protocols: string | undefined): Promise<string> => {
      const { status, head } = await ask(harness, 'GET /mqtt', { ...UPGRADE, 'Sec-WebSocket-Protocol': protocols })
      return status === 101 ? (/^sec-websocket-protocol: (.*)\r$/im.exec(head)?.[1] ?? 'none') : String(status)
    }
    assert.equal(await chosen('mqtt'), 'mqtt')
    assert.equal(await chosen('mqttv3.1, mqtt'), 'mqtt')
    assert.equal(await chosen('mqttv3.1'), 'mqttv3.1')
    for (const refused of [undefined, 'chat', 'MQTT', 'mqtt5']) assert.equal(await chosen(refused), '400', refused)
  })

  it('the configured path and common client defaults are served with any query, and other paths get an error', async (context) => {
    const harness = await open(context, { path: '/a/b' })
    for (const path of ['/a/b', '/a/b?token=1', '/', '/mqtt', '/mqtt?token=1'])
      assert.equal((await ask(harness, `GET ${path}`, UPGRADE)).status, 101, path)
    for (const path of ['/a', '/a/b/', '/A/b', '//a/b']) {
      const { status, head } = await ask(harness, `GET ${path}`, UPGRADE)
      assert.equal(status, 404, path)
      assert.match(head, /where MQTT is served: \/mqtt,/)
    }
  })

  it('a request without an upgrade gets an explanation', async (context) => {
    const harness = await open(context)
    const { status, head } = await ask(harness, 'GET /mqtt')
    assert.equal(status, 426)
    assert.match(head, /^upgrade: websocket\r$/im)
    assert.equal((await ask(harness, 'GET /other')).status, 404)
    assert.equal((await ask(harness, 'POST /mqtt', { 'Content-Length': '0' })).status, 426)
  })

  it('a handshake that RFC 6455 does not allow is refused', async (context) => {
    const harness = await open(context)
    assert.equal((await ask(harness, 'POST /mqtt', UPGRADE)).status, 405)
    assert.equal((await ask(harness, 'GET /mqtt', { ...UPGRADE, 'Sec-WebSocket-Key': 'short' })).status, 400)
    assert.equal((await ask(harness, 'GET /mqtt', { ...UPGRADE, 'Sec-WebSocket-Version': '7' })).status, 400)
    assert.equal((await ask(harness, 'GET /mqtt', { ...UPGRADE, Upgrade: 'h2c' })).status, 400)
  })

  it('a page of an origin that is not in the list is refused; a client that names none is let in', async (context) => {
    const lines: string[] = []
    const harness = await open(context, { origins: ['https://app.example'] }, lines)
    assert.equal((await ask(harness, 'GET /mqtt', { ...UPGRADE, Origin: 'https://app.example' })).status, 101)
    assert.equal((await ask(harness, 'GET /mqtt', { ...UPGRADE, Origin: 'https://APP.example' })).status, 101)
    assert.equal((await ask(harness, 'GET /mqtt', UPGRADE)).status, 101)
    for (const origin of ['https://evil.example', 'http://app.example', 'https://app.example:8443', 'null', '']) {
      assert.equal((await ask(harness, 'GET /mqtt', { ...UPGRADE, Origin: origin })).status, 403, origin)
    }
    assert.equal(lines.length, 1, 'refusals within a minute are one line')
    assert.match(lines[0] as string, /^warn refused a WebSocket .*"status":403.*mqtt\.ws_origins.*"origin":"https:..evil/)
    const any = await open(context, { origins: ['*'] })
    assert.equal((await ask(any, 'GET /mqtt', { ...UPGRADE, Origin: 'https://evil.example' })).status, 101)
  })

  it('without an origin list, cross-origin pages are accepted only if a password is required, and same-host pages and apps always', async (context) => {
    let needsPassword = false
    const harness = await open(context, { opensToPages: () => needsPassword })
    const status = async (host: string, origin: string): Promise<number> =>
      (await ask(harness, 'GET /mqtt', { ...UPGRADE, Host: host, Origin: origin })).status
    const { port } = harness
    const strangers = [
      ['127.0.0.1', 'https://evil.example'],
      [`127.0.0.1:${port}`, 'null'],
      // DNS rebinding: the page's host name now resolves to this machine.
      [`evil.example:${port}`, 'http://evil.example'],
    ] as const
    for (const [host, origin] of strangers) assert.equal(await status(host, origin), 403, `${origin} at ${host}`)
    for (const [host, origin] of [
      [`127.0.0.1:${port}`, `http://127.0.0.1:${port}`],
      [`127.0.0.1:${port}`, 'http://localhost:3000'],
      ['localhost', 'http://localhost:3000'],
      ['app.example', 'https://app.example'],
      ['192.0.2.7:8083', 'http://192.0.2.7'],
      ['127.0.0.1', 'capacitor://localhost'],
    ] as const)
      assert.equal(await status(host, origin), 101, `${origin} at ${host}`)
    needsPassword = true
    for (const [host, origin] of strangers) assert.equal(await status(host, origin), 101, `${origin} at ${host}`)
  })

  it('compression is never negotiated', async (context) => {
    const { status, head } = await ask(await open(context), 'GET /mqtt', {
      ...UPGRADE,
      'Sec-WebSocket-Extensions': 'permessage-deflate; client_max_window_bits',
    })
    assert.equal(status, 101)
    assert.doesNotMatch(head, /extensions/i)
  })

  it('a non-HTTP or oversized request is closed', async (context) => {
    const harness = await open(context)
    for (const bytes of ['\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00', `GET /mqtt HTTP/1.1\r\nX: ${'x'.repeat(64 * 1024)}\r\n`]) {
      const socket = await harness.dialSocket()
      socket.resume().write(bytes)
      await new Promise((resolve) => socket.once('close', resolve))
    }
    await harness.barrier()
    assert.equal(harness.unclaimed, 0)
  })

  it('an incomplete request is closed after 15 seconds, but an upgraded connection is not', async (context) => {
    mock.timers.enable({ apis: ['setTimeout'] })
    context.after(() => mock.timers.reset())
    const harness = await open(context)
    const { stream, peer } = await harness.pair()
    const silent = await harness.dialSocket()
    const slow = await harness.dialSocket()
    slow.write('GET /mqtt HTTP/1.1\r\nHost:')
    const closed = [silent, slow].map((socket) => once(socket.resume(), 'close'))
    await harness.barrier()
    mock.timers.tick(14_999)
    await harness.barrier()
    assert.deepEqual([silent.closed, slow.closed], [false, false])
    mock.timers.tick(1)
    await Promise.all(closed)
    stream.write('still here')
    await peer.until(() => peer.received === 'still here')
  })

  it('requests in flight when the listener stops are refused', async (context) => {
    const harness = await open(context)
    const socket = await harness.dialSocket()
    await harness.barrier()
    await harness.listener.stop()
    const lines = Object.entries(UPGRADE).map(([name, value]) => `${name}: ${value}\r\n`)
    socket.write(`GET /mqtt HTTP/1.1\r\nHost: server\r\n${lines.join('')}\r\n`)
    assert.match(String((await once(socket, 'data'))[0]), /^HTTP\/1\.1 503 /)
  })
})

/** A frame as a client sends it, with a mask of zeros: {final, opcode, length}, mask, payload. */
function frame(
  opcode: number,
  payload: Buffer | string,
  { final = true, claimedLength }: { final?: boolean; claimedLength?: number } = {},
): Buffer {
  const bytes = Buffer.from(payload)
  const length = claimedLength ?? bytes.length
  const head = Buffer.alloc(length < 126 ? 2 : 10)
  head[0] = (final ? 0x80 : 0) | opcode
  if (length < 126) head[1] = 0x80 | length
  else {
    head[1] = 0x80 | 127
    head.writeBigUInt64BE(BigInt(length), 2)
  }
  return Buffer.concat([head, Buffer.alloc(4), bytes])
}

const CONTINUATION = 0
const TEXT = 1
const BINARY = 2
const CLOSE = 8
const PING = 9
const PONG = 10

interface Frame {
  readonly opcode: number
  readonly payload: Buffer
}

/** The next short frame of the server, which masks none. */
async function nextFrame(socket: Socket): Promise<Frame> {
  const [bytes] = (await once(socket, 'data')) as [Buffer]
  return { opcode: (bytes[0] as number) & 0x0f, payload: bytes.subarray(2, 2 + (bytes[1] as number)) }
}

describe('WebSocket frames', () => {
  /** A connection that has been upgraded by hand, so that its frames can be anything. */
  const upgraded = async (context: TestContext, options: Partial<WebSocketOptions> = {}) => {
    const harness = await open(context, options)
    const arrival = harness.arrival()
    const socket = await harness.dialSocket()
    const lines = Object.entries(UPGRADE).map(([name, value]) => `${name}: ${value}\r\n`)
    socket.write(`GET /mqtt HTTP/1.1\r\nHost: server\r\n${lines.join('')}\r\n`)
    assert.match(String((await once(socket, 'data'))[0]), /^HTTP\/1\.1 101 /)
    return { harness, socket, peer: await arrival }
  }

  it('[MQTT-6.0.0-2] the bytes are one stream, whatever the frames: one byte each, fragments, many in one write', async (context) => {
    const { socket, peer } = await upgraded(context)
    const single = Array.from('one by one ', (byte) => frame(BINARY, byte))
    const fragments = [
      frame(BINARY, 'in ', { final: false }),
      frame(CONTINUATION, '', { final: false }),
      frame(PING, 'between'),
      frame(CONTINUATION, 'parts '),
    ]
    socket.write(Buffer.concat([...single, ...fragments, frame(BINARY, ''), frame(BINARY, 'whole')]))
    await peer.until(() => peer.received === 'one by one in parts whole')
  })

  it('a frame that arrives byte by byte is one message', async (context) => {
    const { socket, peer } = await upgraded(context)
    for (const byte of frame(BINARY, 'slowly')) {
      socket.write(Buffer.from([byte]))
      await new Promise(setImmediate)
    }
    await peer.until(() => peer.received === 'slowly')
  })

  it('[MQTT-6.0.0-1] a text frame ends the connection with 1003, and nothing after it is read', async (context) => {
    const { socket, peer } = await upgraded(context)
    socket.write(Buffer.concat([frame(BINARY, 'good'), frame(TEXT, 'bad'), frame(BINARY, 'late')]))
    const { opcode, payload } = await nextFrame(socket)
    assert.deepEqual([opcode, payload.readUInt16BE(0)], [CLOSE, 1003])
    socket.write(frame(CLOSE, payload))
    await peer.until(() => peer.closes.length > 0)
    assert.equal(peer.received, 'good')
    assert.match(String(peer.closes[0]), /text frame/)
  })

  it('a fragmented message is accepted up to its size limit, and partial data counts as activity', async (context) => {
    const { socket, peer } = await upgraded(context, { messageBytesMax: 200_000 })
    const whole = frame(BINARY, 'x'.repeat(150_000))
    socket.write(whole.subarray(0, 100_000))
    await peer.until(() => peer.partBytes === 100_000)
    assert.equal(peer.received, '')
    socket.write(whole.subarray(100_000))
    await peer.until(() => peer.received.length === 150_000)
    socket.write(frame(BINARY, 'x', { claimedLength: 200_001 }))
    const { opcode, payload } = await nextFrame(socket)
    assert.deepEqual([opcode, payload.readUInt16BE(0)], [CLOSE, 1009])
  })

  it('payloads are unmasked wherever chunks begin and end', async (context) => {
    const { socket, peer } = await upgraded(context)
    const text = 'masked with four bytes, in turn'
    const mask = Buffer.of(1, 0x82, 0x40, 0xff)
    const masked = Buffer.from(text).map((byte, at) => byte ^ (mask[at % 4] as number))
    const bytes = Buffer.concat([Buffer.of(0x82, 0x80 | text.length), mask, masked])
    for (let size = 1; size < 8; size++) {
      for (let at = 0; at < bytes.length; at += size) {
        socket.write(bytes.subarray(at, at + size))
        await new Promise(setImmediate)
      }
    }
    await peer.until(() => peer.received === text.repeat(7))
  })

  it('frames that break RFC 6455 end the connection with 1002', async (context) => {
    const unmasked = Buffer.from([0x82, 1, 0x78])
    for (const bytes of [unmasked, frame(3, 'x'), frame(CONTINUATION, 'x'), frame(PING, 'x', { final: false })]) {
      const { socket, peer } = await upgraded(context)
      socket.write(bytes)
      const { opcode, payload } = await nextFrame(socket)
      assert.deepEqual([opcode, payload.readUInt16BE(0)], [CLOSE, 1002])
      socket.destroy()
      await peer.until(() => peer.closes.length > 0)
      assert.equal(peer.received, '')
    }
  })

  it('a peer that goes silent after a protocol violation is closed two seconds later', async (context) => {
    const { socket, peer } = await upgraded(context)
    mock.timers.enable({ apis: ['setTimeout'] })
    context.after(() => mock.timers.reset())
    socket.write(frame(TEXT, 'bad'))
    await nextFrame(socket)
    assert.equal(peer.closes.length, 0)
    mock.timers.tick(2_000)
    await peer.until(() => peer.closes.length > 0)
  })

  it('a ping is answered with its payload', async (context) => {
    const { socket } = await upgraded(context)
    socket.write(frame(PING, 'hello'))
    const { opcode, payload } = await nextFrame(socket)
    assert.deepEqual([opcode, payload.toString()], [PONG, 'hello'])
  })

  it('pings of a peer that does not read are not answered: the answers would fill the memory', async (context) => {
    const { socket, peer } = await upgraded(context)
    socket.pause()
    while (peer.channel.queuedBytes() < 1_000_000) peer.channel.write(Buffer.alloc(100_000))
    const queued = peer.channel.queuedBytes()
    socket.write(Buffer.concat(Array.from({ length: 10_000 }, () => frame(PING, 'x'.repeat(100)))))
    socket.write(frame(BINARY, 'after'))
    await peer.until(() => peer.received === 'after')
    assert.ok(peer.channel.queuedBytes() <= queued)
  })

  it('the owner closes with a code that says why', async (context) => {
    const codes: readonly (readonly [CloseReason | undefined, number])[] = [
      [undefined, 1000],
      ['done', 1000],
      ['goingAway', 1001],
      ['protocolError', 1002],
      ['policy', 1008],
      ['tooLarge', 1009],
      ['failure', 1011],
      ['tryLater', 1013],
    ]
    const harness = await open(context)
    for (const [reason, code] of codes) {
      const arrival = harness.arrival()
      const client = new WebSocket(`ws://127.0.0.1:${harness.port}/mqtt`, 'mqtt')
      const opened = once(client, 'open')
      const closed = once(client, 'close')
      const { channel } = await arrival
      await opened
      channel.end(1000, reason)
      assert.equal((await closed)[0], code)
    }
  })

  it('a connection that is refused at once still receives the close code', async (context) => {
    const { socket, peer } = await upgraded(context)
    peer.channel.destroy('tryLater')
    assert.equal((await nextFrame(socket)).payload.readUInt16BE(0), 1013)
    await once(socket, 'close')
  })

  it('a peer that sends a close frame but keeps its socket open is still closed', async (context) => {
    const { socket, peer } = await upgraded(context)
    mock.timers.enable({ apis: ['setTimeout'] })
    context.after(() => mock.timers.reset())
    socket.allowHalfOpen = true
    socket.write(frame(CLOSE, Buffer.from([0x03, 0xe8])))
    await nextFrame(socket)
    await new Promise(setImmediate)
    mock.timers.tick(2_000)
    await peer.until(() => peer.closes.length > 0)
    assert.deepEqual(peer.closes, [undefined])
  })
})
