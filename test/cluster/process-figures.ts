// SPDX-License-Identifier: Apache-2.0
// Resource usage and metrics of a running server.
import { existsSync, mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { until } from './eventually.ts'
import type { ServerProcess, TestScope } from './server-process.ts'

/** Resident memory in KiB: now, and at its highest. Linux. */
export function residentKiB({ pid }: { readonly pid: number }): { readonly now: number; readonly peak: number } {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8')
  const field = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+) kB`, 'm').exec(status)?.[1])
  return { now: field('VmRSS'), peak: field('VmHWM') }
}

/** The CPU time of all live threads, in microseconds. Linux only. */
export function processorUs({ pid }: { readonly pid: number }): number {
  const tasks = readdirSync(`/proc/${pid}/task`)
  return tasks.reduce((sum, task) => sum + Number(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'latin1').split(' ')[0]) / 1000, 0)
}

/** The ids of the child processes, such as a node's workers. Linux. */
export const childrenOf = ({ pid }: { readonly pid: number }): readonly number[] =>
  readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').split(' ').filter(Boolean).map(Number)

/** Open sockets. Linux. Files are left out: the store opens and closes tables when it likes. */
export function sockets({ pid }: ServerProcess): number {
  const directory = `/proc/${pid}/fd`
  return readdirSync(directory).filter((name) => targetOf(`${directory}/${name}`).startsWith('socket:')).length
}

/** The target of a symlink, or '' if it no longer exists. */
function targetOf(link: string): string {
  try {
    return readlinkSync(link)
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return ''
    throw error
  }
}

export const fetchText = async (
  { httpPort }: ServerProcess,
  path: string,
  headers: Readonly<Record<string, string>> = {},
): Promise<{ readonly status: number; readonly text: string }> => {
  // The node may close a keep-alive connection just as it is reused.
  const response = await fetch(`http://127.0.0.1:${httpPort}${path}`, { headers: { connection: 'close', ...headers } })
  return { status: response.status, text: await response.text() }
}

/** Metrics and health checks show names only with a login. */
export const fetchWithNames = (server: ServerProcess, path: string): ReturnType<typeof fetchText> =>
  fetchText(server, path, { authorization: `Bearer ${server.localToken}` })

/** The values of series, named as /metrics prints them, labels included, at one moment. */
export async function metrics(server: ServerProcess, ...series: readonly string[]): Promise<readonly number[]> {
  const { status, text } = await (series.some((name) => name.includes('tenant=')) ? fetchWithNames : fetchText)(server, '/metrics')
  if (status !== 200) throw new Error(`/metrics returned ${status}: ${text}`)
  const lines = text.split('\n')
  return series.map((name) => {
    const line = lines.find((candidate) => candidate.startsWith(`${name} `))
    if (line === undefined) throw new Error(`/metrics has no ${name}`)
    return Number(line.slice(name.length + 1))
  })
}

export const metric = async (server: ServerProcess, series: string): Promise<number> => (await metrics(server, series))[0] as number

/** The client connections of a protocol in each process: the main process first, and then the workers. */
export async function connectionsByProcess(server: ServerProcess, protocol: string): Promise<readonly number[]> {
  const lines = (await fetchText(server, '/metrics')).text.split('\n')
  const series = lines.filter((line) => line.startsWith('robustmq_protocol_connections{') && line.includes(`protocol="${protocol}"`))
  return series.map((line) => Number(line.split(' ').at(-1)))
}

/** Resolves with the first value of the series that meets the condition. */
export async function untilMetric(server: ServerProcess, series: string, wanted: (value: number) => boolean): Promise<number> {
  let value = Number.NaN
  const look = async (): Promise<number | false> => {
    value = await metric(server, series)
    return wanted(value) && value
  }
  return await until(look, { what: () => `${series} is ${value}, wanted: ${wanted}`, intervalMs: 20 })
}

/** Loaded into a server. The second collection waits until the buffers that the first one found unused are freed. */
const COLLECT_ON_SIGNAL = `
require('node:v8').setFlagsFromString('--expose-gc')
const collect = require('node:vm').runInNewContext('gc')
process.on('SIGUSR2', () => {
  collect()
  collect()
  const { readFileSync, renameSync, writeFileSync } = require('node:fs')
  const usage = process.memoryUsage()
  const code = require('node:v8').getHeapCodeStatistics()
  const codeBytes = code.code_and_metadata_size + code.bytecode_and_metadata_size
  writeFileSync(__dirname + '/draft', JSON.stringify({ ...usage, codeBytes }))
  const snapshotPath = readFileSync(__dirname + '/snapshot-path', 'utf8')
  if (snapshotPath !== '') require('node:v8').writeHeapSnapshot(snapshotPath)
  renameSync(__dirname + '/draft', __dirname + '/collected')
})`

export interface LiveMemory extends NodeJS.MemoryUsage {
  /** The part of `heapUsed` that is bytecode and optimized code. */
  readonly codeBytes: number
}

/** Triggers garbage collection in a server, so that only live memory is measured. */
export class GarbageCollection {
  readonly #directory: string

  constructor(context: TestScope) {
    this.#directory = mkdtempSync(join(tmpdir(), 'robustmq-heap-'))
    writeFileSync(join(this.#directory, 'collect.cjs'), COLLECT_ON_SIGNAL)
    context.after(() => rmSync(this.#directory, { recursive: true, force: true }))
  }

  /** Environment variables to pass to the server. */
  get environment(): Readonly<Record<string, string>> {
    return { NODE_OPTIONS: `--require ${JSON.stringify(join(this.#directory, 'collect.cjs'))}` }
  }

  /** Resolves with the memory usage of the server, or its worker `pid`, right after the collection, before new garbage appears. */
  async collect(server: ServerProcess, pid = server.pid, snapshotPath = ''): Promise<LiveMemory> {
    writeFileSync(join(this.#directory, 'snapshot-path'), snapshotPath)
    const mark = join(this.#directory, 'collected')
    rmSync(mark, { force: true })
    process.kill(pid, 'SIGUSR2')
    while (!existsSync(mark)) await fetchText(server, '/health/live')
    return JSON.parse(readFileSync(mark, 'utf8')) as LiveMemory
  }
}
