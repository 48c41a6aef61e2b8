// SPDX-License-Identifier: Apache-2.0
// The registry does not store the metadata of data contracts.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

it('a schema with metadata is registered, with a warning', async (context) => {
  const node = await ServerProcess.start({ context, directory: temporaryDirectory(context), settings: ['admin.registry_open=register'] })
  const body = JSON.stringify({ schema: '"int"', metadata: { properties: { owner: 'billing' } } })
  const { status } = await fetch(`http://127.0.0.1:${node.httpPort}/registry/subjects/orders/versions`, { method: 'POST', body })
  assert.equal(status, 200)
  await node.untilWritten('the metadata of a schema is neither stored nor compared')
})
