// SPDX-License-Identifier: Apache-2.0
// A forwarded entry that passes the leader's validation must not stop the replicas that apply it.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { createMetaMachine } from '#meta'
import type { StateMachine } from '#raft'
import { encodeBody } from '../../../../src/meta/codec/retained-codec.ts'
import { encodeSubscription } from '../../../../src/meta/codec/session-codec.ts'
import { encodeEntry } from '../../../../src/meta/command/command.ts'
import { retain } from '../../../../src/meta/command/retained-command.ts'
import { openSession, subscribe } from '../../../../src/meta/command/session-command.ts'
import { normalEntry } from '../fake-group.ts'
import { MemoryKv } from '../memory-kv.ts'
import { client, NOW_MS, opening, retainedWrite, subscription, will } from '../meta-node.ts'

const newMachine = (): StateMachine => createMetaMachine('data', 7, 0, 1, new MemoryKv())

function isValid(data: Buffer): boolean {
  try {
    newMachine().validateProposal?.(data)
    return true
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return false
  }
}

it('an entry with any one byte changed is either refused or applied', async () => {
  const entry = encodeEntry([
    openSession(opening('c', { will: will('w') })),
    subscribe(client('c'), 1, [subscription('a/#')]),
    retain('default', NOW_MS, [retainedWrite('a', 1, 'x')]),
    openSession(opening('c')),
  ])
  assert.ok(isValid(entry))
  const mutants = [...entry.keys()].flatMap((at) => [0, 2, 0xff].map((byte) => Buffer.from(entry).fill(byte, at, at + 1)))
  for (const data of mutants.filter(isValid)) await assert.doesNotReject(async () => newMachine().apply([normalEntry(1, data)]))
})

it('a nested value that only later readers decode is validated too', () => {
  const [filter, write] = [subscription('a/#'), retainedWrite('a', 1, 'x')]
  const entry = encodeEntry([subscribe(client('c'), 1, [filter]), retain('default', NOW_MS, [write])])
  for (const nested of [encodeSubscription(filter), encodeBody(write) as Buffer]) {
    const version = entry.indexOf(nested)
    assert.equal(isValid(Buffer.from(entry).fill(0xff, version, version + 1)), false)
  }
})

it('a command of a later version is refused when forwarded, and stops the replica when committed', async () => {
  const data = encodeEntry([{ type: 255, body: Buffer.of(1) }])
  assert.equal(isValid(data), false)
  await assert.rejects(async () => newMachine().apply([normalEntry(1, data)]), { code: ERROR_CODES.dataVersion })
})
