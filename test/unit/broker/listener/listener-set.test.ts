// SPDX-License-Identifier: Apache-2.0
// Listener limits and certificate reloads, on a fake network and file system.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { InputKind } from '#base/async/coalescing'
import { DEFAULT_ADMISSION, type ListenerSettings } from '#base/config/listener'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { FileReader } from '#base/port/file-reader'
import type { Logger } from '#base/port/logger'
import type { Channel, ChannelHandler, Listener, ListenOptions, Network, TlsMaterial } from '#base/port/network'
import { Acceptor } from '../../../../src/broker/listener/acceptor.ts'
import { ListenerSet } from '../../../../src/broker/listener/listener-set.ts'

const WATCH_MS = 30_000

class FakeListener implements Listener {
  readonly address: string
  readonly materials: TlsMaterial[] = []
  accept: ((channel: Channel) => ChannelHandler) | undefined

  constructor(options: ListenOptions) {
    this.address = `${options.host}:${options.port}`
    if ('tls' in options) this.#take(options.tls)
  }

  async start(accept: (channel: Channel) => ChannelHandler): Promise<void> {
    this.accept = accept
  }

  async stop(): Promise<void> {
    this.accept = undefined
  }

  setTls(tls: TlsMaterial): void {
    this.#take(tls)
  }

  /** The content of the certificate that the listener presents. */
  get shown(): string | undefined {
    return this.materials.at(-1)?.pair.cert.bytes.toString()
  }

  /** Rejects a certificate and key that do not match. */
  #take(tls: TlsMaterial): void {
    const [cert, key] = [tls.pair.cert.bytes.toString(), tls.pair.key.bytes.toString()]
    if (cert !== key) throw new PlatformError(ERROR_CODES.configInvalid, `${cert} and ${key} are no pair`)
    this.materials.push(tls)
  }
}

class Fixture {
  readonly lines: string[] = []
  readonly timers: { readonly atMs: number; readonly fire: () => void }[] = []
  readonly listeners: FakeListener[] = []
  readonly options: ListenOptions[] = []
  /** The content and modification stamp of each file, by path. */
  readonly contents = new Map<string, string>([
    ['c', 'one'],
    ['k', 'one'],
  ])
  readonly inputKinds: InputKind[] = []
  stamps = 0
  nowMs = 0

  readonly network: Network = {
    channelsMax: Number.POSITIVE_INFINITY,
    listener: (options) => {
      const listener = new FakeListener(options)
      this.listeners.push(listener)
      this.options.push(options)
      return listener
    },
  }
  readonly files: FileReader = {
    read: async (path) => {
      const content = this.contents.get(path)
      if (content === undefined) throw new PlatformError(ERROR_CODES.notFound, `cannot read ${path}: ENOENT`)
      return Buffer.from(content)
    },
    stamp: async (path) => (this.contents.has(path) ? String(this.stamps) : undefined),
  }
  readonly logger: Logger = {
    log: (level, message, fields = {}) => this.lines.push(`${level} ${message} ${Object.values(fields).join(' ')}`),
    scope: () => this.logger,
  }
  readonly clock: Clock = {
    coalescer: { isActive: true, peerUrgency: 0, roundMs: 0, noteInput: (cadence) => this.inputKinds.push(cadence.classify(this.nowMs)) },
    monotonic: () => this.nowMs,
    realtime: () => this.nowMs,
    after: (delayMs, fire) => {
      const timer = { atMs: this.nowMs + delayMs, fire }
      this.timers.push(timer)
      return { cancel: () => void this.timers.splice(this.timers.indexOf(timer), 1) }
    },
    endOfTurn: () => assert.fail('nothing waits for the end of a turn'),
    endOfJob: () => assert.fail('nothing waits for the end of a turn'),
  }

  set(...settings: readonly Partial<ListenerSettings>[]): ListenerSet<ListenerSettings> {
    const all = settings.map((each): ListenerSettings => ({ ...PLAIN, ...each }))
    return new ListenerSet(
      this,
      all,
      32 * 1024 * 1024,
      () => false,
      () => false,
    )
  }

  write(path: string, content: string | undefined): void {
    this.stamps++
    if (content === undefined) this.contents.delete(path)
    else this.contents.set(path, content)
  }

  async pass(durationMs: number): Promise<void> {
    this.nowMs += durationMs
    for (const timer of this.timers.filter(({ atMs }) => atMs <= this.nowMs)) {
      this.timers.splice(this.timers.indexOf(timer), 1)
      timer.fire()
    }
    await new Promise(setImmediate)
  }
}

const PLAIN: ListenerSettings = {
  name: 'x',
  transport: 'tcp',
  host: 'h',
  port: 1,
  path: '/mqtt',
  origins: [],
  connectionsMax: 10,
  tls: undefined,
  admission: DEFAULT_ADMISSION,
  maxMessageRate: 0,
  maxByteRate: 0,
  hostPath: 'mqtt.bind',
}

const TLS = { pair: { cert: 'c', key: 'k' }, others: [], ca: undefined, verifyClient: 'none' } as const
const HANDLER: ChannelHandler = { onData: () => undefined, onDrain: () => undefined, onEnd: () => undefined, onClose: () => undefined }

describe('listener set', () => {
  it('suspends coalescing for a connection storm, but not for occasional connections', async () => {
    const fixture = new Fixture()
    await fixture.set({}).start(() => HANDLER)
    const kindAfterConnections = (gapMs: number): InputKind | undefined => {
      for (let count = 0; count < 20; count++) {
        fixture.nowMs += gapMs
        fixture.listeners[0]?.accept?.({} as Channel)
      }
      return fixture.inputKinds.at(-1)
    }
    assert.equal(kindAfterConnections(50), 'sporadic')
    assert.equal(kindAfterConnections(1), 'interactive')
  })

  it('opens each listener as configured, and reports its address', async () => {
    const fixture = new Fixture()
    fixture.contents.set('ca', 'issuers')
    const set = fixture.set(
      { transport: 'tcp' },
      { transport: 'tls', port: 2, tls: TLS },
      { transport: 'ws', port: 3, path: '/w', origins: ['null'] },
      { transport: 'wss', port: 4, tls: { ...TLS, ca: 'ca', others: [TLS.pair], verifyClient: 'required' } },
    )
    assert.deepEqual(set.addresses, [])
    await set.start(() => HANDLER)
    assert.deepEqual(set.addresses, ['mqtt h:1', 'mqtts h:2', 'ws h:3', 'wss h:4'])
    const [tcp, tls, ws, wss] = fixture.options
    assert.deepEqual(tcp, { transport: 'tcp', host: 'h', port: 1, connectionsMax: 10 })
    assert.ok(tls?.transport === 'tls' && tls.verifyClient === 'none' && tls.tls.ca === undefined)
    assert.ok(ws?.transport === 'ws')
    const { opensToPages, ...webSocket } = ws.webSocket
    assert.deepEqual(webSocket, { path: '/w', origins: ['null'], messageBytesMax: 128 * 1024 * 1024 })
    assert.equal(opensToPages(), false)
    assert.ok(wss?.transport === 'wss' && wss.verifyClient === 'required')
    assert.deepEqual([wss.tls.ca?.bytes.toString(), wss.tls.others.length], ['issuers', 1])
    await set.stop()
    assert.deepEqual(fixture.timers, [])
  })

  it('a missing or invalid file fails startup with a configuration error', async () => {
    for (const content of [undefined, 'two']) {
      const fixture = new Fixture()
      fixture.write('k', content)
      await assert.rejects(
        fixture.set({ transport: 'tls', tls: TLS }).start(() => HANDLER),
        (error) => isPlatformError(error, ERROR_CODES.configInvalid),
      )
    }
  })

  it('changed certificates are reloaded within 30 seconds, and unchanged ones are not', async () => {
    const fixture = new Fixture()
    const set = fixture.set({ transport: 'tls', tls: TLS })
    await set.start(() => HANDLER)
    const [listener] = fixture.listeners as [FakeListener]
    await fixture.pass(WATCH_MS)
    assert.equal(listener.materials.length, 1)
    fixture.write('c', 'two')
    fixture.write('k', 'two')
    await fixture.pass(WATCH_MS - 1)
    assert.equal(listener.shown, 'one')
    await fixture.pass(1)
    assert.equal(listener.shown, 'two')
    assert.deepEqual(fixture.lines, ['info certificates reloaded c'])
    await set.stop()
  })

  it('a half-replaced key pair keeps the old certificate, is logged once, and loads when complete', async () => {
    const fixture = new Fixture()
    const set = fixture.set({ transport: 'wss', tls: TLS })
    await set.start(() => HANDLER)
    const [listener] = fixture.listeners as [FakeListener]
    fixture.write('c', 'two')
    for (let times = 0; times < 3; times++) await fixture.pass(WATCH_MS)
    assert.equal(listener.shown, 'one')
    assert.deepEqual(fixture.lines, ['error certificate reload failed: keeping the previous certificates two and one are no pair'])
    fixture.write('k', undefined)
    await fixture.pass(WATCH_MS)
    assert.equal(listener.shown, 'one')
    fixture.write('k', 'two')
    await fixture.pass(WATCH_MS)
    assert.equal(listener.shown, 'two')
    await set.stop()
  })

  it('a refresh reloads all certificates immediately, changed or not', async () => {
    const fixture = new Fixture()
    const set = fixture.set({ transport: 'tls', tls: TLS }, { transport: 'tcp' }, { transport: 'wss', tls: TLS })
    await set.start(() => HANDLER)
    await set.refresh()
    assert.deepEqual(
      fixture.listeners.map(({ materials }) => materials.length),
      [2, 0, 2],
    )
    await set.stop()
    await set.refresh()
    assert.equal(fixture.listeners[0]?.materials.length, 2)
  })

  it('nothing is watched when there are no certificates', async () => {
    const fixture = new Fixture()
    await fixture.set({ transport: 'tcp' }, { transport: 'ws' }).start(() => HANDLER)
    assert.deepEqual(fixture.timers, [])
  })
})

describe('acceptor', () => {
  it('resumes rate-limited connections in batches, never ahead of the rate', async () => {
    const fixture = new Fixture()
    const limits = { maxConnectRate: 100, connectionsPerIpMax: 0 }
    const acceptor = new Acceptor(
      fixture.set({ name: 'a', connectionsMax: 1000 }),
      1000,
      () => HANDLER,
      () => assert.fail('none is refused'),
      () => limits,
      fixture.clock,
    )
    await acceptor.start()
    let paused = 0
    const resumedAtMs: number[] = []
    const channel = { remote: '192.0.2.1:1', pause: () => paused++, resume: () => resumedAtMs.push(fixture.nowMs) } as unknown as Channel
    for (let times = 0; times < 107; times++) fixture.listeners[0]?.accept?.(channel)
    assert.equal(paused, 7)
    for (const { atMs, fire } of fixture.timers.splice(0)) {
      fixture.nowMs = atMs
      fire()
    }
    // The rate allows one every 10 ms.
    assert.deepEqual(resumedAtMs, [60, 60, 60, 60, 60, 60, 120])
    // The rate limit has recovered, but the connection storm may only have paused.
    fixture.listeners[0]?.accept?.(channel)
    assert.equal(paused, 8)
    fixture.nowMs = 170
    fixture.listeners[0]?.accept?.(channel)
    assert.equal(paused, 8)
    await acceptor.stop()
  })

  it('closes connections over the listener or node limit, and accepts again below it', async () => {
    const fixture = new Fixture()
    const taken: ListenerSettings[] = []
    let refused = 0
    const acceptor = new Acceptor(
      fixture.set({ name: 'a', connectionsMax: 2 }, { name: 'b' }),
      3,
      (_channel, listener) => {
        taken.push(listener)
        return HANDLER
      },
      () => refused++,
      () => ({ maxConnectRate: 0, connectionsPerIpMax: 0 }),
      fixture.clock,
    )
    await acceptor.start()
    const reasons: (string | undefined)[] = []
    const channel = { remote: '192.0.2.1:1', destroy: (reason?: string) => reasons.push(reason) } as unknown as Channel
    const arrive = (index: number): void => void fixture.listeners[index]?.accept?.(channel)
    for (let times = 0; times < 3; times++) arrive(0)
    assert.deepEqual([taken.length, refused], [2, 1])
    arrive(1)
    arrive(1)
    assert.deepEqual([taken.length, refused], [3, 2])
    assert.deepEqual(reasons, ['tryLater', 'tryLater'])
    acceptor.released(channel, taken[0] as ListenerSettings)
    arrive(0)
    assert.deepEqual(
      taken.map(({ name }) => name),
      ['a', 'a', 'b', 'a'],
    )
    await acceptor.stop()
  })
})
