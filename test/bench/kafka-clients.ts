// SPDX-License-Identifier: Apache-2.0
// Real Kafka clients, each with its own defaults and all its codecs, produce and consume in a group that grows and shrinks, while each node
// is killed in turn and started again.
//
//   node dist/test/bench/kafka-clients.js [--nodes 1|3] [--down SECONDS] [--tuned producers|all] [--set KEY=VALUE] [CLIENT…]
//
// The table says what was lost or repeated, and for how many seconds a partition accepted no message ("producer") or delivered none to the
// group after a kill, a join and a leave. On one node the pauses include the time in which it is down. A group gets nothing while its
// producer waits.
// --tuned gives @platformatic/kafka the settings that docs/protocols/kafka-cluster.md advises. Exits with 1 when messages are lost,
// duplicated or out of order, or a client stalls.
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import kafkajs, { type Admin } from 'kafkajs'
import { messageOf } from '#base/error'
import { startKafkaCluster, startKafkaNode } from '../cluster/kafka/kafka-nodes.ts'
import { CONFLUENT_PROGRAM, KAFKA_PYTHON_PROGRAM, PARTITIONS, SteadyClients } from '../cluster/kafka/steady-clients.ts'
import type { TestScope } from '../cluster/server-process.ts'
import { Trial } from './kafka/trial.ts'
import { isSafe, type Verdict, verdictOf } from './kafka/verdict.ts'

const ALL_CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd']
/** `program` is undefined for the clients that `steady-program.ts` runs. */
const CLIENTS: Readonly<Record<string, { readonly program?: readonly string[]; readonly codecs: readonly string[] }>> = {
  kcat: { codecs: ALL_CODECS },
  'kafka-python': { program: KAFKA_PYTHON_PROGRAM, codecs: ALL_CODECS },
  'confluent-kafka': { program: CONFLUENT_PROGRAM, codecs: ALL_CODECS },
  kafkajs: { codecs: ['none', 'gzip'] },
  platformatic: { codecs: platformaticCodecs() },
  'platformatic-consumer': { codecs: platformaticCodecs() },
}
const NODE_PROGRAM = fileURLToPath(new URL('kafka/steady-program.js', import.meta.url))
/** Pauses are measured no finer than this. */
const ROUND_MS = 500
/** Longer than any client's session timeout. */
const WAIT_MS_MAX = 90_000
/** The time for members to notice a rebalance or a restarted node. */
const SETTLE_MS = 6_000

/** The library takes zstd from Node.js. */
function platformaticCodecs(): readonly string[] {
  return ALL_CODECS.filter((codec) => codec !== 'zstd' || 'zstd' in process.versions)
}

interface Nodes {
  readonly bootstrap: string
  /** Kills the next node, and resolves with a function that restarts it. */
  kill(turn: number): Promise<() => Promise<void>>
}

async function startNodes(context: TestScope, count: string, settings: readonly string[]): Promise<Nodes> {
  if (count === '1') {
    let node = await startKafkaNode(context, { settings })
    const again = async (): Promise<void> => {
      node = await node.again()
    }
    return { bootstrap: node.bootstrap, kill: () => node.process.kill().then(() => again) }
  }
  const { cluster, bootstrap } = await startKafkaCluster(context, { settings })
  const kill: Nodes['kill'] = async (turn) => {
    await cluster.process(turn).kill()
    return async () => await (await cluster.spawn(turn)).untilReady()
  }
  return { bootstrap, kill }
}

async function withAdmin<Result>(bootstrap: string, work: (admin: Admin) => Promise<Result>): Promise<Result> {
  const admin = new kafkajs.Kafka({ brokers: bootstrap.split(','), logLevel: kafkajs.logLevel.NOTHING }).admin()
  await admin.connect()
  return await work(admin).finally(() => admin.disconnect())
}

/** A client that fails or times out is reported and then skipped. */
async function withEach(running: Map<string, Trial>, step: string, work: (trial: Trial) => Promise<string>): Promise<void> {
  const late = async (): Promise<never> => {
    await sleep(WAIT_MS_MAX, undefined, { ref: false })
    throw new Error('it does not go on')
  }
  const outcomes = [...running].map(async ([name, trial]) => {
    const outcome = await Promise.race([work(trial), late()]).catch((error: unknown) => {
      running.delete(name)
      return messageOf(error)
    })
    return `${name} ${outcome}`
  })
  console.error(`${step}: ${(await Promise.all(outcomes)).join(', ')}`)
}

async function disturb(nodes: Nodes, running: Map<string, Trial>, downMs: number): Promise<void> {
  await withEach(running, 'at the start', (trial) => trial.untilProgressAfter('start'))
  for (const turn of [1, 2, 3]) {
    const change = turn === 1 ? 'join' : 'leave'
    for (const { clients } of running.values()) clients.changeGroup(change)
    await sleep(SETTLE_MS)
    await withEach(running, `a member ${change}s`, (trial) => trial.untilProgressAfter(change))
    const startAgain = await nodes.kill(turn)
    const killedMs = performance.now()
    await sleep(downMs)
    await startAgain()
    const step = `kill ${turn}, ${Math.round(performance.now() - killedMs)} ms down`
    await sleep(SETTLE_MS)
    await withEach(running, step, (trial) => trial.untilProgressAfter('kill'))
  }
  await withEach(running, 'to the end', ({ clients }) => clients.finish().then(() => 'done'))
}

async function report(bootstrap: string, all: ReadonlyMap<string, Trial>): Promise<boolean> {
  const table: Record<string, Verdict> = {}
  for (const [name, trial] of all) {
    const { clients } = trial
    const [offsets] = await withAdmin(bootstrap, (admin) => admin.fetchOffsets({ groupId: name, topics: [name] }))
    table[name] = verdictOf(trial, new Map(offsets?.partitions.map(({ partition, offset }) => [partition, Number(offset)])))
    const reasons = new Set([...clients.lines('refused'), ...clients.lines('restarted')].map(({ kind, text }) => `${kind}: ${text}`))
    for (const reason of reasons) console.error(`${name} ${reason}`)
  }
  console.table(table)
  return Object.values(table).every(isSafe)
}

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { nodes: { type: 'string' }, down: { type: 'string' }, tuned: { type: 'string' }, set: { type: 'string', multiple: true } },
  })
  const { nodes: count = '3', down = 3, tuned = 'none', set = [] } = values
  const names = positionals.length > 0 ? positionals : Object.keys(CLIENTS)
  if (!['1', '3'].includes(count) || !names.every((name) => name in CLIENTS))
    throw new Error(`there are 1 or 3 nodes, and the clients ${Object.keys(CLIENTS).join(', ')}`)
  const endings: (() => Promise<void> | void)[] = []
  const context: TestScope = { after: (end) => void endings.push(end) }
  try {
    const nodes = await startNodes(context, count, set)
    const topics = names.map((topic) => ({ topic, numPartitions: PARTITIONS.length }))
    await withAdmin(nodes.bootstrap, (admin) => admin.createTopics({ topics }))
    const start = (name: string): SteadyClients => {
      const program = CLIENTS[name]?.program ?? [process.execPath, NODE_PROGRAM, name, tuned]
      return new SteadyClients(context, program, {
        bootstrap: nodes.bootstrap,
        topic: name,
        roundMs: ROUND_MS,
        codecs: CLIENTS[name]?.codecs ?? [],
      })
    }
    const all = new Map(names.map((name) => [name, new Trial(start(name))]))
    const running = new Map(all)
    await disturb(nodes, running, Number(down) * 1000)
    if (!(await report(nodes.bootstrap, all)) || running.size < all.size) process.exitCode = 1
  } finally {
    for (const end of endings.reverse()) await end()
  }
}

await main()
