// SPDX-License-Identifier: Apache-2.0
// The password of the configuration, on nodes of a cluster that start for the first time together.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatStoredPassword, hashWithScrypt, SALT_BYTES } from '#base/password'
import { CryptoRandom, NodeHashing } from '#runtime'
import { ensureFirstOperator, type Operators } from '../../../../../src/server/admin/operator/first-operator.ts'
import type { Operator } from '../../../../../src/server/admin/operator/operator.ts'

test('nodes that start together with the same password make one operator: a login with it stays good', async () => {
  const hashing = new NodeHashing(4)
  const random = new CryptoRandom()
  const ports = { hashing, random } as unknown as Parameters<typeof ensureFirstOperator>[1]
  const entries = new Map<string, Operator>()
  const revisions: string[] = []
  const store = (name: string, entry: Operator): void => {
    entries.set(name, entry)
    revisions.push(entry.revision)
  }
  let prepared = 0
  let bothPrepared = (): void => undefined
  const together = new Promise<void>((resolve) => {
    bothPrepared = resolve
  })
  const access: Operators = {
    operators: {
      entries,
      put: async (name, entry) => store(name, entry),
      add: async (name, entry) => {
        if (entries.has(name)) return false
        store(name, entry)
        return true
      },
      remove: async () => false,
      read: () => assert.fail(),
      update: () => assert.fail(),
      refresh: async () => undefined,
      watch: async () => undefined,
    },
    prepare: async (role, password) => {
      const { cost, salt, key } = await hashWithScrypt(hashing, Buffer.from(password), random.bytes(SALT_BYTES))
      const revision = String(++prepared)
      if (prepared === 2) bothPrepared()
      // Each node has seen that there is no operator before the other adds one.
      await together
      return { role, password: formatStoredPassword({ kind: 'scrypt', cost, salt, key }), revision, createdMs: 0 }
    },
  }
  await Promise.all([ensureFirstOperator(access, ports, 'given'), ensureFirstOperator(access, ports, 'given')])
  assert.equal(revisions.length, 1)
})
