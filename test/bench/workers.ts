// SPDX-License-Identifier: Apache-2.0
// What a message costs when its clients are served by the node itself, by one process beside it, and by two workers: processor time of all processes together, at a steady
// rate and at full speed. The compositions run side by side and get their load in turn, so that a machine whose speed varies treats them alike.
//
//   node dist/test/bench/workers.js [--rate 10000] [--seconds 1] [--rounds 5] [--warm 4] [PART-OF-A-NAME ...]
//
// Parts of names choose among the compositions ("one process", "one broker", "two workers") and among the runs ("steady, QoS 0" to "full speed, QoS 1").
import { readFileSync } from 'node:fs'
import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { MetaCluster } from '../cluster/meta-cluster.ts'
import { metric, processorUs } from '../cluster/process-figures.ts'
import { freePortsFrom, ServerProcess, type TestLife, temporaryDirectory } from '../cluster/server-process.ts'
import { LoadClient, type LoadMessage } from './load-client.ts'

const PAIRS = 20
const PAYLOAD = Buffer.alloc(64, 'x')

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rate: { type: 'string', default: '10000' },
    seconds: { type: 'string', default: '1' },
    rounds: { type: 'string', default: '5' },
    // Seconds until the code is compiled.
    warm: { type: 'string', default: '4' },
  },
})
const rate = Number(values.rate)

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

/** A publisher sends `count` messages, and the next ones when its subscriber lacks no more than `ahead`. */
const windowed =
  (count: number, ahead: number): Load =>
  async (pairs, qos, forMs) => {
    const endMs = performance.now() + forMs
    const run = async (pair: Pair): Promise<void> => {
      while (performance.now() < endMs) {
        send(pair, qos, count)
        await pair.subscriber.untilReceived(pair.sent - ahead)
      }
    }
    await Promise.all(pairs.map(run))
  }

const fullSpeed = windowed(500, 500)
const oneByOne = windowed(1, 0)

/** Connections go to the workers in turn. In this order, half of the pairs have their two ends at different workers, as chance would have it. */
async function connectPairs(port: number, qos: 0 | 1): Promise<readonly Pair[]> {
  const connect = async (name: string): Promise<readonly LoadClient[]> => {
    const clients: LoadClient[] = []
    while (clients.length < PAIRS) clients.push(await LoadClient.connect(port, `${name}-${qos}-${clients.length}`, { clean: true }))
    return clients
  }
  const [publishers, subscribers] = [await connect('publisher'), await connect('subscriber')]
  const pairs = publishers.map((publisher, at) => ({
    publisher,
    subscriber: subscribers[at < PAIRS / 2 ? at : PAIRS - 1 - (at - PAIRS / 2)] as LoadClient,
    message: { topic: `pair/${qos}/${at}`, payload: PAYLOAD },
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

interface Cost {
  /** Processor time of each process. */
  readonly us: readonly number[]
  readonly messages: number
}

async function costs({ pids }: Setup, pairs: readonly Pair[], run: () => Promise<void>): Promise<Cost> {
  const used = (): readonly number[] => pids.map((pid) => processorUs({ pid }))
  const sent = (): number => pairs.reduce((count, pair) => count + pair.sent, 0)
  const [usedBefore, sentBefore] = [used(), sent()]
  await run()
  await Promise.all(pairs.map((pair) => pair.subscriber.untilReceived(pair.sent)))
  return { us: used().map((us, at) => us - (usedBefore[at] as number)), messages: sent() - sentBefore }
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

interface Run {
  readonly load: Load
  readonly qos: 0 | 1
}

const RUNS = new Map<string, Run>([
  ['steady, QoS 0', { load: steady, qos: 0 }],
  ['steady, QoS 1', { load: steady, qos: 1 }],
  ['full speed, QoS 0', { load: fullSpeed, qos: 0 }],
  ['full speed, QoS 1', { load: fullSpeed, qos: 1 }],
])

/** Those that the command line names; all when it names none. */
function chosen<T>(all: ReadonlyMap<string, T>): ReadonlyMap<string, T> {
  const named = [...all].filter(([name]) => positionals.some((part) => name.includes(part)))
  return named.length > 0 ? new Map(named) : all
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0)

/** The rounds of each composition. */
async function measure(setups: ReadonlyMap<string, Setup>, { load, qos }: Run): Promise<ReadonlyMap<string, readonly Cost[]>> {
  const subjects = []
  for (const [name, setup] of setups) {
    const pairs = await connectPairs(setup.server.port, qos)
    const loadFor = (seconds: string): Promise<Cost> => costs(setup, pairs, () => load(pairs, qos, Number(seconds) * 1000))
    subjects.push({ name, setup, pairs, loadFor, rounds: [] as Cost[] })
  }
  // All at once: what counts for the compiler is how often code has run.
  await Promise.all(subjects.map(({ pairs }) => oneByOne(pairs, qos, Number(values.warm) * 1000)))
  await Promise.all(subjects.map(({ loadFor }) => loadFor('2')))
  for (let round = 0; round < Number(values.rounds); round++)
    for (const { loadFor, rounds } of subjects) rounds.push(await loadFor(values.seconds))
  for (const { setup, pairs } of subjects) {
    if (setup.pids.length > 2) {
      const spread = await Promise.all([1, 2].map((worker) => metric(setup.server, `robustmq_connections{worker="${worker}"}`)))
      console.log(`  connections of the workers: ${spread.join(' + ')}`)
    }
    await Promise.all(pairs.flatMap(({ publisher, subscriber }) => [publisher.disconnect(), subscriber.disconnect()]))
  }
  return new Map(subjects.map(({ name, rounds }) => [name, rounds]))
}

/** Means, not medians: a full collection of garbage falls into few rounds, and is a cost all the same. */
function report(results: ReadonlyMap<string, readonly Cost[]>): void {
  const totals = new Map<string, number>()
  for (const [name, rounds] of results) {
    const messages = sum(rounds.map((round) => round.messages))
    const each = (rounds[0]?.us ?? []).map((_, at) => sum(rounds.map(({ us }) => us[at] as number)) / messages)
    const parts = each.length > 1 ? ` (${each.map((us) => us.toFixed(2)).join(' + ')})` : ''
    const perSecond = Math.round(messages / rounds.length / Number(values.seconds))
    console.log(`  ${name}: ${sum(each).toFixed(2)} us${parts} at ${perSecond} messages a second`)
    totals.set(name, sum(each))
  }
  for (const name of ['one broker', 'one process']) {
    const [two, base] = [totals.get('two workers'), totals.get(name)]
    if (two !== undefined && base !== undefined) console.log(`  two workers cost ${Math.round((two / base - 1) * 100)} % more than ${name}`)
  }
}

const endings: (() => Promise<void> | void)[] = []
try {
  const setups = new Map<string, Setup>()
  for (const [name, start] of chosen(SETUPS)) setups.set(name, await start({ after: (end) => void endings.unshift(end) }))
  for (const [name, run] of chosen(RUNS)) {
    console.log(name)
    report(await measure(setups, run))
  }
} finally {
  for (const end of endings) await end()
}
