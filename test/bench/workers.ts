// SPDX-License-Identifier: Apache-2.0
// What a message costs when its clients are served by the node itself, by one process beside it, and by two workers: processor time of all processes together, at a steady
// rate and at full speed.
//
//   node dist/test/bench/workers.js [MESSAGES A SECOND = 10000] [SECONDS = 4] [ROUNDS = 3] [PART OF THE NAME OF A RUN]
import { readFileSync } from 'node:fs'
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { MetaCluster } from '../cluster/meta-cluster.ts'
import { metric, processorUs } from '../cluster/process-figures.ts'
import { freePortsFrom, ServerProcess, type TestLife, temporaryDirectory } from '../cluster/server-process.ts'
import { LoadClient, type LoadMessage } from './load-client.ts'

const PAIRS = 20
const PAYLOAD = Buffer.alloc(64, 'x')
/** Until the code is compiled. */
const WARM_MS = 6_000
/** At full speed, a publisher sends so many messages, and the next ones when its subscriber has the half. */
const WINDOW = 1_000

const [rate = 10_000, seconds = 4, rounds = 3] = process.argv.slice(2, 5).map(Number)
const only = process.argv[5] ?? ''

interface Pair {
  readonly publisher: LoadClient
  readonly subscriber: LoadClient
  readonly message: LoadMessage
  sent: number
}

type Load = (pairs: readonly Pair[], qos: 0 | 1, forMs: number) => Promise<void>

function send(pair: Pair, qos: 0 | 1, count: number): void {
  const messages = new Array<LoadMessage>(count).fill(pair.message)
  pair.sent += count
  if (qos === 0) pair.publisher.publishUnanswered(messages)
  else pair.publisher.publishAhead(messages)
}

/** One message at a time, from each publisher in turn. */
const steady: Load = async (pairs, qos, forMs) => {
  const beganMs = performance.now()
  for (let count = 0; performance.now() < beganMs + forMs; await sleep(1))
    for (const due = ((performance.now() - beganMs) * rate) / 1000; count < due; count++) send(pairs[count % PAIRS] as Pair, qos, 1)
}

const fullSpeed: Load = async (pairs, qos, forMs) => {
  const endMs = performance.now() + forMs
  const run = async (pair: Pair): Promise<void> => {
    while (performance.now() < endMs) {
      send(pair, qos, WINDOW / 2)
      await pair.subscriber.untilReceived(pair.sent - WINDOW / 2)
    }
  }
  await Promise.all(pairs.map(run))
}

/** Connections go to the workers in turn. In this order, half of the pairs have their two ends at different workers, as chance would have it. */
async function connectPairs(port: number, qos: 0 | 1): Promise<readonly Pair[]> {
  const connect = async (name: string): Promise<readonly LoadClient[]> => {
    const clients: LoadClient[] = []
    while (clients.length < PAIRS) clients.push(await LoadClient.connect(port, `${name}-${clients.length}`, { clean: true }))
    return clients
  }
  const [publishers, subscribers] = [await connect('publisher'), await connect('subscriber')]
  const pairs = publishers.map((publisher, at) => ({
    publisher,
    subscriber: subscribers[at < PAIRS / 2 ? at : PAIRS - 1 - (at - PAIRS / 2)] as LoadClient,
    message: { topic: `pair/${at}`, payload: PAYLOAD },
    sent: 0,
  }))
  await Promise.all(pairs.map(({ subscriber, message }) => subscriber.subscribe(message.topic, qos)))
  return pairs
}

interface Setup {
  /** Where clients connect. */
  readonly server: ServerProcess
  readonly pids: readonly number[]
}

/** Microseconds for a message, of each process. */
async function costs({ pids }: Setup, pairs: readonly Pair[], run: (forMs: number) => Promise<void>): Promise<readonly number[]> {
  const used = (): readonly number[] => pids.map((pid) => processorUs({ pid }))
  const sent = (): number => pairs.reduce((sum, pair) => sum + pair.sent, 0)
  const deliver = async (forMs: number): Promise<void> => {
    await run(forMs)
    await Promise.all(pairs.map((pair) => pair.subscriber.untilReceived(pair.sent)))
  }
  await deliver(WARM_MS)
  const [usedBefore, sentBefore] = [used(), sent()]
  await deliver(seconds * 1000)
  return used().map((us, at) => (us - (usedBefore[at] as number)) / (sent() - sentBefore))
}

async function nodeWith(workers: number, context: TestLife): Promise<Setup> {
  const settings = [`broker.workers=${workers}`, `grpc_port=${await freePortsFrom(workers + 1)}`]
  const server = await ServerProcess.start({ directory: temporaryDirectory(context), settings, context })
  context.after(async () => void (await server.stop()))
  const children = readFileSync(`/proc/${server.pid}/task/${server.pid}/children`, 'latin1').split(' ').filter(Boolean)
  return { server, pids: [server.pid, ...children.map(Number)] }
}

/** With `workers = 1` a node starts no process. A node that only serves clients is what a worker is. */
async function nodeAndBroker(context: TestLife): Promise<Setup> {
  const cluster = await MetaCluster.start(context, { nodes: 1, settings: ['roles=meta,broker,engine'] })
  const server = await cluster.spawnBroker('broker')
  await server.untilReady()
  return { server, pids: [cluster.process(1).pid, server.pid] }
}

const SETUPS = new Map<string, (context: TestLife) => Promise<Setup>>([
  ['one process', (context) => nodeWith(1, context)],
  ['one broker', nodeAndBroker],
  ['two workers', (context) => nodeWith(2, context)],
])
const LOADS = new Map([
  ['steady', steady],
  ['full speed', fullSpeed],
])
const results = new Map<string, number[]>()
const nameOf = (setup: string, qos: number, load: string): string => `${setup}, QoS ${qos}, ${load}`

async function measure(setupName: string, start: (context: TestLife) => Promise<Setup>, qos: 0 | 1): Promise<void> {
  const loads = [...LOADS].filter(([load]) => nameOf(setupName, qos, load).includes(only))
  if (loads.length === 0) return
  const endings: (() => Promise<void> | void)[] = []
  try {
    const setup = await start({ after: (end) => void endings.unshift(end) })
    const pairs = await connectPairs(setup.server.port, qos)
    const workers = setup.pids.length > 2 ? [1, 2] : []
    const spread = await Promise.all(workers.map((worker) => metric(setup.server, `robustmq_connections{worker="${worker}"}`)))
    for (const [loadName, load] of loads) {
      const name = nameOf(setupName, qos, loadName)
      const each = await costs(setup, pairs, (forMs) => load(pairs, qos, forMs))
      results.set(name, [...(results.get(name) ?? []), each.reduce((sum, us) => sum + us, 0)])
      console.log(
        `${name}: ${each.map((us) => us.toFixed(1)).join(' + ')} us${spread.length > 0 ? `, connections ${spread.join(' + ')}` : ''}`,
      )
    }
    for (const { publisher, subscriber } of pairs) for (const client of [publisher, subscriber]) client.destroy()
  } finally {
    for (const end of endings) await end()
  }
}

for (let round = 0; round < rounds; round++)
  for (const qos of [0, 1] as const) for (const [name, start] of SETUPS) await measure(name, start, qos)

for (const load of LOADS.keys())
  for (const qos of [0, 1]) {
    const medians = [...SETUPS.keys()].map((setup) => results.get(nameOf(setup, qos, load))?.sort((a, b) => a - b)[rounds >> 1])
    const [alone, one, two] = medians
    if (alone === undefined || one === undefined || two === undefined) continue
    const more = (base: number): string => `${((two / base - 1) * 100).toFixed(0)} %`
    console.log(
      `${load}, QoS ${qos}: one process ${alone.toFixed(1)} us, one broker ${one.toFixed(1)} us, two workers ${two.toFixed(1)} us: ${more(one)} more than one broker, ${more(alone)} more than one process`,
    )
  }
