// SPDX-License-Identifier: Apache-2.0
// A tenant's MQTT clients reach it through the QUIC process.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectorApi } from '../connector-api.ts'
import { connect, QUIC_TEST, startQuic } from './quic-node.ts'

test('a QUIC client logs in to its tenant', QUIC_TEST, async (context) => {
  const { server, bridge } = await startQuic(context)
  const api = await ConnectorApi.login(server.httpPort)
  await api.ask('PUT', '/tenants/acme', { settings: {} })
  await api.ask('POST', '/users?tenant=acme', { username: 'ann', password: 'a long password', allowAnonymous: false })
  await connect(bridge, 'car', { username: 'acme+ann', password: Buffer.from('a long password') })
  const { data } = (await api.ask('GET', '/connections?tenant=acme')) as { data: { username: string; listener: string }[] }
  assert.deepEqual(
    data.map(({ username, listener }) => [username, listener]),
    [['ann', 'quic']],
  )
})
