// SPDX-License-Identifier: Apache-2.0
// Failures and overload of the QUIC process affect only QUIC clients, and the process ends with its node.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { generate } from 'mqtt-packet'
import { Bystander } from '../bystander.ts'
import { until } from '../eventually.ts'
import { residentKiB, untilMetric } from '../process-figures.ts'
import { RawClient } from '../raw-client.ts'
import { temporaryDirectory } from '../server-process.ts'
import { connect, exchange, message, planQuic, publish, QUIC_TEST, quicPid, receive, startQuic, subscribe } from './quic-node.ts'
import { bindUdp } from './udp-relay.ts'

const MIB = 1024 * 1024
const PERSISTENT = { clean: false, properties: { sessionExpiryInterval: 600 } }
const LEAK_ON_SIGNAL = `process.on('SIGUSR2', () => { globalThis.leak = Buffer.alloc(${256 * MIB}, 1) })`

function isRunning(pid: number): boolean {
  try {
    return !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'latin1'))
  } catch {
    return false
  }
}

test('a QUIC process that is killed, hangs or exceeds its memory cap is replaced', QUIC_TEST, async (context) => {
  const leak = join(temporaryDirectory(context), 'leak.cjs')
  writeFileSync(leak, LEAK_ON_SIGNAL)
  const { server, bridge } = await startQuic(context, ['mqtt.quic_memory_max=256MiB'], {
    environment: { NODE_OPTIONS: `--require ${leak}` },
  })
  const bystander = await Bystander.start(server.port)
  const writer = await connect(server, 'writer')
  let client = await subscribe(await connect(bridge, 'device', PERSISTENT), 'orders', 1)
  const failures = { SIGKILL: 'SIGKILL', SIGSTOP: 'it stopped responding', SIGUSR2: 'it exceeded mqtt.quic_memory_max' }
  let restarts = 0
  for (const [signal, reason] of Object.entries(failures)) {
    const pid = await quicPid(server, restarts++)
    process.kill(pid, signal)
    await publish(writer, message('orders', signal))
    await bystander.further(10)
    await server.untilWritten(reason)
    await quicPid(server, restarts)
    assert.equal(isRunning(pid), false)

    // The new process resets the connection, so the client does not wait for a timeout.
    client.send({ cmd: 'pingreq' })
    await client.untilClosed()
    await until(() => bridge.output().split('stateless reset').length > restarts)
    client = await connect(bridge, 'device', PERSISTENT)
    assert.equal(String(await receive(client, 1)), signal)
    assert.deepEqual(await client.drain(), [])
  }
  context.diagnostic(await bystander.stop())
})

for (const ending of ['SIGTERM to all', 'kill -9', 'kill -9 while the QUIC process hangs']) {
  test(`no process or file is left after ${ending}`, QUIC_TEST, async (context) => {
    const TMPDIR = temporaryDirectory(context)
    const { server, bridge, port } = await startQuic(context, [], { environment: { TMPDIR } })
    const client = await connect(bridge, 'device')
    const children = readFileSync(`/proc/${server.pid}/task/${server.pid}/children`, 'latin1').trim().split(' ').map(Number)
    assert.ok(children.includes(await quicPid(server)))
    if (ending === 'SIGTERM to all') {
      for (const pid of children) process.kill(pid, 'SIGTERM')
      assert.equal(await server.stop(), 0)
      assert.equal((await client.next('disconnect')).reasonCode, 0x8b)
    } else if (ending === 'kill -9') {
      await server.kill()
      await client.untilClosed()
    } else {
      process.kill(await quicPid(server), 'SIGSTOP')
      await server.kill()
    }
    await until(() => !children.some(isRunning))
    assert.deepEqual(readdirSync(TMPDIR), [])
    await bindUdp(context, '127.0.0.1', port)
  })
}

test('a sender that is faster than the broker is held back, on the control stream and on a data stream', QUIC_TEST, async (context) => {
  const { server, bridge, startBridge } = await startQuic(context, ['mqtt.max_byte_rate=1MiB'])
  const streams = await startBridge('-streams')
  await connect(streams, 'data')
  const senders = [await connect(bridge, 'control'), await RawClient.open(streams.port, 5)]
  const packet = generate(message('flood', Buffer.alloc(MIB / 16), 0), { protocolVersion: 5 })
  const child = { pid: await quicPid(server) }
  const before = residentKiB(child).now
  let sentBytes = 0
  const floods = senders.map(async (sender) => {
    while (await sender.sendAndFlush(packet)) sentBytes += packet.length
  })
  await untilMetric(server, 'robustmq_listener_bytes_received_total{listener="quic"}', (bytes) => bytes > 12 * MIB)
  // Most of the excess is in the kernel's buffers for the bridge.
  assert.ok(sentBytes < 48 * MIB, `${sentBytes} bytes were sent`)
  assert.ok(residentKiB(child).now - before < 48 * 1024)
  assert.ok(senders.every(({ closed }) => !closed))
  await exchange(bridge, server)
  for (const sender of senders) sender.destroy()
  await Promise.all(floods)
})

test('the backlog of a slow reader stays in the broker, and arrives in full', QUIC_TEST, async (context) => {
  const { server, bridge } = await startQuic(context)
  const [reader, writer] = [await subscribe(await connect(bridge, 'slow'), 'bulk', 1), await connect(server, 'writer')]
  const child = { pid: await quicPid(server) }
  const before = residentKiB(child).now
  reader.stopReading()
  for (let at = 0; at < 100; at++) await publish(writer, message('bulk', Buffer.alloc(MIB, at)))
  await exchange(bridge, server)
  assert.ok(residentKiB(child).now - before < 48 * 1024)
  reader.startReading()
  for (let at = 0; at < 100; at++) assert.ok(Buffer.alloc(MIB, at).equals(await receive(reader, 1)))
})

test('a reader that never resumes is disconnected after mqtt.write_stall_timeout', QUIC_TEST, async (context) => {
  const { server, bridge } = await startQuic(context, ['mqtt.write_stall_timeout=1s'])
  const [reader, writer] = [await subscribe(await connect(bridge, 'stalled'), 'bulk'), await connect(server, 'writer')]
  reader.stopReading()
  for (let at = 0; at < 20; at++) await publish(writer, message('bulk', Buffer.alloc(4 * MIB)))
  await untilMetric(server, 'robustmq_listener_connections{listener="quic"}', (count) => count === 0)
  reader.startReading()
  await reader.untilClosed()
})

test('stray and truncated datagrams are ignored', QUIC_TEST, async (context) => {
  const { server, bridge, port } = await startQuic(context)
  const socket = await bindUdp(context, '127.0.0.1')
  for (const header of ['', '40', 'c000000000', 'c00000000100', 'c00000000108', 'c000000001ff', 'c0deadbeefff', 'e000000001', 'f000000001'])
    for (const length of [0, 1, 17, 22, 1200, 9000])
      socket.send(Buffer.concat([Buffer.from(header, 'hex'), Buffer.alloc(length, 8)]), port, '127.0.0.1')
  await exchange(bridge, server)
  assert.doesNotMatch(server.stderr, /QUIC process has ended/)
})

test('a UDP port that is in use stops the start', QUIC_TEST, async (context) => {
  const { port, spawnNode } = await planQuic(context)
  await bindUdp(context, '127.0.0.1', port)
  const server = await spawnNode()
  assert.notEqual(await server.exited, 0)
  assert.match(server.stderr, new RegExp(`cannot listen on 127.0.0.1:${port} \\(UDP\\): another process uses it`))
})
