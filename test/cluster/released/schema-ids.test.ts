// SPDX-License-Identifier: Apache-2.0
// Schema ids across an upgrade from release 0.2.0.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'
import { RELEASE_0_2_0 } from './commits.ts'
import { buildReleased } from './program.ts'

const avro = (names: object) => ({ schemaType: 'AVRO', schema: JSON.stringify({ type: 'record', ...names, fields: [] }) })
const protobuf = (comment: string) => ({ schemaType: 'PROTOBUF', schema: `message M {} // ${comment}` })
const json = (properties: object) => ({ schemaType: 'JSON', schema: JSON.stringify({ properties }) })

/** The first two pairs are equal today, and were not in 0.2.0. */
const OLD = [avro({ name: 'n.R' }), avro({ name: 'R', namespace: 'n' }), protobuf('one'), protobuf('two'), json({})]
const NEW = [avro({ name: 'n.R', doc: 'a'.repeat(130_000) })]

async function ask({ httpPort }: ServerProcess, path: string, body?: object): Promise<{ id?: number; schema?: string }> {
  const response = await fetch(`http://127.0.0.1:${httpPort}/registry${path}`, body && { method: 'POST', body: JSON.stringify(body) })
  return (await response.json()) as object
}

test('every schema keeps its id', async (context) => {
  const current = { context, directory: temporaryDirectory(context), settings: ['admin.registry_open=register'] }
  const released = { ...current, executable: buildReleased(RELEASE_0_2_0).executable }
  const all = [...OLD, ...NEW]
  for (const [options, registered, stored] of [
    [released, OLD, OLD],
    [current, all, all],
  ] as const) {
    const node = await ServerProcess.start(options)
    for (const [at, body] of registered.entries()) assert.equal((await ask(node, `/subjects/${body.schemaType}/versions`, body)).id, at + 1)
    for (const [at, { schema }] of stored.entries()) assert.equal((await ask(node, `/schemas/ids/${at + 1}`)).schema, schema)
    assert.equal(await node.stop(), 0)
  }
})
