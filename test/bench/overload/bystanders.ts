// SPDX-License-Identifier: Apache-2.0
// Measures other clients' latency while one burst of messages goes to thousands of subscribers: how long a PING takes, a publish with QoS 1
// until its one subscriber has it, and a CONNECT. The subscribers run in a separate process, so that their work does not delay the
// measurement.
//
//   ulimit -n 20000; node dist/test/bench/overload/bystanders.js --port 1883 --subscribers 5000 --messages 2000 --bytes 64 --qos 0
//
// Prints the median, p99 and the longest time in milliseconds, and how many messages the subscribers got in what time. The broker must be
// running.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { LoadClient } from '../load-client.ts'
import { waitingTimes } from './waiting-times.ts'

/** Subscribers that connect at the same time. */
const CONNECTING = 50
/** The run ends when the subscribers have received nothing for this long. */
const SILENCE_MS = 10_000

const { values } = parseArgs({
  options: {
    port: { type: 'string', default: '1883' },
    subscribers: { type: 'string', default: '5000' },
    messages: { type: 'string', default: '2000' },
    bytes: { type: 'string', default: '64' },
    qos: { type: 'string', default: '0' },
    topics: { type: 'string', default: '1' },
    crowd: { type: 'boolean', default: false },
  },
})
const port = Number(values.port)
const subscriberCount = Number(values.subscribers)
const messageCount = Number(values.messages)

/** Runs in the subscribers' process. */
async function gather(): Promise<void> {
  process.on('disconnect', () => process.exit())
  const subscribers: LoadClient[] = []
  while (subscribers.length < subscriberCount) {
    const count = Math.min(CONNECTING, subscriberCount - subscribers.length)
    const joined = await Promise.all(
      Array.from({ length: count }, (_, at) => LoadClient.connect(port, `crowd-${subscribers.length + at}`, { clean: true })),
    )
    await Promise.all(joined.map((client) => client.subscribe('crowd/#', values.qos === '0' ? 0 : 1)))
    subscribers.push(...joined)
  }
  process.send?.('ready')
  await once(process, 'message')
  const publisher = await LoadClient.connect(port, 'crowd-publisher', { clean: true })
  const payload = Buffer.alloc(Number(values.bytes), 'c')
  const messages = Array.from({ length: messageCount }, (_, at) => ({ topic: `crowd/${at % Number(values.topics)}`, payload }))
  const beganMs = performance.now()
  if (values.qos === '0') publisher.publishQos0(messages)
  else void publisher.publish(messages)
  const owed = messageCount * subscriberCount
  const received = (): number => subscribers.reduce((sum, client) => sum + client.received, 0)
  let count = 0
  for (let silentMs = 0; count < owed && silentMs < SILENCE_MS; silentMs += 100) {
    await sleep(100)
    const now = received()
    if (now > count) silentMs = 0
    count = now
  }
  const seconds = (Math.max(...subscribers.map(({ lastAtMs }) => lastAtMs)) - beganMs) / 1000
  process.send?.(`${count} of ${owed} messages in ${seconds.toFixed(1)} s`)
  process.exit()
}

async function runBystander(): Promise<void> {
  const crowd = fork(fileURLToPath(import.meta.url), [...process.argv.slice(2), '--crowd'])
  await once(crowd, 'message')
  const pinging = await LoadClient.connect(port, 'bystander-ping', { clean: true })
  const talking = await LoadClient.connect(port, 'bystander-talk', { clean: true })
  await talking.subscribe('bystander', 1)
  let over = false
  const payload = Buffer.alloc(64, 'b')
  const figures = Promise.all([
    waitingTimes(
      () => over,
      () => pinging.ping(),
    ),
    waitingTimes(
      () => over,
      async () => {
        const wanted = talking.received + 1
        await talking.publish([{ topic: 'bystander', payload }])
        await talking.untilReceived(wanted)
      },
    ),
    waitingTimes(
      () => over,
      async () => {
        const client = await LoadClient.connect(port, 'bystander-connect', { clean: true })
        await client.disconnect()
      },
    ),
  ])
  crowd.send('go')
  const [outcome] = await once(crowd, 'message')
  over = true
  const [ping, publish, connect] = await figures
  console.log(`ping ${ping}\npublish ${publish}\nconnect ${connect}\ncrowd ${outcome}`)
  pinging.destroy()
  talking.destroy()
}

await (values.crowd ? gather() : runBystander())
