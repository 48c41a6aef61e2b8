// SPDX-License-Identifier: Apache-2.0
// The admin API, HTTP publishing and `ctl`, and metadata changes beside many tenants.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { PASSWORD } from '../../../cluster/connector-api.ts'
import { eventually } from '../../../cluster/eventually.ts'
import { cheapHash } from '../../../cluster/rules/matrix-node.ts'
import { temporaryDirectory } from '../../../cluster/server-process.ts'
import { confirming, declare, send } from '../clients/amqp.ts'
import { command } from '../clients/command.ts'
import { basic, HttpClient } from '../clients/http.ts'
import { Device, publish } from '../clients/mqtt.ts'
import { type Baseline, counting, once, type Round, type Run, row, type Suite, sample, times, unique } from '../operation.ts'
import { bareHttp, noServer, rabbitmq, sqlite } from '../peers.ts'
import { Robustmq } from '../robustmq.ts'

function posts({ server, scope, size }: Run, path: string, body: string, authorization?: string): Round {
  const http = new HttpClient(scope, server.port('http'))
  return counting(size, () => Promise.all(times(size, () => http.send('POST', path, body, authorization))))
}

const keyOf = (server: Robustmq, role: string): Promise<string> =>
  server.fixture(role, async () =>
    basic(server.qualified(role), (await server.api<{ secret: string }>('POST', '/api-keys', { name: role, role })).secret),
  )

const BARE_POSTS: Baseline = { name: 'bare Node.js', start: bareHttp, prepare: async (run) => posts(run, '/', sample(0)) }

/** Lists rows of the same shape as the API's. */
const SQLITE_LIST: Baseline = {
  name: 'sqlite3',
  start: sqlite,
  async prepare({ scope, size }) {
    const file = join(temporaryDirectory(scope), 'list.db')
    const rows = `select 'truck/' || value as name, value as first, value as last, 100 as bytes, datetime() as time from generate_series(1, ${size})`
    await command(['sqlite3', file, `create table items as ${rows}; create index names on items(name)`])
    return async () => (JSON.parse(await command(['sqlite3', '-json', file, 'select * from items order by name'])) as unknown[]).length
  },
}

const connectClients = ({ server }: Run, count: number): Promise<void> =>
  server.populate('clients', count, (node) => Device.connect({ server, scope: server.scope }, { node }))

async function declareQueues(run: Run): Promise<void> {
  const channel = await confirming(run)
  const names = run.server.lacking('queues', run.size).map((index) => `queue-${index}`)
  for (const name of names) await channel.assertQueue(name)
  await send(channel, names.length, (index) => ({ key: names[index] ?? '' }))
}

const listing =
  ({ server, size }: Run<Robustmq>, path: string): Round =>
  async () => {
    const { length } = await server.list(path)
    assert.ok(length >= size, `${length} are listed`)
    return length
  }

const scrape = (server: Robustmq): Round => once(async () => assert.match(await server.request('GET', '/metrics'), /^robustmq_/m))

export const ADMIN: Suite = {
  name: 'admin',
  rows: [
    row<Robustmq>(
      'http-publish',
      'request',
      [1, 'at a time'],
      async (run) =>
        posts(run, '/api/v1/publish', JSON.stringify({ topic: 'hall/1', qos: 1, payload: sample(0) }), await keyOf(run.server, 'operator')),
      { baseline: BARE_POSTS },
    ),
    row<Robustmq>(
      'ingest',
      'request',
      [1, 'at a time'],
      async (run) => {
        await run.server.fixture('source', () => run.server.api('PUT', '/connectors/pumps', { settings: { type: 'http-source' } }))
        const round = posts(run, '/ingest/pumps/east', sample(0), await keyOf(run.server, 'ingest'))
        await eventually(round)
        return round
      },
      { baseline: BARE_POSTS },
    ),
    row<Robustmq>(
      'list-topics',
      'topic',
      [1000, 'topics'],
      async (run) => {
        await publish(
          run,
          run.server.lacking('topics', run.size).map((index) => ({ topic: `truck/${index}` })),
        )
        return listing(run, '/topics?limit=1000')
      },
      { baseline: SQLITE_LIST },
    ),
    row<Robustmq>(
      'list-clients',
      'client',
      [300, 'clients'],
      async (run) => {
        await connectClients(run, run.size)
        return listing(run, '/clients?limit=100')
      },
      { baseline: SQLITE_LIST },
    ),
    row(
      'list-queues',
      'queue',
      [100, 'queues'],
      async (run) => {
        const { server, scope, size } = run
        await declareQueues(run)
        if (server instanceof Robustmq) return listing({ ...run, server }, '/amqp/queues?limit=1000')
        const http = new HttpClient(scope, server.port('http'))
        return counting(size, async () =>
          assert.equal(JSON.parse(await http.send('GET', '/api/queues', undefined, basic('guest', 'guest'))).length, size),
        )
      },
      { baseline: rabbitmq({ hasManagement: true }) },
    ),
    row<Robustmq>(
      'metrics',
      'scrape',
      [100, 'queues'],
      async (run) => {
        await Promise.all([declareQueues(run), connectClients(run, 3 * run.size)])
        return scrape(run.server)
      },
      {
        baseline: {
          name: 'an empty node',
          start: (scope) => Robustmq.start(scope, { nodes: 1 }),
          prepare: async ({ server }) => scrape(server),
        },
      },
    ),
    row<Robustmq>(
      'ctl',
      'command',
      [100, 'queues'],
      async (run) => {
        await declareQueues(run)
        return once(async () => assert.match(await run.server.ctl('queues', 'list'), /queue-0/))
      },
      { baseline: { name: 'bare Node.js', start: noServer, prepare: async () => once(() => command([process.execPath, '-e', ''])) } },
    ),
    row<Robustmq>('acl-rule', 'change', [30, 'rules'], async ({ server, size }) => {
      const put = (name: string) => server.api('PUT', `/rules/${name}`, { permission: 'deny', action: 'all', topics: [`closed/${name}/#`] })
      await server.populate('rules', size, (index) => put(`rule${index}`))
      return counting(2, () => put('brief').then(() => server.api('DELETE', '/rules/brief')))
    }),
  ],
}

/** Each tenant has a user, which starts it on every node. */
const addTenants = ({ server, size }: Run<Robustmq>): Promise<void> =>
  server.populate('tenants', size, async (index) => {
    await server.clusterApi('PUT', `/tenants/other${index}`, { settings: {} })
    const user = { username: 'ann', passwordHash: cheapHash(PASSWORD), allowAnonymous: false }
    await eventually(() => server.clusterApi('POST', `/users?tenant=other${index}`, user))
  })

async function bindings(run: Run): Promise<Round> {
  const channel = await confirming(run)
  const queue = await declare(run, channel)
  return counting(2, async () => {
    const key = unique('key')
    await channel.bindQueue(queue, 'amq.direct', key)
    await channel.unbindQueue(queue, 'amq.direct', key)
  })
}

export const TENANTS: Suite = {
  name: 'tenants',
  rows: [
    row<Robustmq>('beside-tenants', 'change', [100, 'tenants'], (run) => addTenants(run).then(() => bindings(run)), {
      baseline: { name: 'no tenants', start: (scope) => Robustmq.start(scope, { nodes: 1 }), prepare: bindings },
    }),
  ],
}
