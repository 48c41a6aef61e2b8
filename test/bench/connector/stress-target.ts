// SPDX-License-Identifier: Apache-2.0
// Real sink servers, each set up to reject some messages and to report those it received.
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import { connectAsync } from 'mqtt'
import { createConnection, type RowDataPacket } from 'mysql2/promise'
import pg from 'pg'
import { createClient } from 'redis'
import { freePort, temporaryDirectory } from '../../cluster/server-process.ts'
import { startInfluxdb } from '../../cluster/sinks/web-servers.ts'
import { launch, PASSWORD, startMariadb, startPostgresql, startRedis, type UserServer } from '../../cluster/sources/user-servers.ts'

/** A message `{n, v}` of the topic `judged/KEY`: `v` is `n`, or a value that the sink rejects. */
export interface Arrival {
  readonly key: string
  readonly n: number
  /** The record id, if the sink stores one. */
  readonly id?: string
}

export interface StressTarget {
  readonly port: number
  /** The settings of a connector to the sink at `port`, without the filter. */
  settings(port: number): Readonly<Record<string, unknown>>
  /** `v` of a message that is to be refused. */
  readonly refused: unknown
  /** Stops the server without notifying its clients. */
  stop(): Promise<void>
  restart(): Promise<void>
  /** All received messages in arrival order. */
  arrivals(): Promise<readonly Arrival[]>
}

const secret = encodeURIComponent(PASSWORD)

/** Stops and starts a process. */
function controlsOf(started: UserServer | undefined, signal: NodeJS.Signals = 'SIGKILL') {
  if (started === undefined) throw new Error('the server is not installed')
  let server = started
  return {
    port: server.port,
    stop: async () => {
      const gone = once(server.process, 'exit')
      server.process.kill(signal)
      await gone
    },
    restart: async () => {
      server = await server.restart()
    },
  }
}

async function postgresql(context: TestContext): Promise<StressTarget> {
  const server = controlsOf(await startPostgresql(context))
  const urlOf = (port: number): string => `postgresql://robustmq:${secret}@127.0.0.1:${port}/postgres`
  const ask = async (sql: string) => {
    const client = new pg.Client(urlOf(server.port))
    await client.connect()
    const { rows } = await client.query(sql)
    await client.end()
    return rows as Arrival[]
  }
  await ask('create table judged (place bigserial, id text primary key, key text, n int, v int)')
  return {
    ...server,
    settings: (port) => ({
      type: 'postgresql',
      url: urlOf(port),
      sql: 'insert into judged (id, key, n, v) values (${id}, ${topic.1}, ${payload.n}, ${payload.v}) on conflict do nothing',
    }),
    refused: 'no number',
    arrivals: () => ask('select id, key, n from judged order by place'),
  }
}

async function mysql(context: TestContext): Promise<StressTarget> {
  const server = controlsOf(await startMariadb(context))
  const urlOf = (port: number): string => `mysql://robustmq:${secret}@127.0.0.1:${port}/users`
  const ask = async (sql: string) => {
    const client = await createConnection(urlOf(server.port))
    const [rows] = await client.query<RowDataPacket[]>(sql)
    await client.end()
    return rows as unknown as Arrival[]
  }
  await ask(
    'create table judged (place bigint auto_increment primary key, id varchar(100) unique, `key` varchar(20), n int, v int not null)',
  )
  return {
    ...server,
    settings: (port) => ({
      type: 'mysql',
      url: urlOf(port),
      sql: 'insert into judged (id, `key`, n, v) values (${id}, ${topic.1}, ${payload.n}, ${payload.v}) on duplicate key update id = id',
    }),
    refused: 'no number',
    arrivals: () => ask('select id, `key`, n from judged order by place'),
  }
}

async function influxdb(context: TestContext): Promise<StressTarget> {
  const server = controlsOf(await startInfluxdb(context))
  const ask = async (q: string) => {
    const headers = { authorization: `Basic ${Buffer.from('root:secret').toString('base64')}` }
    const url = `http://127.0.0.1:${server.port}/query?db=judged&epoch=ns`
    const response = await fetch(url, { method: 'POST', headers, body: new URLSearchParams({ q }) })
    const answer = (await response.json()) as {
      readonly results?: readonly { readonly series?: readonly { readonly values: unknown[][] }[] }[]
    }
    if (answer.results === undefined) throw new Error(JSON.stringify(answer))
    return answer.results[0]?.series?.[0]?.values ?? []
  }
  await ask("create user root with password 'secret' with all privileges")
  await ask('create database judged')
  return {
    ...server,
    settings: (port) => ({
      type: 'influxdb',
      url: `http://root:secret@127.0.0.1:${port}/write?db=judged`,
      measurement: 'judged',
      tags: { key: '${topic.1}' },
      fields: { n: '${payload.n}', v: '${payload.v}' },
    }),
    refused: 'no number',
    arrivals: async () => (await ask('select "key", n from judged')).map(([, key, n]) => ({ key: String(key), n: Number(n) })),
  }
}

async function redis(context: TestContext): Promise<StressTarget> {
  const server = controlsOf(await startRedis(context, ['--appendonly', 'yes', '--appendfsync', 'always']))
  const urlOf = (port: number): string => `redis://:${secret}@127.0.0.1:${port}`
  return {
    ...server,
    settings: (port) => ({
      type: 'redis',
      url: urlOf(port),
      // Stream entry ids must increase, so the server would reject an out-of-order record.
      command: ['XADD', 'judged:${topic.1}', '${payload.v}-*', 'id', '${id}', 'n', '${payload.n}'],
    }),
    refused: 'no number',
    arrivals: async () => {
      const client = createClient({ url: urlOf(server.port) })
      await client.connect()
      const streams = await client.keys('judged:*')
      const entries = await Promise.all(streams.map((stream) => client.xRange(stream, '-', '+')))
      client.destroy()
      return entries.flatMap((found, at) =>
        (found ?? []).map(({ message }): Arrival => ({ id: String(message['id']), key: String(streams[at]), n: Number(message['n']) })),
      )
    },
  }
}

/** Mosquitto persists its queued messages only on a graceful stop. */
async function mqtt(context: TestContext): Promise<StressTarget> {
  const [directory, port] = [temporaryDirectory(context), await freePort()]
  const configuration = join(directory, 'mosquitto.conf')
  const lines = [`listener ${port} 127.0.0.1`, 'allow_anonymous true', 'persistence true', `persistence_location ${directory}/`]
  const limits = ['max_queued_messages 0', 'max_inflight_messages 1000', 'message_size_limit 200', 'user root']
  writeFileSync(configuration, [...lines, ...limits, ''].join('\n'))
  const server = controlsOf(await launch(context, directory, port, ['/usr/sbin/mosquitto', '-c', configuration]), 'SIGTERM')
  const arrived: Arrival[] = []
  const options = { clientId: 'judge', clean: false, protocolVersion: 5, properties: { sessionExpiryInterval: 100_000 } } as const
  const evaluate = await connectAsync(`mqtt://127.0.0.1:${port}`, { ...options, reconnectPeriod: 200 })
  evaluate.on('error', () => undefined)
  context.after(() => evaluate.endAsync(true))
  evaluate.on('message', (topic, payload) => {
    arrived.push({ key: topic.split('/')[1] ?? '', n: (JSON.parse(payload.toString()) as Arrival).n })
  })
  await evaluate.subscribeAsync('judged/#', { qos: 1 })
  return {
    ...server,
    settings: (at) => ({ type: 'mqtt', url: `mqtt://127.0.0.1:${at}` }),
    refused: 'x'.repeat(300),
    arrivals: async () => arrived,
  }
}

async function http(context: TestContext): Promise<StressTarget> {
  const arrived: Arrival[] = []
  const port = await freePort()
  let server: Server | undefined
  const stop = async (): Promise<void> => {
    server?.close()
    server?.closeAllConnections()
  }
  const restart = async (): Promise<void> => {
    server = createServer((request, response) => {
      void text(request).then(
        (body) => {
          const records = JSON.parse(body) as readonly {
            readonly id: string
            readonly topic: string
            readonly payload: { n: number; v: unknown }
          }[]
          if (records.some(({ payload }) => typeof payload.v !== 'number')) return response.writeHead(422).end('no number')
          for (const { id, topic, payload } of records) arrived.push({ id, key: topic.split('/')[1] ?? '', n: payload.n })
          return response.end()
        },
        () => undefined,
      )
    })
    server.listen(port, '127.0.0.1')
    await once(server, 'listening')
  }
  await restart()
  context.after(stop)
  const settings = (at: number) => ({ type: 'http', url: `http://127.0.0.1:${at}/`, array: true })
  return { port, settings, refused: 'no number', stop, restart, arrivals: async () => arrived }
}

export const STRESS_TARGETS: Readonly<Record<string, (context: TestContext) => Promise<StressTarget>>> = Object.freeze({
  http,
  postgresql,
  mysql,
  influxdb,
  redis,
  mqtt,
})
