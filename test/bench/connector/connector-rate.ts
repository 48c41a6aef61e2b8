// SPDX-License-Identifier: Apache-2.0
// Measures one node's PostgreSQL sink in messages per second and per CPU second. The latter is meaningful even on a busy machine.
//
//   node dist/test/bench/connector/connector-rate.js [MESSAGES = 200000] [--profile DIRECTORY]
//
// With --profile, the node writes a CPU profile there.
import { readdirSync, readFileSync } from 'node:fs'
import type { TestContext } from 'node:test'
import { parseArgs } from 'node:util'
import pg from 'pg'
import { ConnectorApi, PASSWORD } from '../../cluster/connector-api.ts'
import { ServerProcess, temporaryDirectory } from '../../cluster/server-process.ts'
import { PASSWORD as DATABASE_PASSWORD, startPostgresql } from '../../cluster/sources/user-servers.ts'
import { LoadClient, type LoadMessage } from '../load-client.ts'

const TOPICS = 100
/** Linux counts CPU time in hundredths of a second. */
const TICKS = 100

/** The /proc stat fields after the process name, which may contain any character. */
const fieldsOf = (pid: number | string): readonly string[] => {
  try {
    return readFileSync(`/proc/${pid}/stat`, 'utf8')
      .replace(/^.*\) /s, '')
      .split(' ')
  } catch {
    return []
  }
}

/** The CPU seconds of a process and its children. */
function cpuSeconds(pid: number): number {
  const all = readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  const own = all.map(fieldsOf).filter((fields) => fields[1] === String(pid))
  return [fieldsOf(pid), ...own].reduce((sum, fields) => sum + Number(fields[11] ?? 0) + Number(fields[12] ?? 0), 0) / TICKS
}

function* messages(count: number): Generator<LoadMessage> {
  for (let n = 0; n < count; n++) yield { topic: `plant/${n % TOPICS}`, payload: Buffer.from(`{"temp":${(n % 400) / 10},"n":${n}}`) }
}

async function measure(context: TestContext, count: number, profile: string | undefined): Promise<void> {
  const server = await startPostgresql(context)
  if (server === undefined) throw new Error('it needs the Debian package postgresql')
  const url = `postgresql://robustmq:${encodeURIComponent(DATABASE_PASSWORD)}@127.0.0.1:${server.port}/postgres`
  const database = new pg.Client(url)
  await database.connect()
  // After another failure, the server is killed while the client is still connected.
  database.on('error', () => undefined)
  await database.query('create table readings (id text primary key, at timestamptz, topic text, temp float8)')
  // Node.js does not accept these options in NODE_OPTIONS.
  const profiled = `node=$1; shift; exec "$node" --cpu-prof --cpu-prof-dir='${profile}' "$@"`
  const prefix = profile === undefined ? {} : { prefix: ['bash', '-c', profiled, 'bash'] }
  const node = await ServerProcess.start({
    directory: temporaryDirectory(context),
    settings: [`admin.password=${PASSWORD}`],
    context,
    ...prefix,
  })
  const api = await ConnectorApi.login(node.httpPort)
  const settings = { type: 'postgresql', filter: 'plant/#', url, start: 'earliest' }
  const client = await LoadClient.connect(node.port, 'publisher', { clean: true })
  await client.publish(messages(count))
  client.destroy()
  const [nodeBefore, databaseBefore] = [node.pid, Number(server.process.pid)].map(cpuSeconds) as [number, number]
  const beganMs = performance.now()
  await api.set('readings', {
    ...settings,
    sql: 'insert into readings values (${id}, ${time}, ${topic}, ${payload.temp}) on conflict do nothing',
  })
  await api.until('readings', ({ written }) => written >= count)
  const seconds = (performance.now() - beganMs) / 1000
  const [nodeAfter, databaseAfter] = [node.pid, Number(server.process.pid)].map(cpuSeconds) as [number, number]
  const { rows } = await database.query('select count(*)::int as count from readings')
  await database.end()
  await node.stop()
  const perSecond = (work: number): number => Math.round(count / work)
  const figures = {
    rows: rows[0]?.count,
    rowsPerSecond: perSecond(seconds),
    rowsPerProcessorSecond: { node: perSecond(nodeAfter - nodeBefore), postgresql: perSecond(databaseAfter - databaseBefore) },
  }
  process.stdout.write(`${JSON.stringify(figures)}\n`)
}

async function main(): Promise<void> {
  const { positionals, values } = parseArgs({ options: { profile: { type: 'string' } }, allowPositionals: true })
  const endings: (() => Promise<void> | void)[] = []
  const context = { after: (end: () => Promise<void> | void) => endings.push(end), skip: () => undefined } as unknown as TestContext
  try {
    await measure(context, Number(positionals[0] ?? 200_000), values.profile)
  } finally {
    for (const end of endings.reverse()) await end()
  }
}

await main()
