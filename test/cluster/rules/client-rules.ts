// SPDX-License-Identifier: Apache-2.0
// The rules that concern one user or topic, so that their cells can run at the same time.
import assert from 'node:assert/strict'
import { until } from '../eventually.ts'
import { assertReceives, type Cell, newCell, publishAs, type Rules, subscribeAs, watch } from './cell.ts'
import type { EntryPoint, Reader } from './drivers.ts'
import { cheapHash, type Login, ROOT, tokenFor, uniqueName } from './matrix-node.ts'

export const PAYLOAD_BYTES_MAX = 1024
export const CONNECTS_MAX = 3

/** Not every route can report a refusal, so only the outcome counts. */
async function assertKeptOut(cell: Cell<EntryPoint>, login: Login, value: string, control: string): Promise<void> {
  const watcher = await watch(cell)
  await Promise.allSettled([publishAs(cell, login, value)])
  await publishAs(cell, await cell.node.ordinaryUser, control)
  await assertReceives(watcher, control)
}

export const PAYLOAD_RULES: Rules<EntryPoint> = {
  'a schema keeps invalid payloads out': async (cell) => {
    await cell.node.requireNumbers(cell.topic)
    await assertKeptOut(cell, ROOT, '"text"', '1')
  },
  'limits.payload_bytes_max keeps larger payloads out': (cell) => {
    const payloadOf = (bytes: number): string => JSON.stringify('x'.repeat(bytes - 2))
    return assertKeptOut(cell, ROOT, payloadOf(PAYLOAD_BYTES_MAX + 1), payloadOf(PAYLOAD_BYTES_MAX))
  },
}

export const INDIRECT_RULES: Rules<EntryPoint> = {
  'a deny rule stops publishing': async (cell) => assertKeptOut(cell, await cell.node.deniedUser('publish', cell.topic), '1', '2'),
  "a token's permissions stop publishing": (cell) => assertKeptOut(cell, tokenFor(['other']), '1', '2'),
}

export const TRUSTED_RULES: Rules<EntryPoint> = {
  'client ACLs do not apply': async (cell) => {
    await cell.node.deny('publish', cell.topic)
    const watcher = await watch(cell)
    await publishAs(cell, ROOT, '1')
    await assertReceives(watcher, '1')
  },
}

export const KEY_RULES: Rules<EntryPoint> = {
  'deleting the API key revokes it': async ({ node, entry, topic }) => {
    const clientId = uniqueName('key')
    const client = await entry.connect(node, { ...ROOT, clientId })
    await client.publish(topic, '1')
    await node.api.ask('DELETE', `/api-keys/${clientId}`)
    await assert.rejects(client.publish(topic, '2'), /status 401/)
  },
}

async function assertAcl(cell: Cell, allowed: Login, writer: Login, reader = writer): Promise<void> {
  const control = await subscribeAs(cell, allowed)
  await assert.rejects(subscribeAs(cell, reader), cell.entry.denial)
  await assert.rejects(publishAs(cell, writer, '1'), cell.entry.denial)
  await publishAs(cell, allowed, '2')
  await assertReceives(control, '2')
}

/** `reader` has received '1', and has since lost its permission. */
async function assertCutOff(cell: Cell, reader: Reader, control: Reader): Promise<void> {
  await publishAs(cell, ROOT, '2')
  await assertReceives(control, '1', '2')
  await reader.settle('2')
  assert.deepEqual(reader.values, ['1'])
}

/** `revoke` returns the step that lets the client in again. */
const revocation =
  (revoke: (cell: Cell, login: Required<Login>) => Promise<() => Promise<Login>>) =>
  async (cell: Cell): Promise<void> => {
    const { node, entry, topic } = cell
    const login = { ...(await node.user([topic])), clientId: uniqueName('client') }
    const client = await entry.connect(node, login)
    await client.publish(topic, '1')
    const restore = await revoke(cell, login)
    await until(client.isClosed)
    await assert.rejects(entry.connect(node, login), /login refused/)
    await publishAs(cell, await restore(), '2')
  }

const ban = (kind: string, field: keyof Login) =>
  revocation(async ({ node: { api } }, login) => {
    await api.ask('POST', '/bans', { kind, value: login[field] })
    return () => api.ask('DELETE', `/bans/${kind}/${login[field]}`).then(() => login)
  })

/** Starts over with a longer lifetime if the token expires before its clients are at work. */
async function assertExpiry(cell: Cell, lifetimeMs = 2000): Promise<void> {
  const { node, entry, topic } = cell
  const control = await subscribeAs(cell, ROOT)
  const expiresMs = Date.now() + lifetimeMs
  const login = tokenFor([topic], expiresMs)
  const start = async () => {
    const [writer, reader] = await Promise.all([entry.connect(node, login), subscribeAs(cell, login)])
    await writer.publish(topic, '1')
    return { writer, reader }
  }
  const started = await start().catch((error: Error) => (Date.now() < expiresMs ? assert.fail(error) : undefined))
  await until(() => Date.now() > expiresMs)
  if (started?.reader.values.length !== 1) return await assertExpiry(await newCell(node, entry), 2 * lifetimeMs)
  if (entry.authenticatesCalls !== true)
    await until(
      async () => ((await node.api.ask('GET', `/connections?username=${login.username}`)) as { data: unknown[] }).data.length === 0,
    )
  await assert.rejects(started.writer.publish(topic, '3'))
  await assert.rejects(entry.connect(node, login), /login refused/)
  await assertCutOff(cell, started.reader, control)
}

export const CLIENT_RULES: Rules = {
  'deny rules stop publishing and subscribing': async (cell) => {
    const { node, topic } = cell
    await assertAcl(cell, await node.ordinaryUser, await node.deniedUser('publish', topic), await node.deniedUser('subscribe', topic))
  },
  'acl_default stops publishing and subscribing': async (cell) =>
    assertAcl(cell, await cell.node.user([cell.topic]), await cell.node.user(['other'])),
  'a token grants only its own topics': (cell) => assertAcl(cell, tokenFor([cell.topic]), tokenFor(['other'])),
  'acl_default applies to groups': async ({ node, entry, topic }) => {
    const group = uniqueName('group')
    const login = await node.user([topic], [entry.groupResource(group, topic)])
    const client = await entry.connect(node, login)
    await client.join(group, topic)
    await assert.rejects(client.join(uniqueName('group'), topic), entry.denial)
  },
  'a new deny rule stops a waiting reader': async (cell) => {
    const login = await cell.node.user([cell.topic])
    const [reader, control] = [await subscribeAs(cell, login), await subscribeAs(cell, ROOT)]
    await publishAs(cell, ROOT, '1')
    await assertReceives(reader, '1')
    await cell.node.deny('subscribe', cell.topic, login)
    await assertCutOff(cell, reader, control)
  },
  'an expired token stops a publisher and a waiting reader': (cell) => assertExpiry(cell),
  'a ban on the user holds until it is lifted': ban('username', 'username'),
  'a ban on the client id holds until it is lifted': ban('client-id', 'clientId'),
  'changing the password revokes the old one': revocation(async ({ node }, login) => {
    await node.api.ask('PUT', `/users/${login.username}`, { passwordHash: cheapHash('another') })
    return async () => ({ ...login, password: 'another' })
  }),
  'deleting the user revokes its login': revocation(async ({ node, topic }, { username }) => {
    await node.api.ask('DELETE', `/users/${username}`)
    return () => node.user([topic])
  }),
  'wrong passwords throttle even a password that is remembered': async ({ node, entry, topic }) => {
    const login = await node.user([topic])
    await entry.connect(node, login)
    // Repeated if the first backoff ends before the last attempt.
    await until(async () => {
      for (let guess = 0; guess < 5; guess++) await assert.rejects(entry.connect(node, { ...login, password: 'wrong' }))
      return (await Promise.allSettled([entry.connect(node, login)]))[0].status === 'rejected'
    })
  },
  'a client that reconnects too often is banned': async ({ node, entry }) => {
    const login = { ...ROOT, clientId: uniqueName('client') }
    for (let count = 0; count < CONNECTS_MAX; count++) (await entry.connect(node, login)).close()
    await assert.rejects(entry.connect(node, login))
    await entry.connect(node, ROOT)
  },
  'a connection is listed, and an operator can close it': async ({ node, entry, topic }) => {
    const login = await node.user([topic])
    const client = await entry.connect(node, login)
    const { data } = (await node.api.ask('GET', `/connections?username=${login.username}`)) as { data: { id: string; protocol: string }[] }
    assert.deepEqual(
      data.map(({ protocol }) => protocol),
      [entry.name],
    )
    await node.api.ask('DELETE', `/connections/${data[0]?.id}`)
    await until(client.isClosed)
  },
}
