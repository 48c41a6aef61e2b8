// SPDX-License-Identifier: Apache-2.0
// One session with the maximum number of subscriptions, all in one packet: how long each step of its life cycle takes, and the longest that
// another client waits meanwhile.
//
//   node dist/test/bench/overload/large-session.js --port 1883 [--filters 100000] [--wildcards]
//
// The broker must be running.
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { Client } from '../../conformance/harness/client.ts'
import { encodeSubscribe, encodeUnsubscribe, PINGREQ } from '../../conformance/harness/wire.ts'

const PING_GAP_MS = 5
/** Measuring continues this long after each step, to include its background work. */
const AFTER_MS = 4_000

/**
 * Runs the bystander in its own thread, so that it does not wait for the large client. Answers each message with its longest wait since the
 * last one.
 */
async function runBystander(port: number): Promise<void> {
  const client = await Client.open(port, 4)
  await client.connect({ clientId: randomUUID() })
  let longestMs = 0
  parentPort?.on('message', () => {
    parentPort?.postMessage(longestMs)
    longestMs = 0
  })
  for (;;) {
    const beganMs = performance.now()
    client.send(PINGREQ)
    await client.take('pingresp')
    longestMs = Math.max(longestMs, performance.now() - beganMs)
    await sleep(PING_GAP_MS)
  }
}

async function measure(port: number, filterCount: number, suffix: string): Promise<void> {
  const bystander = new Worker(new URL(import.meta.url), { workerData: port })
  const longestWaitMs = async (): Promise<number> => {
    bystander.postMessage('tell')
    return (await once(bystander, 'message'))[0]
  }
  const step = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    await longestWaitMs()
    const beganMs = performance.now()
    await work()
    const seconds = (performance.now() - beganMs) / 1000
    await sleep(AFTER_MS)
    console.log(`${name}: ${seconds.toFixed(1)} s; another client waited up to ${(await longestWaitMs()).toFixed(0)} ms`)
  }
  const clientId = randomUUID()
  const connect = async (cleanStart: boolean): Promise<Client> => {
    const client = await Client.open(port, 4)
    await client.connect({ clientId, cleanStart })
    return client
  }
  const filters = Array.from({ length: filterCount }, (_, at) => `large/${clientId.slice(0, 8)}/${at}${suffix}`)
  const requests = filters.map((filter) => ({ filter, options: 1 }))
  let client = await connect(false)
  const ask = (packet: Buffer, answer: 'suback' | 'unsuback') => (): Promise<unknown> => {
    client.send(packet)
    return client.take(answer)
  }
  await step('subscribes', ask(encodeSubscribe(4, 1, requests), 'suback'))
  await step('leaves', () => client.disconnect())
  await step('comes back', async () => {
    client = await connect(false)
  })
  await step('unsubscribes', ask(encodeUnsubscribe(4, 2, filters), 'unsuback'))
  await (await connect(true)).disconnect()
  await bystander.terminate()
}

if (isMainThread) {
  const { values } = parseArgs({
    options: {
      port: { type: 'string', default: '1883' },
      filters: { type: 'string', default: '100000' },
      wildcards: { type: 'boolean', default: false },
    },
  })
  await measure(Number(values.port), Number(values.filters), values.wildcards ? '/#' : '')
} else await runBystander(workerData)
