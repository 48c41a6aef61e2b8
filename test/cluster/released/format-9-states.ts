// SPDX-License-Identifier: Apache-2.0
// The state that completes format 9: tenants, audit entries, origin marks, and split groups and stripes.
import assert from 'node:assert/strict'
import { connect, connectAsync, type IClientOptions } from 'mqtt'
import { ConnectorApi } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import type { ServerProcess } from '../server-process.ts'
import type { StoredState } from './stored-states.ts'

const optionsFor = ({ port }: ServerProcess, options: IClientOptions) => ({ host: '127.0.0.1', port, reconnectPeriod: 0, ...options })

async function subscribeAndLeave(node: ServerProcess, filter: string, session: IClientOptions): Promise<void> {
  const client = await connectAsync(optionsFor(node, { ...session, clean: false }))
  await client.subscribeAsync(filter, { qos: 1 })
  await client.endAsync()
}

async function publish(node: ServerProcess, topics: readonly string[], payload: string, login: IClientOptions = {}): Promise<void> {
  const client = await connectAsync(optionsFor(node, login))
  await Promise.all(topics.map((topic) => client.publishAsync(topic, payload, { qos: 1 })))
  await client.endAsync()
}

/** Requires exactly these payloads, in order, on each topic. */
async function assertBacklog(node: ServerProcess, session: IClientOptions, topics: readonly string[], payloads: readonly string[]) {
  const received: Record<string, readonly string[]> = {}
  const client = connect(optionsFor(node, { ...session, clean: false })).on('message', (topic, payload) => {
    received[topic] = [...(received[topic] ?? []), String(payload)]
  })
  const expected = Object.fromEntries(topics.map((topic) => [topic, payloads]))
  await eventually(() => assert.deepEqual(received, expected)).finally(() => client.endAsync(true))
}

const ANN = { username: 'acme+ann', password: 'secret of ann' }

const tenant: StoredState<ServerProcess> = {
  what: "a tenant with its quota, its user and a session's backlog",
  async write(node) {
    const api = await ConnectorApi.login(node.httpPort)
    await api.ask('PUT', '/tenants/acme', { settings: { connections: 50 } })
    await eventually(() => api.ask('POST', '/users?tenant=acme', { username: 'ann', password: ANN.password }))
    await subscribeAndLeave(node, 'invoices', { ...ANN, clientId: 'accounts' })
    await publish(node, ['invoices'], 'before', ANN)
  },
  async read(node) {
    const { settings } = (await (await ConnectorApi.login(node.httpPort)).ask('GET', '/tenants/acme')) as { settings: unknown }
    assert.deepEqual(settings, { connections: 50 })
    await publish(node, ['invoices'], 'of another tenant')
    await publish(node, ['invoices'], 'after', ANN)
    await assertBacklog(node, { ...ANN, clientId: 'accounts' }, ['invoices'], ['before', 'after'])
  },
}

function auditEntry(): StoredState<ServerProcess> {
  let written: unknown
  const find = async (api: ConnectorApi) => {
    const { data } = (await api.ask('GET', '/audit?limit=300')) as { data: { target?: string; outcome: string }[] }
    const entry = data.find(({ target, outcome }) => target?.includes('audited') && outcome === 'done')
    // The summary is not stored. Listings after 0.2.0 derive it from the action.
    return entry && { ...entry, summary: undefined }
  }
  return {
    what: 'an audit entry',
    async write({ httpPort }) {
      const api = await ConnectorApi.login(httpPort)
      await api.createKey('audited', 'viewer')
      written = await until(() => find(api))
    },
    read: async ({ httpPort }) => assert.deepEqual(await find(await ConnectorApi.login(httpPort)), written),
  }
}

const transform: StoredState<ServerProcess> = {
  what: 'a transform, whose outputs have origin marks',
  async write(node) {
    const api = await ConnectorApi.login(node.httpPort)
    await subscribeAndLeave(node, 'outputs', { clientId: 'outputs' })
    await api.set('relay', { type: 'republish', filter: 'inputs', topic: 'outputs' })
    await api.until('relay', ({ state }) => state === 'running')
    await publish(node, ['inputs'], 'before')
    await api.until('relay', ({ written }) => written === 1)
  },
  async read(node) {
    await publish(node, ['inputs'], 'after')
    await assertBacklog(node, { clientId: 'outputs' }, ['outputs'], ['before', 'after'])
  },
}

function splits(): StoredState<ServerProcess> {
  const topics = Array.from({ length: 40 }, (_, at) => `split/${at}`)
  const counts: Record<string, number> = {}
  const statusOf = async (api: ConnectorApi) =>
    ((await api.ask('GET', '/splits')) as { data: { kind: string; groups: number; split?: { state: string } }[] }).data
  return {
    what: 'split groups and stripes, and a backlog across the split',
    async write(node) {
      const api = await ConnectorApi.login(node.httpPort)
      await subscribeAndLeave(node, 'split/#', { clientId: 'across' })
      await publish(node, topics, 'unsplit')
      for (const { kind, groups } of await statusOf(api)) {
        counts[kind] = groups + 1
        await api.ask('POST', '/splits', { kind, to: groups + 1, force: true })
        await until(async () => (await statusOf(api)).some((status) => status.kind === kind && status.split?.state === 'done'))
      }
      await publish(node, topics, 'split')
    },
    async read(node) {
      const status = await statusOf(await ConnectorApi.login(node.httpPort))
      assert.deepEqual(Object.fromEntries(status.map(({ kind, groups }) => [kind, groups])), counts)
      await publish(node, topics, 'upgraded')
      await assertBacklog(node, { clientId: 'across' }, topics, ['unsplit', 'split', 'upgraded'])
    },
  }
}

/** The splits come last, so that they move the other state. */
export const statesOfFormat9 = (): readonly StoredState<ServerProcess>[] => [tenant, auditEntry(), transform, splits()]
