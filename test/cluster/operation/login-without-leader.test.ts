// SPDX-License-Identifier: Apache-2.0
// Operators must be able to log in when the cluster has lost its quorum, and clients must be told at once to go elsewhere.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually } from '../eventually.ts'
import { MetaCluster } from '../meta-cluster.ts'

const SECRET = 'secret of ann'
const SERVER_UNAVAILABLE = 0x88

test('without a metadata leader, operators log in and are audited later, and clients are refused as unavailable', async (context) => {
  const config = `[[security.users]]\nuser_name = "ann"\npassword = "${SECRET}"\n`
  const cluster = await MetaCluster.start(context, { config, settings: ['roles=meta,broker,engine', `admin.password=${PASSWORD}`] })
  const { port, httpPort } = cluster.process(1)
  const url = `http://127.0.0.1:${httpPort}/api/v1`
  const admin = await eventually(() => ConnectorApi.login(httpPort))
  await admin.ask('PUT', '/tenants/acme', { settings: {} })
  await eventually(() => admin.ask('POST', '/users?tenant=acme', { username: 'ann', password: SECRET }))
  for (const query of ['', '?tenant=acme'])
    await eventually(() => admin.ask('POST', `/operators${query}`, { username: 'ann', password: SECRET, role: 'viewer' }))
  const logIn = (username: string, password: string): Promise<Response> =>
    fetch(`${url}/login`, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ username, password }) })
  const connect = (username: string) =>
    connectAsync(`mqtt://127.0.0.1:${port}`, { protocolVersion: 5, reconnectPeriod: 0, username, password: SECRET }, false)
  const tryLogins = async (username: string): Promise<void> => {
    const accepted = await logIn(username, SECRET)
    assert.equal(accepted.status, 200)
    const { token } = (await accepted.json()) as { readonly token: string }
    assert.equal((await fetch(`${url}/me`, { headers: { authorization: `Bearer ${token}` } })).status, 200)
    assert.equal((await logIn(username, 'wrong password')).status, 401)
    await assert.rejects(connect(username), { code: SERVER_UNAVAILABLE })
  }

  await Promise.all([2, 3].map((node) => cluster.process(node).kill()))
  await Promise.all(['ann', 'acme+ann'].map(tryLogins))
  await cluster.process(1).untilWritten('reaches no quorum')
  await Promise.all(['ann', 'acme+ann'].map(tryLogins))

  await (await cluster.spawn(2)).untilReady()
  await eventually(async () => {
    const { data } = (await admin.ask('GET', '/audit?limit=100')) as { data: { action: string; actor: string }[] }
    assert.equal(data.filter(({ action, actor }) => action === 'login' && actor.endsWith('ann')).length, 8)
  })
  await (await connect('ann')).endAsync()
})
