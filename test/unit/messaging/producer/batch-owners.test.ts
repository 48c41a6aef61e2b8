// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { BatchOwners, type PublishOwner } from '../../../../src/messaging/producer/batch-owners.ts'

it("each message's outcome is reported once and in order, whether or not tags are consecutive", () => {
  const messages = ['a1', 'a2', 'a3', 'b4', 'a5', 'a5', 'a7', 'a6', 'b5', 'b6']
  const notified: string[] = []
  const ownerOf = (name: string): PublishOwner => ({ published: (tag, { kind }) => notified.push(`${name}${tag} ${kind}`) })
  const [a, b] = [ownerOf('a'), ownerOf('b')]
  const owners = new BatchOwners()
  for (const [name, tag] of messages) owners.add(name === 'a' ? a : b, Number(tag))
  owners.notify({ kind: 'unknown' })
  assert.equal(owners.count, messages.length)
  assert.deepEqual(
    notified,
    messages.map((message) => `${message} unknown`),
  )
})
