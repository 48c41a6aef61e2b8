// SPDX-License-Identifier: Apache-2.0
// State created through the admin API of an earlier version.
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { connectAsync } from 'mqtt'
import { ConnectorApi } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import type { ServerProcess, TestScope } from '../server-process.ts'
import type { StoredState } from './stored-states.ts'

const connectMeter = ({ port }: ServerProcess, password = 'guest') =>
  connectAsync(`mqtt://127.0.0.1:${port}`, { clientId: 'meter-7', username: 'guest', password, reconnectPeriod: 0 })

/** Has the default login of AMQP clients, which is checked once any user exists. */
const saltedUser: StoredState<ServerProcess> = {
  what: 'a user with a salted digest',
  async write({ httpPort }) {
    const passwordHash = ['sha256', 'suffix', btoa('salt'), createHash('sha256').update('guestsalt').digest('base64')].join('$')
    await (await ConnectorApi.login(httpPort)).ask('POST', '/users', { username: 'guest', passwordHash, allowAnonymous: true })
  },
  async read(node) {
    await (await connectMeter(node)).endAsync()
    await assert.rejects(connectMeter(node, 'wrong'), /Connection refused/)
  },
}

function publisherIdentity(scope: TestScope): StoredState<ServerProcess> {
  let delivered: string[] | undefined
  const sink = createServer((request, response) => {
    const onBody = (body: string): void => {
      delivered?.push(body)
      response.writeHead(delivered === undefined ? 503 : 200).end()
    }
    text(request).then(onBody, () => {})
  })
  return {
    what: "a message with its publisher's identity, in a sink's backlog",
    async write(node) {
      scope.after(() => void sink.close())
      await once(sink.listen(0, '127.0.0.1'), 'listening')
      const url = `http://127.0.0.1:${(sink.address() as AddressInfo).port}/`
      const api = await ConnectorApi.login(node.httpPort)
      await api.set('who', { type: 'http', filter: 'who', url, body: '[${payload},${clientid},${username}]' })
      await api.until('who', ({ state }) => state === 'running')
      const meter = await connectMeter(node)
      await meter.publishAsync('who', '21', { qos: 1 })
      await meter.endAsync()
    },
    async read() {
      delivered = []
      await eventually(() => assert.deepEqual(JSON.parse(delivered?.[0] ?? 'null'), [21, 'meter-7', 'guest']))
    },
  }
}

function chartHistory(): StoredState<ServerProcess> {
  let first: Record<string, unknown> = {}
  // The sums omit a node that has not answered within a second.
  const stepsOf = (api: ConnectorApi) =>
    until(async () => {
      const { data, meta } = (await api.ask('GET', '/history?range=5m')) as { data: Record<string, unknown>[]; meta: object }
      return !('missingNodes' in meta) && data
    })
  return {
    what: 'the chart history',
    async write({ httpPort }) {
      const api = await ConnectorApi.login(httpPort)
      await eventually(async () => assert.ok((await stepsOf(api)).length > 2), { intervalMs: 500 })
      first = (await stepsOf(api))[0] ?? {}
    },
    async read({ httpPort }) {
      const { clients: connections, messagesIn, messagesOut, bytesIn, bytesOut } = first
      const mqtt = { connections, messagesIn, messagesOut, bytesIn, bytesOut }
      assert.deepEqual((await stepsOf(await ConnectorApi.login(httpPort)))[0], { total: mqtt, protocols: { mqtt }, ...first })
    },
  }
}

/** The chart history is saved once a minute and at shutdown, so a node that is killed early has none. */
export const adminStates = (scope: TestScope, end: 'stopped' | 'killed'): readonly StoredState<ServerProcess>[] => [
  saltedUser,
  publisherIdentity(scope),
  ...(end === 'stopped' ? [chartHistory()] : []),
]
