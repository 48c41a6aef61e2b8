// SPDX-License-Identifier: Apache-2.0
// MQTT over QUIC: the QoS 1 rate against TLS on the same node, and memory per idle connection. The load passes through the Go bridge
// for both transports; a third column shows TLS without it. Needs the QUIC library and Debian's quic-go.
//
//   node dist/test/bench/quic.js

import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect as connectTcp, type Socket } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import { generate } from 'mqtt-packet'
import { residentKiB } from '../cluster/process-figures.ts'
import { connect, message, quicPid, startQuic } from '../cluster/quic/quic-node.ts'
import { freePort } from '../cluster/server-process.ts'

const PUBLISHERS = 10
const ROUND_MS = 1_000
const IDLE_CONNECTIONS = 3_000
const PUBACK_BYTES = 4
const LOADS = [
  { payloadBytes: 64, inFlight: 1 },
  { payloadBytes: 64, inFlight: 100 },
  { payloadBytes: 1024, inFlight: 100 },
] as const

type Load = (typeof LOADS)[number]

const endings: (() => Promise<void> | void)[] = []
const context = { after: (end: (typeof endings)[number]) => void endings.unshift(end) }

/** Acknowledged messages per second. Each PUBACK releases the next message. */
async function publishRate(socket: Socket, name: string, { payloadBytes, inFlight }: Load): Promise<number> {
  const packets = Array.from({ length: 2 * inFlight }, (_, at) =>
    generate(message(name, Buffer.alloc(payloadBytes), 1, (at % inFlight) + 1)),
  )
  const ring = Buffer.concat(packets)
  const packetBytes = ring.length / packets.length
  socket.setNoDelay().write(generate({ cmd: 'connect', clientId: name }))
  await once(socket, 'data')
  const startMs = performance.now()
  let receivedBytes = 0
  let acknowledged = 0
  socket.write(ring.subarray(0, inFlight * packetBytes))
  socket.on('data', ({ length }) => {
    receivedBytes += length
    const [first, count] = [acknowledged % inFlight, Math.floor(receivedBytes / PUBACK_BYTES) - acknowledged]
    acknowledged += count
    socket.write(ring.subarray(first * packetBytes, (first + count) * packetBytes))
  })
  await pause(ROUND_MS)
  socket.destroy()
  return (1000 * acknowledged) / (performance.now() - startMs)
}

async function compareRates(): Promise<void> {
  const port = await freePort()
  const { bridge, startBridge, authority } = await startQuic(context, [`mqtt.tls_port=${port}`])
  const tlsBridge = await startBridge('-tcp', '-server', `127.0.0.1:${port}`)
  const dialers = [
    () => connectTcp(bridge.port, '127.0.0.1'),
    () => connectTcp(tlsBridge.port, '127.0.0.1'),
    () => connectTls(port, '127.0.0.1', { ca: readFileSync(authority.cert) }),
  ]
  for (const load of LOADS) {
    const series = dialers.map((dial) => ({ dial, rates: [] as number[] }))
    for (let round = 0; round < 4; round++) {
      for (const { dial, rates } of series) {
        const each = await Promise.all(Array.from({ length: PUBLISHERS }, (_, at) => publishRate(dial(), `load/${at}`, load)))
        rates.push(Math.round(each.reduce((sum, rate) => sum + rate)))
      }
    }
    // The median after a warm-up round.
    const [quic = 0, tls = 0, direct] = series.map(({ rates }) => rates.slice(1).sort((a, b) => a - b)[1])
    console.log(JSON.stringify({ ...load, quic, tls, direct, ratio: (quic / tls).toFixed(2) }))
  }
}

async function measureIdleMemory(): Promise<void> {
  const { server, bridge } = await startQuic(context)
  const processes = { node: server, 'QUIC process': { pid: await quicPid(server) } }
  const before = Object.entries(processes).map(([name, each]) => ({ name, each, kib: residentKiB(each).now }))
  for (let first = 0; first < IDLE_CONNECTIONS; first += 20)
    await Promise.all(Array.from({ length: 20 }, (_, at) => connect(bridge, `idle-${first + at}`)))
  for (const { name, each, kib } of before) {
    const growth = (residentKiB(each).now - kib) / IDLE_CONNECTIONS
    console.log(`${name}: ${Math.round(kib / 1024)} MiB, and ${growth.toFixed(1)} KiB per idle connection`)
  }
}

for (const measure of [compareRates, measureIdleMemory]) {
  try {
    await measure()
  } finally {
    for (const end of endings.splice(0)) await end()
  }
}
