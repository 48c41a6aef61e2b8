// SPDX-License-Identifier: Apache-2.0
// Measures the overhead of a second worker, as CPU time per message across all processes. If it rises by at most 15 %, two workers with a
// core each carry 1.7 times the messages of one. The compositions run side by side and get their load in turn, so that a machine whose
// speed varies treats them alike.
//
//   one process                `workers = 1`: the node serves its clients itself
//   one worker                 no setting gives this, so a broker-only node, which is what a worker is, serves the clients
//   two workers, same load     `workers = 2`, with the clients and messages of the lines above
//   two workers, double load   `workers = 2`, with twice the clients and messages: each worker has the load of the one
//
//   node dist/test/bench/workers.js [--rate 10000] [--seconds 0.25] [--rounds 30] [--warm 20000] [PART-OF-A-NAME ...]
//
// Parts of names choose among the compositions, and among the runs ("steady, QoS 0" to "full speed, QoS 1").

import { performance } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { MetaCluster } from '../cluster/meta-cluster.ts'
import { childrenOf, metric, processorUs } from '../cluster/process-figures.ts'
import { freePortsFrom, ServerProcess, type TestScope, temporaryDirectory } from '../cluster/server-process.ts'
import { LoadClient } from './load-client.ts'

/** The number of pairs at the base load. Each has a publisher, a topic and a subscriber. */
const PAIRS = 20
const PAYLOAD = Buffer.alloc(64, 'x')
/** Messages that a publisher writes at once at full speed. Two such writes are in flight. */
const BURST = 500
/** Packet ids that a publisher uses in turn: far more than are ever unanswered. */
const PREPARED = 16 * BURST

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    // The message rate at the base load.
    rate: { type: 'string', default: '10000' },
    seconds: { type: 'string', default: '0.25' },
    rounds: { type: 'string', default: '30' },
    // Unbatched warm-up messages per client-facing process.
    warm: { type: 'string', default: '20000' },
  },
})

interface Pair {
  readonly publisher: LoadClient
  readonly subscriber: LoadClient
  /** PREPARED packets of one size. */
  readonly packets: Buffer
  sent: number
}

type Load = (pairs: readonly Pair[], forMs: number) => Promise<void>

function send(pair: Pair, count: number): void {
  const size = pair.packets.length / PREPARED
  const first = pair.sent % PREPARED
  const fitting = Math.min(count, PREPARED - first)
  pair.publisher.write(pair.packets.subarray(first * size, (first + fitting) * size))
  pair.sent += fitting
  if (fitting < count) send(pair, count - fitting)
}

/** One message at a time, from each publisher in turn. */
const steady: Load = async (pairs, forMs) => {
  const perMs = (Number(values.rate) / 1000) * (pairs.length / PAIRS)
  const beganMs = performance.now()
  for (let count = 0; performance.now() < beganMs + forMs; await sleep(1))
    for (const due = (performance.now() - beganMs) * perMs; count < due; count++) send(pairs[count % pairs.length] as Pair, 1)
}

/** A publisher sends its next burst when its subscriber is at most one burst behind. */
const fullSpeed: Load = async (pairs, forMs) => {
  const endMs = performance.now() + forMs
  const run = async (pair: Pair): Promise<void> => {
    while (performance.now() < endMs) {
      send(pair, BURST)
      await pair.subscriber.untilReceived(pair.sent - BURST)
    }
  }
  await Promise.all(pairs.map(run))
}

/**
 * Keeps JIT compilation out of the measurement. Per-batch functions take minutes to become hot at full speed, and unbatched messages get
 * them there sooner. Bursts run first, or the first one would deoptimize the code compiled for single messages.
 */
async function warmUp(pairs: readonly Pair[], loneMessages: number): Promise<void> {
  await fullSpeed(pairs, 2_000)
  let sent = 0
  const oneByOne = async (): Promise<void> => {
    while (sent < loneMessages) {
      const pair = pairs[sent++ % pairs.length] as Pair
      send(pair, 1)
      await pair.subscriber.untilReceived(pair.sent)
    }
  }
  await Promise.all([oneByOne(), oneByOne(), oneByOne()])
  await fullSpeed(pairs, 4_000)
}

/** Connections go to the workers in turn. In this order, half of the pairs have their two ends at different workers, as chance would have it. */
async function connectPairs(port: number, qos: 0 | 1, count: number): Promise<readonly Pair[]> {
  const connect = async (name: string): Promise<readonly LoadClient[]> => {
    const clients: LoadClient[] = []
    while (clients.length < count) clients.push(await LoadClient.connect(port, `${name}-${count}-${clients.length}`, { clean: true }))
    return clients
  }
  const [publishers, subscribers] = [await connect('publisher'), await connect('subscriber')]
  const pairUp = async (publisher: LoadClient, at: number): Promise<Pair> => {
    const subscriber = subscribers[at < count / 2 ? at : count - 1 - (at - count / 2)] as LoadClient
    const topic = `pair/${qos}/${count}/${at}`
    await subscriber.subscribe(topic, qos)
    return { publisher, subscriber, packets: publisher.prepare({ topic, payload: PAYLOAD }, qos, PREPARED), sent: 0 }
  }
  return await Promise.all(publishers.map(pairUp))
}

interface Setup {
  /** Where clients connect. */
  readonly server: ServerProcess
  /** The process ids, starting with the node's. */
  readonly pids: readonly number[]
}

interface Cost {
  /** CPU time of each process. */
  readonly us: readonly number[]
  readonly messages: number
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0)

async function costOf({ pids }: Setup, pairs: readonly Pair[], run: () => Promise<void>): Promise<Cost> {
  const used = (): readonly number[] => pids.map((pid) => processorUs({ pid }))
  const sent = (): number => sum(pairs.map((pair) => pair.sent))
  const [usedBefore, sentBefore] = [used(), sent()]
  await run()
  await Promise.all(pairs.map((pair) => pair.subscriber.untilReceived(pair.sent)))
  return { us: used().map((us, at) => us - (usedBefore[at] as number)), messages: sent() - sentBefore }
}

type Start = (context: TestScope) => Promise<Setup>

const nodeWith =
  (workers: number): Start =>
  async (context) => {
    const settings = [`broker.workers=${workers}`, `grpc_port=${await freePortsFrom(workers + 1)}`]
    const server = await ServerProcess.start({ directory: temporaryDirectory(context), settings, context })
    context.after(async () => void (await server.stop()))
    return { server, pids: [server.pid, ...childrenOf(server)] }
  }

const nodeAndBroker: Start = async (context) => {
  const cluster = await MetaCluster.start(context, { nodes: 1, settings: ['roles=meta,broker,engine'] })
  const server = await cluster.spawnBroker('broker')
  await server.untilReady()
  return { server, pids: [cluster.process(1).pid, server.pid] }
}

const twoWorkers = nodeWith(2)
const BASES = ['one worker', 'one process']

/** Compositions with the same `start` share their processes. */
const COMPOSITIONS = new Map<string, { readonly start: Start; readonly pairs: number }>([
  ['one process', { start: nodeWith(1), pairs: PAIRS }],
  ['one worker', { start: nodeAndBroker, pairs: PAIRS }],
  ['two workers, same load', { start: twoWorkers, pairs: PAIRS }],
  ['two workers, double load', { start: twoWorkers, pairs: 2 * PAIRS }],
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

/** The entries selected on the command line, or all by default. */
function chosen<T>(all: ReadonlyMap<string, T>): ReadonlyMap<string, T> {
  const named = [...all].filter(([name]) => positionals.some((part) => name.includes(part)))
  return named.length > 0 ? new Map(named) : all
}

interface Subject {
  readonly name: string
  readonly setup: Setup
  readonly pairCount: number
}

/** Measures the runs of one QoS, and reports them. */
async function measure(subjects: readonly Subject[], qos: 0 | 1, runs: readonly (readonly [string, Run])[]): Promise<void> {
  const loaded = []
  for (const subject of subjects) loaded.push({ ...subject, pairs: await connectPairs(subject.setup.server.port, qos, subject.pairCount) })
  const largest = new Map(loaded.map(({ setup, pairs }) => [setup, pairs]))
  await Promise.all([...largest].map(([{ pids }, pairs]) => warmUp(pairs, Number(values.warm) * Math.max(1, pids.length - 1))))
  for (const [title, { load }] of runs) {
    const results = new Map(loaded.map(({ name }) => [name, [] as Cost[]]))
    for (let round = 0; round < Number(values.rounds); round++)
      for (const { name, setup, pairs } of loaded)
        results.get(name)?.push(await costOf(setup, pairs, () => load(pairs, Number(values.seconds) * 1000)))
    console.log(title)
    report(results, load === fullSpeed)
  }
  for (const { server } of [...largest.keys()].filter(({ pids }) => pids.length > 2)) {
    const spread = await Promise.all([1, 2].map((worker) => metric(server, `robustmq_connections{worker="${worker}"}`)))
    console.log(`connections of the two workers: ${spread.join(' + ')}`)
  }
  const clients = loaded.flatMap(({ pairs }) => pairs.flatMap(({ publisher, subscriber }) => [publisher, subscriber]))
  await Promise.all(clients.map((client) => client.disconnect()))
}

const messagesOf = (rounds: readonly Cost[]): number => sum(rounds.map((round) => round.messages))

/** Each process's CPU time per message. Uses means, because medians would hide the cost of rare full garbage collections. */
const usOfMessage = (rounds: readonly Cost[]): readonly number[] =>
  (rounds[0]?.us ?? []).map((_, at) => sum(rounds.map(({ us }) => us[at] as number)) / messagesOf(rounds))

/** The two halves of the rounds show how steady the figure is. */
function riseOf(rounds: readonly Cost[], base: readonly Cost[]): string {
  const rise = (from: number, to: number): string => {
    const percent = Math.round((sum(usOfMessage(rounds.slice(from, to))) / sum(usOfMessage(base.slice(from, to))) - 1) * 100)
    return `${percent > 0 ? '+' : ''}${percent} %`
  }
  const half = Math.ceil(rounds.length / 2)
  return rise(0, rounds.length) + (rounds.length > 1 ? ` (halves: ${rise(0, half)}, ${rise(half, rounds.length)})` : '')
}

/** The busiest process saturates its core first. This is meaningful only at full speed, because batching improves with load. */
function gainOf(rounds: readonly Cost[], base: readonly Cost[]): string {
  const times = Math.max(...usOfMessage(base)) / Math.max(...usOfMessage(rounds))
  return `; with a core for each process, ${times.toFixed(2)} times the messages`
}

function report(results: ReadonlyMap<string, readonly Cost[]>, isFullSpeed: boolean): void {
  for (const [name, rounds] of results) {
    const each = usOfMessage(rounds)
    const parts = each.length > 1 ? ` (${each.map((us) => us.toFixed(2)).join(' + ')})` : ''
    const perSecond = Math.round(messagesOf(rounds) / rounds.length / Number(values.seconds))
    console.log(`  ${name}: ${sum(each).toFixed(2)} us${parts} at ${perSecond} messages a second`)
    for (const other of BASES.includes(name) ? [] : BASES) {
      const base = results.get(other)
      if (base !== undefined) console.log(`    against ${other}: ${riseOf(rounds, base)}${isFullSpeed ? gainOf(rounds, base) : ''}`)
    }
  }
}

const endings: (() => Promise<void> | void)[] = []
try {
  const setups = new Map<Start, Setup>()
  const subjects: Subject[] = []
  for (const [name, { start, pairs }] of chosen(COMPOSITIONS)) {
    const setup = setups.get(start) ?? (await start({ after: (end) => void endings.unshift(end) }))
    setups.set(start, setup)
    subjects.push({ name, setup, pairCount: pairs })
  }
  for (const qos of [0, 1] as const) {
    const runs = [...chosen(RUNS)].filter(([, run]) => run.qos === qos)
    if (runs.length > 0) await measure(subjects, qos, runs)
  }
} finally {
  for (const end of endings) await end()
}
