// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Channel, ChannelHandler } from '#base/port/network'
import { ConnectionRegistry, type ConnectionSource } from '../../../../src/broker/connection/connection-registry.ts'
import { type Departing, type Destination, HandOvers } from '../../../../src/broker/connection/hand-over.ts'
import type { Endpoint } from '../../../../src/broker/protocol.ts'

/** A connection that waits for a tenant, which starts or fails when the test says so. `events` names who got what. */
function waitingConnection() {
  const events: string[] = []
  const handlerOf = (who: string): ChannelHandler => ({
    onData: (chunk) => void events.push(`${who} ${chunk.length > 8 ? chunk.length : chunk}`),
    onDrain: () => {},
    onEnd: () => void events.push(`${who} end`),
    onClose: () => void events.push(`${who} close`),
  })
  const connection = { ...handlerOf('default'), canDepart: true, passTo: () => void events.push('passed') }
  const socket = {
    handler: connection as ChannelHandler,
    isPaused: false,
    setHandler: (handler: ChannelHandler) => Object.assign(socket, { handler }),
    pause: () => Object.assign(socket, { isPaused: true }),
    resume: () => Object.assign(socket, { isPaused: false }),
  }
  const [channel, endpoint] = [socket as unknown as Channel, {} as Endpoint]
  const registry = new ConnectionRegistry({ realtime: () => 0 } as Clock)
  registry.add(connection as unknown as Departing, { protocol: 'mqtt', release: () => void events.push('released') }, endpoint, channel)
  const tenant = {
    isOpen: (): boolean => true,
    release: () => {},
    serve(_channel: Channel, source: ConnectionSource) {
      tenant.release = () => source.release(channel, endpoint)
      return handlerOf('tenant')
    },
  }
  let settle = (_error?: PlatformError): void => {}
  const starting = new Promise<Destination>((resolve, reject) => {
    settle = (error) => (error === undefined ? resolve(tenant) : reject(error))
  })
  const outcome = new HandOvers(() => starting, registry).move(connection as unknown as Departing, 'acme')
  return { events, connection, socket, registry, tenant, settle, outcome }
}

test('the tenant gets copies of the input in order, then the close, and releases the listener', async () => {
  const { events, socket, registry, tenant, settle, outcome } = waitingConnection()
  const borrowed = Buffer.from('one')
  socket.handler.onData(borrowed)
  socket.handler.onData(borrowed.fill('two'))
  socket.handler.onEnd()
  socket.handler.onClose(undefined)
  settle()
  assert.equal(await outcome, undefined)
  assert.deepEqual(events.splice(0), ['passed', 'tenant one', 'tenant two', 'tenant end', 'tenant close'])
  assert.deepEqual([registry.count('mqtt'), registry.countAccepted('mqtt')], [0, 1])
  tenant.release()
  assert.deepEqual([events, registry.countAccepted('mqtt')], [['released'], 0])
})

test('reading pauses at the bound, also for tiny chunks, and resumes for the tenant', async () => {
  for (const [size, count] of [
    [40_000, 2],
    [1, 1_000],
  ] as const) {
    const { socket, settle, outcome } = waitingConnection()
    socket.handler.onData(Buffer.alloc(size))
    assert.equal(socket.isPaused, false)
    for (let sent = 1; sent < count; sent++) socket.handler.onData(Buffer.alloc(size))
    assert.equal(socket.isPaused, true)
    settle()
    await outcome
    assert.equal(socket.isPaused, false)
  }
})

test('an unknown or suspended tenant is refused, a slow one is retriable, and the connection gets its input back', async () => {
  const cases = [
    [ERROR_CODES.notFound, 'refused'],
    [ERROR_CODES.conflict, 'refused'],
    [ERROR_CODES.notReady, 'unavailable'],
  ] as const
  for (const [code, expected] of cases) {
    const { events, connection, socket, registry, settle, outcome } = waitingConnection()
    socket.handler.onData(Buffer.from('one'))
    settle(new PlatformError(code, 'no'))
    assert.equal(await outcome, expected)
    assert.deepEqual([events, socket.handler, registry.count('mqtt')], [['default one'], connection, 1])
  }
})

test('a tenant that has begun to stop gets no connection', async () => {
  const { events, tenant, settle, outcome } = waitingConnection()
  settle()
  tenant.isOpen = () => false
  assert.deepEqual([await outcome, events], ['unavailable', []])
})

test('a connection that has timed out closes at once, and is not handed over later', async () => {
  const { events, connection, socket, settle, outcome } = waitingConnection()
  connection.canDepart = false
  socket.handler.onClose(undefined)
  assert.deepEqual(events, ['default close'])
  settle()
  assert.deepEqual([await outcome, events], ['unavailable', ['default close']])
})
