// SPDX-License-Identifier: Apache-2.0
// The admin HTTP server: health, metrics, errors, and lifecycle.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { describe, it, type TestContext } from 'node:test'
import type { Context } from 'hono'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import { httpBinder, NodeClock, refusesConnections } from '#runtime'
import { createAdminApp, HttpServer, type MetricsSource } from '#server'
import { HandClock } from '../hand-clock.ts'

const METRICS: MetricsSource = { contentType: 'text/plain; version=0.0.4; charset=utf-8', exposition: async () => 'up 1\n' }

class LogRecorder implements Logger {
  readonly lines: string[] = []

  log(level: string, message: string, fields?: object): void {
    this.lines.push(`${level} ${message} ${JSON.stringify(fields)}`)
  }

  scope(): Logger {
    return this
  }
}

function adminApp(unready: readonly string[] = [], metrics: MetricsSource | undefined = METRICS) {
  const logger = new LogRecorder()
  return { logger, app: createAdminApp({ logger, unready: () => unready, metrics }) }
}

describe('admin app', () => {
  it('is live while it answers, ready when nothing is unready', async () => {
    const { app } = adminApp()
    assert.equal((await app.request('/health/live')).status, 200)
    const ready = await app.request('/health/ready')
    assert.equal(ready.status, 200)
    assert.deepEqual(await ready.json(), { status: 'ready' })
  })

  it('is ready with a warning when something should be looked at', async () => {
    const app = createAdminApp({ logger: new LogRecorder(), unready: () => [], warnings: () => ['engine: damage'], metrics: METRICS })
    const ready = await app.request('/health/ready')
    assert.equal(ready.status, 200)
    assert.deepEqual(await ready.json(), { status: 'ready', warnings: ['engine: damage'] })
  })

  it('shows the names in its warnings only to a viewer', async () => {
    const warning = `the link 'ann's plant' of a node's archive 'lake' denies "a/b"`
    const isViewer = async ({ req }: Context) => req.header('authorization') === 'right'
    const app = createAdminApp({ logger: new LogRecorder(), unready: () => [], warnings: () => [warning], metrics: METRICS, isViewer })
    const shownTo = async (headers: Record<string, string>) => await (await app.request('/health/ready', { headers })).json()
    const withoutNames = { status: 'ready', warnings: ["the link '…' of a node's archive 'lake' denies '…'"] }
    assert.deepEqual([await shownTo({}), await shownTo({ authorization: 'wrong' })], [withoutNames, withoutNames])
    assert.deepEqual(await shownTo({ authorization: 'right' }), { status: 'ready', warnings: [warning] })
  })

  it('says with 503 why it is not ready, and stays live', async () => {
    const { app } = adminApp(['meta: no leader', 'node: starting'])
    const response = await app.request('/health/ready')
    assert.equal(response.status, 503)
    assert.deepEqual(await response.json(), { status: 'unready', reasons: ['meta: no leader', 'node: starting'] })
    assert.equal((await app.request('/health/live')).status, 200)
  })

  it('serves metrics in their own content type, or not at all', async () => {
    const response = await adminApp().app.request('/metrics')
    assert.equal(response.headers.get('content-type'), METRICS.contentType)
    assert.match(await response.text(), /\nrobustmq_scrape_anonymous 1\nup 1\n$/)
    const logger = new LogRecorder()
    const without = createAdminApp({ logger, unready: () => [], metrics: undefined })
    assert.equal((await without.request('/metrics')).status, 404)
  })

  it('answers unknown paths and methods with 404 in JSON', async () => {
    const { app } = adminApp()
    for (const [method, path] of [
      ['GET', '/nope'],
      ['POST', '/health/live'],
    ] as const) {
      const response = await app.request(path, { method })
      assert.equal(response.status, 404)
      assert.deepEqual(await response.json(), { error: { code: 'not-found', message: `there is no ${method} ${path}` } })
    }
  })

  it('refuses a body over the limit', async () => {
    const { app } = adminApp()
    app.post('/echo', async (context) => context.text(await context.req.text()))
    const body = 'x'.repeat(1024 * 1024 + 1)
    const response = await app.request('/echo', { method: 'POST', body, headers: { 'content-length': String(body.length) } })
    assert.equal(response.status, 413)
    assert.equal((await app.request('/echo', { method: 'POST', body: 'small' })).status, 200)
  })

  it('returns catalogued errors, and only logs the message of any other', async () => {
    const { app, logger } = adminApp()
    app.get('/busy', () => {
      throw new PlatformError(ERROR_CODES.quotaExceeded, 'too many requests')
    })
    app.get('/bug', () => {
      throw new Error('password=1234')
    })
    const busy = await app.request('/busy')
    assert.equal(busy.status, 429)
    assert.deepEqual(await busy.json(), { error: { code: 'quota-exceeded', message: 'too many requests' } })
    const bug = await app.request('/bug')
    assert.equal(bug.status, 500)
    assert.equal(JSON.stringify(await bug.json()).includes('1234'), false)
    assert.match(logger.lines.join(), /\/bug.*password=1234/)
  })
})

/** A clock that advances on every read. */
class AdvancingClock extends NodeClock {
  #now = 0

  override monotonic(): number {
    return ++this.#now
  }
}

/** A clock whose timers fire only when the test advances them. */
class ManualTimerClock extends NodeClock {
  readonly timers = new HandClock()

  override after(delayMs: number, fire: () => void): Timer {
    return this.timers.after(delayMs, fire)
  }
}

async function started(
  context: TestContext,
  fetch: (request: Request) => Response | Promise<Response>,
  clock = new NodeClock(),
): Promise<{ server: HttpServer; port: number }> {
  const server = new HttpServer(clock, { host: '127.0.0.1', port: 0, bind: httpBinder(new LogRecorder()) }, fetch)
  await server.start()
  context.after(() => server.stop())
  return { server, port: Number(server.addresses()[0]?.split(':').pop()) }
}

const REQUEST = 'GET / HTTP/1.1\r\nHost: a\r\n\r\n'

/** Sends a request, and returns all that arrives until the connection closes. */
async function responseUntilClosed(peer: Socket): Promise<string> {
  let text = ''
  peer.on('error', () => undefined)
  peer.on('data', (chunk) => {
    text += chunk
  })
  peer.write(REQUEST)
  await new Promise((resolve) => peer.once('close', resolve))
  return text
}

describe('HttpServer', () => {
  it('serves between start and stop, and reports its address', async (context) => {
    const { server, port } = await started(context, () => new Response('here'))
    assert.deepEqual(server.addresses(), [`http 127.0.0.1:${port}`])
    assert.equal(await (await fetch(`http://127.0.0.1:${port}/`)).text(), 'here')
    await server.stop()
    await assert.rejects(fetch(`http://127.0.0.1:${port}/`))
    await server.stop()
  })

  it('an address that is taken, or not of this machine, is reported as such', async (context) => {
    const { port } = await started(context, () => new Response())
    const rejectsWith = (host: string, code: (typeof ERROR_CODES)[keyof typeof ERROR_CODES]) =>
      assert.rejects(
        new HttpServer(new NodeClock(), { host, port, bind: httpBinder(new LogRecorder()) }, () => new Response()).start(),
        (error: unknown) => {
          assert.ok(isPlatformError(error, code))
          assert.ok(error.message.includes(`${host}:${port}`))
          return true
        },
      )
    await rejectsWith('127.0.0.1', ERROR_CODES.addressInUse)
    await rejectsWith('192.0.2.1', ERROR_CODES.addressUnavailable)
  })

  it('waits for a port that is held only by a local outgoing connection', async (context) => {
    const other = createServer((peer) => peer.on('error', () => undefined)).listen(0, '127.0.0.1')
    await once(other, 'listening')
    context.after(() => other.close())
    const outgoing = connect((other.address() as AddressInfo).port, '127.0.0.1')
    await once(outgoing, 'connect')
    const logger = new LogRecorder()
    const server = new HttpServer(
      new NodeClock(),
      {
        host: '127.0.0.1',
        port: outgoing.localPort ?? 0,
        bind: httpBinder(logger),
        whenHeld: { logger, nobodyListens: refusesConnections },
      },
      () => new Response('here'),
    )
    context.after(() => server.stop())
    const starting = server.start()
    while (logger.lines.length === 0) await new Promise(setImmediate)
    assert.match(logger.lines.join(), /^warn http: waiting for the port/)
    // A reset leaves nothing behind that would hold the port for a minute.
    outgoing.resetAndDestroy()
    await starting
    assert.equal(await (await fetch(`http://127.0.0.1:${server.addresses()[0]?.split(':').pop()}/`)).text(), 'here')
  })

  it('stop does not wait for idle connections', { timeout: 30_000 }, async (context) => {
    const { server, port } = await started(context, () => new Response(null, { status: 204 }), new ManualTimerClock())
    const idle = connect(port, '127.0.0.1')
    idle.write(REQUEST)
    await once(idle, 'data')
    const stopped = server.stop()
    assert.equal(await responseUntilClosed(idle), '')
    await stopped
  })

  it('stop closes a connection that has sent nothing within the grace period', { timeout: 30_000 }, async (context) => {
    const clock = new ManualTimerClock()
    const { server, port } = await started(context, () => new Response(null, { status: 204 }), clock)
    const silent = connect(port, '127.0.0.1')
    await once(silent, 'connect')
    // Connections are accepted in order, so this response proves that the server has the silent one.
    await fetch(`http://127.0.0.1:${port}`)
    const stopped = server.stop()
    clock.timers.pass(1000)
    assert.equal(await responseUntilClosed(silent), '')
    await stopped
  })

  it('answers pipelined requests sequentially, and closes a flooding connection', async (context) => {
    let inFlight = 0
    const { port } = await started(context, async (request) => {
      inFlight++
      await new Promise(setImmediate)
      assert.equal(inFlight--, 1)
      return new Response(new URL(request.url).pathname)
    })
    const ask = async (count: number): Promise<string> => {
      const peer = connect(port, '127.0.0.1')
      peer.on('error', () => undefined)
      let text = ''
      peer.on('data', (chunk) => {
        text += chunk
        if (text.includes(`/no${count - 1}.`)) peer.end()
      })
      peer.write(Array.from({ length: count }, (_, at) => `GET /no${at}. HTTP/1.1\r\nHost: a\r\n\r\n`).join(''))
      await once(peer, 'close')
      return [...text.matchAll(/\/no(\d+)\./g)].map(([, number]) => number).join(' ')
    }
    assert.equal(await ask(5), '0 1 2 3 4')
    assert.equal(await ask(300), '')
  })

  it('starts one response per event-loop turn across all clients', async (context) => {
    const turns = [0]
    let over = false
    const count = (): void => {
      turns.push(0)
      if (!over) setImmediate(count)
    }
    setImmediate(count)
    const answer = (): Response => {
      turns.push((turns.pop() ?? 0) + 1)
      return new Response(null, { status: 404 })
    }
    const { port } = await started(context, answer, new AdvancingClock())
    await Promise.all(
      Array.from({ length: 20 }, async () => {
        const peer = connect(port, '127.0.0.1')
        for (let sent = 1; sent <= 8; sent++) peer.write(`GET / HTTP/1.1\r\nHost: a\r\n${sent === 8 ? 'Connection: close\r\n' : ''}\r\n`)
        await once(peer.resume(), 'close')
      }),
    )
    over = true
    assert.equal(
      turns.reduce((sum, answers) => sum + answers, 0),
      160,
    )
    assert.equal(Math.max(...turns), 1)
  })

  it('keeps answering despite any number of idle connections or unfinished requests', async (context) => {
    const { port } = await started(context, async (request) => new Response(await request.text()))
    const url = `http://127.0.0.1:${port}/`
    for (const words of ['', 'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n']) {
      const silent = await Promise.all(
        Array.from({ length: 300 }, async () => {
          const socket = connect(port, '127.0.0.1')
          socket.on('error', () => undefined)
          context.after(() => socket.destroy())
          await once(socket, 'connect')
          socket.write(words)
          return socket
        }),
      )
      assert.equal((await fetch(url, { headers: { connection: 'close' } })).status, 200)
      assert.ok(
        silent.some(({ destroyed }) => !destroyed),
        'nobody is closed without need',
      )
    }
  })
})
