// SPDX-License-Identifier: Apache-2.0
// Measures an MQTT client's PING latency while the admin port is flooded. The flood sends its requests without waiting for answers, and
// runs in a separate process, so that its work does not delay the measurement.
//
//   node dist/test/bench/overload/request-floods.js --port 1883 --http-port 58080 [--rate 10000] [--seconds 10] [--connections 20] [--kinds
// wrong-login,metrics]
//
// Prints, for each kind of request, the median, p99 and the longest time in milliseconds, and how many requests got which answer.
// The broker must be running, and is one of your own.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { LoadClient } from '../load-client.ts'
import { waitingTimes } from './waiting-times.ts'

const TICK_MS = 10
/** Measuring continues this long after the last request, to include deferred work. */
const AFTERMATH_MS = 500
/** The limit on buffered bytes per connection while the node is not reading. */
const BUFFERED_BYTES_MAX = 1024 * 1024

const { values } = parseArgs({
  options: {
    port: { type: 'string', default: '1883' },
    'http-port': { type: 'string', default: '58080' },
    rate: { type: 'string', default: '10000' },
    seconds: { type: 'string', default: '10' },
    connections: { type: 'string', default: '20' },
    kinds: { type: 'string', default: 'wrong-login,malformed-login,no-login,unknown-route,unknown-page,health,metrics,broken' },
    flood: { type: 'boolean', default: false },
  },
})

const post = (path: string, body: string): string =>
  `POST ${path} HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`
const get = (path: string): string => `GET ${path} HTTP/1.1\r\nHost: a\r\n\r\n`

const REQUESTS: Readonly<Record<string, string>> = {
  'wrong-login': post('/api/v1/login', '{"username":"admin","password":"wrong"}'),
  'malformed-login': post('/api/v1/login', '{"username":'),
  'no-login': get('/api/v1/clients'),
  'unknown-route': get('/api/v1/nothing'),
  'unknown-page': get('/nothing'),
  health: get('/health/ready'),
  metrics: get('/metrics'),
  broken: 'NONSENSE\r\n\r\n',
}

/** Runs in the process of the flood. */
async function flood(kind: string): Promise<void> {
  const request = REQUESTS[kind] ?? ''
  const answers = new Map<string, number>()
  let [sent, closed, over] = [0, 0, false]
  const open = (at: number): Socket => {
    const socket = connect(Number(values['http-port']), '127.0.0.1')
    socket.on('error', () => undefined)
    socket.on('data', (chunk) => {
      for (const [, status = ''] of chunk.toString('latin1').matchAll(/HTTP\/1\.1 (\d+)/g))
        answers.set(status, (answers.get(status) ?? 0) + 1)
    })
    socket.on('close', () => {
      closed++
      if (!over) sockets[at] = open(at)
    })
    return socket
  }
  const sockets: Socket[] = []
  for (let at = 0; at < Number(values.connections); at++) sockets.push(open(at))
  const beganMs = performance.now()
  for (let owed = 0; performance.now() - beganMs < Number(values.seconds) * 1000; await sleep(TICK_MS)) {
    owed = ((performance.now() - beganMs) / 1000) * Number(values.rate)
    const each = Math.ceil((owed - sent) / sockets.length)
    for (const socket of sockets) {
      if (socket.writableLength > BUFFERED_BYTES_MAX) continue
      socket.write(request.repeat(each))
      sent += each
    }
  }
  await sleep(AFTERMATH_MS)
  over = true
  const told = [...answers].map(([status, count]) => `${count} x ${status}`).join(', ')
  process.send?.(`${sent} sent, ${told || 'no answers'}, ${closed} connections closed`, () => process.exit())
}

async function runBystander(): Promise<void> {
  const pinging = await LoadClient.connect(Number(values.port), 'bystander-ping', { clean: true })
  for (const kind of values.kinds.split(',')) {
    const flooding = fork(fileURLToPath(import.meta.url), [...process.argv.slice(2), '--flood', '--kinds', kind])
    let outcome: unknown
    void once(flooding, 'message').then(([words]) => {
      outcome = words
    })
    const times = await waitingTimes(
      () => outcome !== undefined,
      () => pinging.ping(),
    )
    console.log(`${kind.padEnd(16)} ping ${times}; ${String(outcome)}`)
  }
  await pinging.disconnect()
}

await (values.flood ? flood(values.kinds) : runBystander())
