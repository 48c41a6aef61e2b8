// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { checkTable } from '../../../../src/connector/definition/check-table.ts'

const check = async (table: Readonly<Record<string, unknown>>, environment = {}): Promise<readonly string[]> =>
  (await checkTable(table, environment)).map(({ key, problem }) => key + problem)

it("every error in a connector's table is reported with its key", async () => {
  const hook = { type: 'http', filter: 'a', url: 'http://host/' }
  assert.deepEqual(await check(hook), [])
  assert.deepEqual(await check({}), ['type is missing'])
  assert.match(String(await check({ type: 'htpp' })), /^type: expected one of http, /)
  assert.deepEqual(await check({ type: 'http', filter: 'a', ulr: 'http://host/' }), [
    'url is missing',
    'ulr: there is no such key, did you mean url?',
  ])
  const wrong = { filter: 'a/#/b', url: 'ftp://host', body: '${paylod}', where: 'payload >', set: { x: '1 +' }, headers: { 'a b': 'x' } }
  const keys = (await check({ ...hook, ...wrong })).map((text) => text.split(':', 1)[0])
  assert.deepEqual(keys.sort(), ['body', 'filter', 'headers.a b', 'set.x', 'url', 'where'])
})

it('a secret that is unavailable here is left for the node that has it to validate', async () => {
  const rows = { type: 'postgresql', filter: 'a', url: '${env:CONNECTOR_PG}', sql: 'insert into t values (${id})' }
  assert.deepEqual(await check(rows), [])
  assert.match(String(await check(rows, { CONNECTOR_PG: 'host' })), /^url: expected an address/)
  assert.match(String(await check({ ...rows, url: '${env:HOME}' })), /^url: connectors get variables whose names begin with CONNECTOR_/)
  assert.match(String(await check({ ...rows, sql: "insert into t values ('${id}')" })), /^sql: \$\{id\} stands between quotes/)
})
