// SPDX-License-Identifier: Apache-2.0
// Reading the definitions file that a node loads at its start.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { LoopShare } from '#base/async/loop-share'
import { NodeClock } from '#runtime'
import { readDefinitionsFile } from '../../../../src/protocol/amqp/admin/definitions/startup/read-file.ts'

it('a priority may be written as 1.0, and a wrong one is reported with its line', async () => {
  const read = (priority: string) => {
    const bytes = Buffer.from(`{"policies": [{"name": "p", "pattern": "",\n"priority": ${priority}}]}`)
    return readDefinitionsFile({ read: async () => bytes, stamp: () => assert.fail() }, 'd.json', new LoopShare(new NodeClock()))
  }
  assert.equal((await read('1.0')).file.policies[0]?.priority, 1)
  await assert.rejects(read('"high"'), /d\.json:2: policies\[0\]\.priority: expected a number, not a string/)
  await assert.rejects(read('1,'), /d\.json:2: invalid JSON: remove the comma/)
})
