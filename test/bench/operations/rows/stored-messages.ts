// SPDX-License-Identifier: Apache-2.0
// Stored messages: search, export, import, sinks, backups, rescue and the Kafka mirror.
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { eventually, until } from '../../../cluster/eventually.ts'
import { freePort, type TestScope, temporaryDirectory } from '../../../cluster/server-process.ts'
import { confirming, send } from '../clients/amqp.ts'
import { command } from '../clients/command.ts'
import { createTopic, fill } from '../clients/kafka.ts'
import { bulk, publish } from '../clients/mqtt.ts'
import { type Baseline, counting, type Prepare, type Run, row, type Suite, sample, times, unique } from '../operation.ts'
import { BARE_PROGRAM, noServer, sqlite } from '../peers.ts'
import { Robustmq } from '../robustmq.ts'

const POLL = { intervalMs: 200 } as const
const COMPUTED = { set: { kelvin: 'payload.celsius + 273.15' } }

const newFile = ({ server }: Run): Promise<string> =>
  server.fixture('directory', async () => temporaryDirectory(server.scope)).then((directory) => join(directory, unique('file')))

/** Resolves with the filter of `size` stored messages. */
const stored = (run: Run): Promise<string> =>
  run.server.fixture(`${run.size} messages`, async () => {
    const root = unique('hall')
    await publish(run, bulk(root, run.size))
    return `${root}/#`
  })

/** Resolves with the path of a file of `size` payloads. */
const payloadFile = (run: Run): Promise<string> =>
  run.server.fixture(`${run.size} payloads`, async () => {
    const file = await newFile(run)
    writeFileSync(file, times(run.size, (at) => `${sample(at)}\n`).join(''))
    return file
  })

async function loadDatabase(run: Run): Promise<string> {
  const file = await newFile(run)
  const tables = 'create temp table lines(payload); create table messages(topic, time, payload); create index topics on messages(topic)'
  const copy = "insert into messages select 'hall/' || (rowid % 100), datetime(), payload from lines"
  await command(['sqlite3', file, tables, '.mode tabs', `.import ${await payloadFile(run)} lines`, copy])
  return file
}

/** Runs a command on a database of `size` messages. */
const onDatabase = (name: string, wordsOf: (database: string, run: Run) => Promise<readonly string[]>): { baseline: Baseline } => ({
  baseline: {
    name,
    start: sqlite,
    async prepare(run: Run) {
      const words = await wordsOf(await run.server.fixture(`${run.size} rows`, () => loadDatabase(run)), run)
      return counting(run.size, () => command(words))
    },
  },
})

const query = (sql: string) =>
  onDatabase('sqlite3', async (database, run) => ['sqlite3', '-json', database, `.output ${await newFile(run)}`, sql])

const bareProgram = (task: string, targetOf: (run: Run) => Promise<string | number> = newFile): { baseline: Baseline } => ({
  baseline: {
    name: 'bare Node.js',
    start: noServer,
    async prepare(run: Run) {
      const words = [process.execPath, BARE_PROGRAM, task, await payloadFile(run), String(await targetOf(run))]
      return counting(run.size, () => command(words))
    },
  },
})

/** Resolves with the port of a server that accepts every request. */
async function webhook({ scope }: Run): Promise<number> {
  const port = await freePort()
  const receiver = createServer((request, response) => request.resume().on('end', () => response.end())).listen(port, '127.0.0.1')
  scope.after(() => receiver.close().closeAllConnections())
  return port
}

const PARQUET = { type: 'directory', format: 'parquet', batch_time: '200ms' }
const SAMPLE_COLUMNS = { sensor: 'string', celsius: 'double', flow: 'long', hall: 'string', on: 'boolean', time: 'timestamp' }

/** A connector that is resumed with a backlog. */
const sink =
  (settingsOf: (run: Run) => Promise<object>): Prepare<Robustmq> =>
  async (run) => {
    const [{ server, size, scope }, name] = [run, unique('sink')]
    const path = `/connectors/${name}`
    const status = () => server.api<{ readonly state: string; readonly written: number }>('GET', path)
    await server.api('PUT', path, { settings: { filter: `${name}/#`, ...(await settingsOf(run)) } })
    scope.after(() => server.api('DELETE', path))
    await until(async () => (await status()).state === 'running')
    let written = 0
    const before = async (): Promise<void> => {
      await server.api('POST', `${path}/pause`)
      await until(async () => (await status()).state === 'paused')
      await publish(run, bulk(name, size))
      written = (await status()).written
    }
    const round = counting(size, async () => {
      await server.api('POST', `${path}/resume`)
      await until(async () => (await status()).written >= written + size, POLL)
    })
    return { before, round }
  }

async function exportFile(run: Run<Robustmq>): Promise<string> {
  const file = await newFile(run)
  await run.server.ctl('messages', 'export', await stored(run), '--file', file)
  assert.equal(readFileSync(file, 'latin1').split('\n').length, run.size + 1)
  return file
}

export const DATA: Suite = {
  name: 'data',
  rows: [
    row<Robustmq>(
      'search',
      'message',
      [10_000, 'messages'],
      async (run) => {
        const search = new URLSearchParams({ topic: await stored(run), where: 'payload.flow == 613' })
        return counting(run.size, async () =>
          assert.equal((await run.server.list(`/messages?${search}&limit=1000`)).length, Math.ceil(run.size / 500)),
        )
      },
      query("select * from messages where payload ->> 'flow' = 613"),
    ),
    row<Robustmq>(
      'series',
      'message',
      [10_000, 'messages'],
      async (run) => {
        const search = new URLSearchParams({
          topic: await stored(run),
          value: 'payload.celsius',
          every: '1m',
          by: 'topic',
          partial: 'true',
        })
        return counting(run.size, async () => {
          const intervals = await run.server.list<{ readonly count: number }>(`/series?${search}`)
          assert.equal(
            intervals.reduce((sum, { count }) => sum + count, 0),
            run.size,
          )
        })
      },
      query("select topic, strftime('%H:%M', time) as minute, avg(payload ->> 'celsius') from messages group by topic, minute"),
    ),
    row<Robustmq>(
      'export',
      'message',
      [10_000, 'messages'],
      async (run) => counting(run.size, () => exportFile(run)),
      query('select * from messages'),
    ),
    row<Robustmq>(
      'import-file',
      'message',
      [5000, 'messages'],
      async (run) => {
        const file = await exportFile(run)
        return counting(run.size, async () =>
          assert.match((await run.server.ctl('messages', 'import', file)).replaceAll(',', ''), new RegExp(`\\b${run.size}\\b`)),
        )
      },
      { baseline: { name: 'sqlite3', start: sqlite, prepare: async (run: Run) => counting(run.size, () => loadDatabase(run)) } },
    ),
    row(
      'file-sink',
      'message',
      [3000, 'messages'],
      sink(async () => ({ type: 'file', file: unique('out'), ...COMPUTED })),
      { ...bareProgram('compute'), isClusterWide: true },
    ),
    row(
      'transform',
      'message',
      [3000, 'messages'],
      sink(async () => ({ type: 'republish', topic: 'kelvin/${topic.1}', payload: '${fields}', ...COMPUTED })),
      bareProgram('compute'),
    ),
    row(
      'parquet',
      'message',
      [3000, 'messages'],
      sink(async () => PARQUET),
      { ...bareProgram('parquet'), isClusterWide: true },
    ),
    row(
      'table',
      'message',
      [3000, 'messages'],
      sink(async () => ({ ...PARQUET, format: 'table', time: '${payload.time}', columns: SAMPLE_COLUMNS })),
      { baseline: { name: 'format=parquet', prepare: sink(async () => PARQUET) }, isClusterWide: true },
    ),
    row(
      'http-sink',
      'message',
      [300, 'messages'],
      sink(async (run) => ({ type: 'http', url: `http://127.0.0.1:${await webhook(run)}/`, body: '{"pump": ${payload}}' })),
      bareProgram('webhook', webhook),
    ),
  ],
}

async function backUp(run: Run<Robustmq>): Promise<string> {
  await publish(run, bulk('hall', run.server.lacking('messages', run.size).length))
  const file = await newFile(run)
  await run.server.run('ctl', 'backup', file)
  return file
}

const pack = async (database: string, run: Run): Promise<string[]> => [
  'tar',
  '--use-compress-program=gzip --fast',
  '-cPf',
  await newFile(run),
  database,
]

export const BACKUP: Suite = {
  name: 'backups',
  rows: [
    row<Robustmq>(
      'backup',
      'message',
      [30_000, 'messages'],
      async (run) => {
        await backUp(run)
        return counting(run.size, () => backUp(run))
      },
      onDatabase('tar', pack),
    ),
    row<Robustmq>(
      'restore',
      'message',
      [30_000, 'messages'],
      async (run) => {
        const backup = await backUp(run)
        return counting(run.size, async () => {
          const directory = await newFile(run)
          writeFileSync(`${directory}.toml`, `data_path = "${directory}"\n`)
          await run.server.run('restore', backup, `${directory}.toml`, '--trial')
        })
      },
      onDatabase('tar', async (database, run) => {
        const words = await pack(database, run)
        await command(words)
        return ['tar', '-xzPf', words.at(-2) ?? '']
      }),
    ),
  ],
}

/** `store` creates an object with `size` messages, and resolves with the request that names it. The baseline is `store` itself. */
const rescue = (name: string, store: (run: Run, name: string) => Promise<object>) =>
  row<Robustmq>(
    name,
    'message',
    [2000, 'messages'],
    async (run) => {
      const { server, size } = run
      const object = await store(run, unique('lost'))
      const point = await eventually(async () => {
        const { id, state } = await server.clusterApi<{ readonly id: string; readonly state: string }>('POST', '/backups/points')
        assert.equal(state, 'complete')
        return id
      })
      return counting(size, async () => {
        const { id } = await server.api<{ readonly id: string }>('POST', '/backups/rescues', {
          ...object,
          point,
          as: unique('rescued') + ('topic' in object ? '/' : ''),
        })
        const isOver = async () => {
          const move = await server.api<{ readonly state: string; readonly moved: number; readonly problem?: string }>(
            'GET',
            `/moves/${id}`,
          )
          return move.state !== 'running' && move
        }
        const { moved, problem } = await until(isOver, POLL)
        assert.equal(moved, size, problem)
      })
    },
    { baseline: { name: 'publishing', prepare: async (run: Run) => counting(run.size, () => store(run, unique('plain'))) } },
  )

async function storeRecords(run: Run, name: string): Promise<object> {
  await fill(await createTopic(run, 1, name), run.size)
  return { kafkaTopic: name }
}

export const RECOVERY: Suite = {
  name: 'recovery',
  config: (scope: TestScope) => ({
    archive: [{ name: 'vault', type: 'directory', path: temporaryDirectory(scope) }],
    backup: { archive: 'vault', interval: '1h' },
  }),
  rows: [
    rescue('rescue-topics', (run, name) => publish(run, bulk(name, run.size)).then(() => ({ topic: `${name}/#` }))),
    rescue('rescue-kafka', storeRecords),
    rescue('rescue-queue', async (run, queue) => {
      const channel = await confirming(run)
      await channel.assertQueue(queue)
      await send(channel, run.size, () => ({ key: queue }))
      return { queue }
    }),
    row<Robustmq>(
      'mirror',
      'record',
      [20_000, 'records'],
      async (run) => {
        const { server, size } = run
        const source = await server.fixture('source', () => Robustmq.start(server.scope, { nodes: 1 }))
        let name = ''
        const before = (): Promise<unknown> => {
          name = unique('remote')
          return storeRecords({ ...run, server: source }, name)
        }
        const round = counting(size, async () => {
          const path = `/connectors/${name}`
          await server.api('PUT', path, {
            settings: { type: 'kafka-mirror', brokers: `127.0.0.1:${source.port('kafka')}`, filter: [name] },
          })
          await until(async () => (await server.api<{ readonly written: number }>('GET', path)).written >= size, POLL)
          await server.api('POST', `${path}/pause`)
        })
        return { before, round }
      },
      { baseline: { name: 'producing', prepare: async (run: Run) => counting(run.size, () => storeRecords(run, unique('plain'))) } },
    ),
  ],
}
