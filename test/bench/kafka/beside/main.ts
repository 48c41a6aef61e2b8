// SPDX-License-Identifier: Apache-2.0
// Measures RobustMQ beside Apache Kafka, with Kafka's own tools. docs/reference/kafka-performance.md has the method and the results.
//
//   npm run bench:kafka -- [--nodes 1,3] [--systems robustmq,kafka,kafka-sync] [--seconds 5] [--warm 30] [--list] [PART OF A ROW'S NAME...]
import { parseArgs } from 'node:util'
import { type TestScope, temporaryDirectory } from '../../../cluster/server-process.ts'
import { type Bench, type Result, Workload } from './measure.ts'
import { PerfTools } from './perf-tools.ts'
import { ROWS } from './rows.ts'
import { Brokers } from './systems.ts'

/** Both Kafka systems run in the same processes. The values are Kafka's log.flush.interval.messages, which is flush.messages for all logs. */
const KAFKA_SYSTEMS: Readonly<Record<string, string>> = { kafka: '9223372036854775807', 'kafka-sync': '1' }
const SYSTEMS = ['robustmq', ...Object.keys(KAFKA_SYSTEMS)]

const text = { type: 'string' } as const
const { values, positionals } = parseArgs({
  options: { nodes: text, systems: text, seconds: text, warm: text, list: { type: 'boolean' } },
  allowPositionals: true,
})
const nodeCounts = (values.nodes ?? '1,3').split(',').map(Number)
const systems = values.systems?.split(',') ?? SYSTEMS
const [seconds, warmSeconds] = [Number(values.seconds ?? 5), Number(values.warm ?? 30)]
const rows = ROWS.filter(({ name }) => positionals.length === 0 || positionals.some((part) => name.includes(part)))

const print = (line: string): void => void process.stdout.write(`${line}\n`)
const format = (value: number | undefined): string => value?.toLocaleString('en-US', { maximumSignificantDigits: 3 }) ?? '-'

async function withScope(run: (scope: TestScope) => Promise<void>): Promise<void> {
  const cleanups: (() => Promise<void> | void)[] = []
  try {
    await run({ after: (cleanup) => void cleanups.unshift(cleanup) })
  } finally {
    for (const cleanup of cleanups) await cleanup()
  }
}

/** Lets the compilers of the brokers and the client see every row before any is measured. */
async function warmUp(bench: Bench): Promise<void> {
  for (const row of rows) {
    // Creating all partitions would take longer than the warm-up.
    const workload = new Workload(bench, { ...row, partitions: Math.min(row.partitions, 10) })
    await workload.warmUp(warmSeconds / rows.length)
    if (row.isConsumed) await workload.measureConsumer(0)
    await workload.deleteTopic()
  }
}

async function measureRows(bench: Bench, system: string): Promise<Result[]> {
  const results: Result[] = []
  const note = (result: Result): void => {
    const { row, recordsPerSecond, p99Ms, cpuUsPerRecord, residentMiB } = result
    const figures = `${format(recordsPerSecond)} records/s, p99 ${format(p99Ms)} ms, ${format(cpuUsPerRecord)} µs, ${format(residentMiB)} MiB`
    process.stderr.write(`${system}: ${row}: ${figures}\n`)
    results.push(result)
  }
  for (const row of rows) {
    const workload = new Workload(bench, row)
    await workload.warmUp(seconds / 3)
    note(await workload.measureProducer(seconds))
    if (row.isConsumed) note(await workload.measureConsumer(seconds / 2))
    await workload.deleteTopic()
  }
  return results
}

function printTable(results: ReadonlyMap<string, readonly Result[]>): void {
  const figures = ['cpuUsPerRecord', 'recordsPerSecond', 'p99Ms', 'residentMiB'] as const
  const columns = [...results.values()]
  print(`Each cell: ${[...results.keys()].join(' / ')}\n`)
  print('| Row | CPU per record, µs | Records per second | p99, ms | Memory per node, MiB |\n|---|---|---|---|---|')
  for (const [at, { row }] of (columns[0] ?? []).entries())
    print(`| ${row} | ${figures.map((figure) => columns.map((column) => format(column[at]?.[figure])).join(' / ')).join(' | ')} |`)
}

async function compare(tools: PerfTools, directory: string, nodes: number): Promise<void> {
  const results = new Map<string, readonly Result[]>()
  const peaks: string[] = []
  for (const product of ['robustmq', 'kafka'] as const) {
    const chosen = systems.filter((system) => system.startsWith(product))
    if (chosen.length === 0) continue
    await withScope(async (scope) => {
      const bench = { tools, directory, brokers: await Brokers[product](scope, nodes) }
      process.stderr.write(`${product}: warming up\n`)
      await warmUp(bench)
      for (const system of chosen) {
        const flushMessages = KAFKA_SYSTEMS[system]
        if (flushMessages !== undefined) await tools.configureBrokers(bench.brokers.bootstrap, 'log.flush.interval.messages', flushMessages)
        results.set(system, await measureRows(bench, system))
      }
      peaks.push(`${product} ${format(bench.brokers.residentMiB.peak)} MiB`)
    })
  }
  print(`\n${nodes === 1 ? 'One node' : 'Three nodes'}, Node.js ${process.versions.node}. Peak memory per node: ${peaks.join(', ')}`)
  printTable(results)
}

if (values.list) for (const { name } of ROWS) print(name)
else if (rows.length === 0) throw new Error('no row matches; --list prints them')
else if (systems.some((system) => !SYSTEMS.includes(system))) throw new Error(`--systems takes ${SYSTEMS.join(', ')}`)
else if (nodeCounts.some((nodes) => nodes !== 1 && nodes !== 3)) throw new Error('--nodes takes 1, 3 or both')
else if (!(seconds > 0 && warmSeconds >= 0)) throw new Error('--seconds and --warm take a number of seconds')
else
  await withScope(async (scope) => {
    const [tools, directory] = [await PerfTools.start(scope), temporaryDirectory(scope)]
    for (const nodes of nodeCounts) await compare(tools, directory, nodes)
  })
