// SPDX-License-Identifier: Apache-2.0
// TLS: client verification, certificate selection, and certificate reloads with open connections.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, connect as connectPlain, createServer, type Socket } from 'node:net'
import { describe, it, type TestContext } from 'node:test'
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import type { ListenOptions, VerifyClient } from '#base/port/network'
import { HANDSHAKE_MS_MAX } from '../../../../src/runtime/socket/socket.ts'
import { TlsAcceptor } from '../../../../src/runtime/tls/tls-acceptor.ts'
import { readPair, withoutOpenssl } from '../../../cluster/certificates.ts'
import { authority, Harness, pem, pemPair } from '../channel-harness.ts'

describe('TLS', { skip: withoutOpenssl }, () => {
  const own = authority('own')
  const foreign = authority('foreign')

  const options = (verifyClient: VerifyClient = 'none'): ListenOptions => {
    const pair = pemPair(own.issue('server'))
    return { transport: 'tls', alpn: ['mqtt'], host: '127.0.0.1', port: 0, tls: { pair, others: [], ca: pem(own.cert) }, verifyClient }
  }

  /** Connects and completes the handshake; rejects when that fails. */
  const dial = async (context: TestContext, harness: Harness, more: ConnectionOptions = {}): Promise<TLSSocket> => {
    const socket = connect({ port: harness.port, host: '127.0.0.1', servername: 'localhost', ca: readFileSync(own.cert), ...more })
    context.after(() => socket.destroy())
    await once(socket, 'secureConnect')
    socket.on('error', () => undefined)
    return socket
  }

  /** Resolves when the socket closes, with or without an error. */
  const closed = async (socket: TLSSocket): Promise<void> => {
    socket.on('error', () => undefined)
    await new Promise((resolve) => socket.resume().once('close', resolve))
  }

  const shown = (socket: TLSSocket): string => String(socket.getPeerCertificate().subject.CN)

  it('versions before 1.2 are refused, 1.2 and 1.3 are accepted', async (context) => {
    const harness = await Harness.open(context, options())
    for (const version of ['TLSv1.2', 'TLSv1.3'] as const) {
      const socket = await dial(context, harness, { minVersion: version, maxVersion: version })
      assert.equal(socket.getProtocol(), version)
    }
    const old = { minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' } as const
    await assert.rejects(dial(context, harness, old), /protocol version/)
  })

  it('ALPN: mqtt is agreed on, no name at all is fine, another protocol is refused', async (context) => {
    const harness = await Harness.open(context, options())
    assert.equal((await dial(context, harness, { ALPNProtocols: ['x', 'mqtt'] })).alpnProtocol, 'mqtt')
    assert.equal((await dial(context, harness)).alpnProtocol, false)
    await assert.rejects(dial(context, harness, { ALPNProtocols: ['http/1.1'] }), /no application protocol/)
  })

  it('a required client certificate is accepted with its names if valid, and rejected if missing, untrusted or expired', async (context) => {
    const lines: string[] = []
    const harness = await Harness.open(context, options('required'), lines)
    const names = 'DNS:meter.example,URI:urn:meter:7,email:meter@example.org'
    const arrival = harness.arrival()
    await dial(context, harness, readPair(own.issue('meter', { names, subject: '/O=Example, Inc/CN=meter-7' })))
    const { channel } = await arrival
    assert.deepEqual(channel.certificate, {
      commonName: 'meter-7',
      subject: 'CN=meter-7,O=Example\\, Inc',
      dnsNames: ['meter.example'],
      uris: ['urn:meter:7'],
      emails: ['meter@example.org'],
    })
    const strangers = [{}, readPair(foreign.issue('meter')), readPair(own.issue('late', { days: -1 }))]
    for (const stranger of strangers) await assertRejected(context, harness, stranger)
    assert.equal(lines.filter((line) => line.includes('a TLS handshake failed')).length, 1, 'failures within a minute are one line')
  })

  /** With TLS 1.3 a client believes itself connected before the server has looked at its certificate. */
  const assertRejected = async (context: TestContext, harness: Harness, more: ConnectionOptions): Promise<void> => {
    const socket = connect({ port: harness.port, host: '127.0.0.1', servername: 'localhost', ca: readFileSync(own.cert), ...more })
    context.after(() => socket.destroy())
    await closed(socket)
    assert.equal(harness.unclaimed, 0)
  }

  it('an optional client certificate may be absent, but not invalid', async (context) => {
    const lines: string[] = []
    const harness = await Harness.open(context, options('optional'), lines)
    const arrival = harness.arrival()
    await dial(context, harness)
    assert.equal((await arrival).channel.certificate, undefined)
    const second = harness.arrival()
    await dial(context, harness, readPair(own.issue('known')))
    assert.equal((await second).channel.certificate?.commonName, 'known')
    await assertRejected(context, harness, readPair(foreign.issue('unknown')))
    assert.match(lines.join('\n'), /a TLS handshake failed .*(SELF_SIGNED|UNABLE_TO|VERIFY)/)
  })

  it('a resumed session brings its client certificate along', async (context) => {
    const harness = await Harness.open(context, options('required'))
    const pair = readPair(own.issue('back'))
    const arrival = harness.arrival()
    const first = connect({ port: harness.port, host: '127.0.0.1', servername: 'localhost', ca: readFileSync(own.cert), ...pair })
    const [session] = (await once(first, 'session')) as [Buffer]
    first.destroy()
    await arrival
    const again = harness.arrival()
    const second = await dial(context, harness, { ...pair, session })
    assert.ok(second.isSessionReused())
    assert.equal((await again).channel.certificate?.commonName, 'back')
  })

  it('SNI selects the first certificate matching the host, including wildcards, and otherwise the default', async (context) => {
    const base = options() as Extract<ListenOptions, { transport: 'tls' }>
    const others = [
      own.issue('plain', { names: 'DNS:a.example' }),
      own.issue('wild', { names: 'DNS:*.b.example' }),
      own.issue('again', { names: 'DNS:a.example,DNS:localhost' }),
    ]
    const harness = await Harness.open(context, { ...base, tls: { ...base.tls, others: others.map(pemPair) } })
    const shownTo = async (servername: string): Promise<string> =>
      shown(await dial(context, harness, { servername, rejectUnauthorized: false }))
    assert.equal(await shownTo('a.example'), 'plain')
    assert.equal(await shownTo('x.b.example'), 'wild')
    assert.equal(await shownTo('x.y.b.example'), 'server')
    assert.equal(await shownTo('localhost'), 'server')
    assert.equal(await shownTo('c.example'), 'server')
  })

  it('SNI selects the server certificate, and does not affect client verification', async (context) => {
    const base = options('required') as Extract<ListenOptions, { transport: 'tls' }>
    const others = [pemPair(own.issue('side', { names: 'DNS:side.example' }))]
    const harness = await Harness.open(context, { ...base, tls: { ...base.tls, others } })
    await assertRejected(context, harness, { servername: 'side.example', ...readPair(foreign.issue('visitor')) })
    const arrival = harness.arrival()
    await dial(context, harness, { servername: 'side.example', ...readPair(own.issue('guest')) })
    assert.equal((await arrival).channel.certificate?.commonName, 'guest')
  })

  it('reloaded certificates apply to new connections only, and invalid ones change nothing', async (context) => {
    const base = options() as Extract<ListenOptions, { transport: 'tls' }>
    const harness = await Harness.open(context, base)
    const arrival = harness.arrival()
    const old = await dial(context, harness)
    const peer = await arrival
    assert.equal(shown(old), 'server')
    const next = pemPair(own.issue('next'))
    harness.listener.setTls({ ...base.tls, pair: next })
    assert.equal(shown(await dial(context, harness)), 'next')
    const crossed = { cert: next.cert, key: base.tls.pair.key }
    assert.throws(() => harness.listener.setTls({ ...base.tls, pair: crossed }), /the private key .*server\.key does not match .*next\.crt/)
    assert.equal(shown(await dial(context, harness)), 'next')
    old.write('still here')
    await peer.until(() => peer.received === 'still here')
  })

  it('a removed CA is no longer trusted, even for a resumed session', async (context) => {
    const base = options('required') as Extract<ListenOptions, { transport: 'tls' }>
    const harness = await Harness.open(context, base)
    const pair = readPair(own.issue('gone'))
    const first = connect({ port: harness.port, host: '127.0.0.1', servername: 'localhost', ca: readFileSync(own.cert), ...pair })
    const [session] = (await once(first, 'session')) as [Buffer]
    first.destroy()
    harness.listener.setTls({ ...base.tls, ca: pem(foreign.cert) })
    const unclaimed = harness.unclaimed
    const second = connect({ port: harness.port, host: '127.0.0.1', servername: 'localhost', ca: readFileSync(own.cert), ...pair, session })
    await closed(second)
    assert.equal(harness.unclaimed, unclaimed)
  })

  it('files that cannot be used are named', async (context) => {
    const base = options('required') as Extract<ListenOptions, { transport: 'tls' }>
    const junk = { path: 'somewhere/junk.pem', bytes: Buffer.from('junk') }
    const materials = [
      { ...base.tls, pair: { ...base.tls.pair, cert: junk } },
      { ...base.tls, pair: { ...base.tls.pair, key: junk } },
      { ...base.tls, others: [{ cert: junk, key: junk }] },
      { ...base.tls, ca: junk },
    ]
    for (const tls of materials) {
      await assert.rejects(Harness.open(context, { ...base, tls }), (error: unknown) => {
        assert.ok(isPlatformError(error, ERROR_CODES.configInvalid))
        return error.message.includes(junk.path)
      })
    }
  })

  it('a non-TLS client or an aborted handshake causes neither a connection nor a crash', async (context) => {
    const lines: string[] = []
    const harness = await Harness.open(context, options(), lines)
    const plain = await harness.dialSocket()
    plain.resume().write('\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00')
    await once(plain, 'close')
    const gone = await harness.dialSocket()
    gone.resetAndDestroy()
    await harness.barrier()
    assert.equal(harness.unclaimed, 0)
    assert.match(lines.join('\n'), /^info a TLS handshake failed \{"remote":"127\.0\.0\.1:\d+","error":"[^"]*wrong version number/)
  })

  /** A TLS acceptor without a listener, and a client that has sent nothing yet. */
  const meet = async (context: TestContext) => {
    const errors: unknown[] = []
    const logger: Logger = { log: (_level, _message, fields) => void errors.push(fields?.['error']), scope: () => logger }
    const tls = { pair: pemPair(own.issue('server')), others: [], ca: undefined }
    const front = new TlsAcceptor({ tls, verifyClient: 'none', alpn: ['mqtt'] }, logger)
    const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const client = connectPlain((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => undefined)
    const [accepted] = (await once(server, 'connection')) as [Socket]
    server.close()
    context.after(() => client.destroy())
    const secure = (): TLSSocket => connect({ socket: client, servername: 'localhost', ca: readFileSync(own.cert) })
    return { front, client, accepted, errors, secure }
  }

  it('no handshake begins for a client that gave up before it was served', async (context) => {
    const { front, client, accepted, errors } = await meet(context)
    let handshakes = 0
    front.server.on('connection', () => handshakes++)
    await once(client.end(Buffer.from([0x16, 3, 1])), 'finish')
    front.take(accepted)
    await once(accepted, 'close')
    assert.deepEqual([handshakes, errors], [0, ['socket hang up']])
  })

  it('the handshake begins with bytes that were read before', async (context) => {
    const { front, accepted, secure } = await meet(context)
    const readBefore: number[] = []
    front.server.prependListener('connection', (socket: Socket) => readBefore.push(socket.readableLength))
    front.take(accepted)
    const client = secure()
    const [socket] = (await once(front.server, 'secureConnection')) as [TLSSocket]
    assert.ok(readBefore.length === 1 && readBefore[0] !== 0)
    const received = once(socket, 'data')
    client.write('still heard')
    assert.equal(String(await received), 'still heard')
    socket.destroy()
  })

  it('a client that disconnects without sending is closed', async (context) => {
    const { front, client, accepted, errors } = await meet(context)
    front.take(accepted)
    client.end()
    await once(accepted, 'close')
    assert.deepEqual(errors, ['socket hang up'])
  })

  it('a silent client is closed at the handshake timeout', async (context) => {
    const { front, accepted, errors } = await meet(context)
    context.mock.timers.enable({ apis: ['setTimeout'] })
    front.take(accepted)
    context.mock.timers.tick(HANDSHAKE_MS_MAX - 1)
    assert.equal(accepted.destroyed, false)
    context.mock.timers.tick(1)
    await once(accepted, 'close')
    assert.deepEqual(errors, ['TLS handshake timeout'])
  })
})
