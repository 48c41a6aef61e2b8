// SPDX-License-Identifier: Apache-2.0
// Measures a bystander's PING latency while thousands of clients do the same thing at the same moment. They connect, subscribe, connect
// again with the same client ids, lose their connections, reconnect, lose a permission, and disconnect. They run in a separate process, so
// that their work does not delay the measurement.
//
//   ulimit -n 20000; node dist/test/bench/overload/storms.js --port 1883 --clients 5000 [--persistent] [--wills] [--groups 50] [--retained
// 5000] [--storms connect,loss]
//
// Prints, for each storm, the median, p99 and the longest time in milliseconds, and how long the storm took. The broker must be running;
// `mqtt.max_connect_rate=0` makes it harder.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { constants, setPriority } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { LoadClient } from '../load-client.ts'
import { waitingTimes } from './waiting-times.ts'

/** Measuring continues this long after the last response, to include deferred work. */
const AFTERMATH_MS = 3_000

const { values } = parseArgs({
  options: {
    port: { type: 'string', default: '1883' },
    clients: { type: 'string', default: '5000' },
    /** The sessions outlive their connections. */
    persistent: { type: 'boolean', default: false },
    /** Whether each client has a QoS 1 will. */
    wills: { type: 'boolean', default: false },
    /** The number of shared subscriptions. Each client joins one. */
    groups: { type: 'string', default: '0' },
    /** Retained messages, of which every client gets one. */
    retained: { type: 'string', default: '0' },
    storms: { type: 'string', default: 'connect,subscribe,takeover,loss,return,goodbye,connect,subscribe,death' },
    /** For the storm 'rules': the admin port, and the password of the operator admin. */
    http: { type: 'string', default: '8080' },
    password: { type: 'string', default: '' },
    crowd: { type: 'boolean', default: false },
  },
})
const port = Number(values.port)
const clean = !values.persistent
const groups = Number(values.groups)
const numbers = Array.from({ length: Number(values.clients) }, (_, at) => at)
let clients: LoadClient[] = []

const connectAll = async (): Promise<void> => {
  clients = await Promise.all(
    numbers.map((at) => LoadClient.connect(port, `storm-${at}`, { clean, will: values.wills ? `wills/${at}` : undefined })),
  )
}

async function ask(method: string, path: string, body: object | undefined, token = ''): Promise<unknown> {
  const headers = { 'content-type': 'application/json', ...(token !== '' && { authorization: `Bearer ${token}` }) }
  const response = await fetch(`http://127.0.0.1:${values.http}/api/v1${path}`, {
    method,
    headers,
    ...(body && { body: JSON.stringify(body) }),
  })
  const text = await response.text()
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`)
  return text === '' ? undefined : JSON.parse(text)
}

const STORMS: Readonly<Record<string, () => Promise<void>>> = {
  connect: connectAll,
  subscribe: async () => {
    const own = clients.map((client, at) => client.subscribe(`storm/${at}/#`, 1))
    const shared = groups === 0 ? [] : clients.map((client, at) => client.subscribe(`$share/storm-${at % groups}/shared/#`, 1))
    await Promise.all([...own, ...shared])
  },
  takeover: connectAll,
  loss: async () => {
    for (const client of clients) client.destroy()
  },
  return: connectAll,
  goodbye: async () => void (await Promise.all(clients.map((client) => client.disconnect()))),
  /** A new ACL rule revokes every client's subscription. */
  rules: async () => {
    const { token } = (await ask('POST', '/login', { username: 'admin', password: values.password })) as { readonly token: string }
    await ask('PUT', '/rules/storm', { permission: 'deny', action: 'subscribe', topics: ['storm/#'] }, token)
    await ask('DELETE', '/rules/storm', undefined, token)
  },
  /** The kernel closes all sockets at once. This must be the last storm. */
  death: async () => void process.kill(process.pid, 'SIGKILL'),
}

/** Runs in the subscribers' process. */
function gather(): void {
  setPriority(constants.priority.PRIORITY_BELOW_NORMAL)
  process.on('disconnect', () => process.exit())
  process.on('message', (storm: string) => {
    const beganMs = performance.now()
    void STORMS[storm]?.().then(() => process.send?.(`${((performance.now() - beganMs) / 1000).toFixed(1)} s`))
  })
}

async function runBystander(): Promise<void> {
  const crowd = fork(fileURLToPath(import.meta.url), [...process.argv.slice(2), '--crowd'])
  const bystander = await LoadClient.connect(port, 'bystander-ping', { clean: true })
  const payload = Buffer.alloc(64, 'r')
  const topics = Array.from({ length: Number(values.retained) }, (_, at) => ({ topic: `storm/${at}/state`, payload }))
  if (topics.length > 0) await bystander.publish(topics, { retain: true })
  for (const storm of values.storms.split(',')) {
    let over = false
    const ping = waitingTimes(
      () => over,
      () => bystander.ping(),
    )
    const told = Promise.race([once(crowd, 'message'), once(crowd, 'exit')])
    crowd.send(storm)
    const [took] = await told
    await sleep(AFTERMATH_MS)
    over = true
    console.log(`${storm.padEnd(10)} ping ${await ping}, ${took ?? 'at once'}`)
  }
  bystander.destroy()
  if (crowd.connected) crowd.disconnect()
}

await (values.crowd ? gather() : runBystander())
