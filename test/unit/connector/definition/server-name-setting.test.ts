// SPDX-License-Identifier: Apache-2.0
// Where `server_name` cannot work.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { serverNameOptions } from '#base/server-name'
import { type ConnectorTable, readDefinition } from '../../../../src/connector/definition/definition.ts'

const PLACES = { disk: { open: () => Promise.reject(new Error('no table has a file')) }, environment: {}, allowedHosts: undefined }
const HOOK = { type: 'http', filter: 'a', url: 'https://192.0.2.1/', server_name: 'hook.test' }

const defectsOf = async (table: ConnectorTable): Promise<string> => (await readDefinition('c', table, PLACES)).defects.join()

it('server_name needs TLS, and "*" needs a CA', async () => {
  assert.equal(await defectsOf(HOOK), '')
  assert.match(await defectsOf({ ...HOOK, url: 'http://192.0.2.1/' }), /server_name: needs a URL that begins with https:/)
  assert.match(await defectsOf({ type: 'mqtt-source', filter: 'a', url: 'mqtt://tv', server_name: 'tv' }), /mqtts:/)
  assert.match(await defectsOf({ ...HOOK, server_name: '*' }), /needs ca/)
  assert.deepEqual(serverNameOptions('*', undefined), {})
  for (const name of ['192.0.2.1', 'hook.test:443', ''])
    await assert.rejects(defectsOf({ ...HOOK, server_name: name }), /expected a host name/)
})
