// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { requireEmbeddable } from '../../../scripts/package/executable.ts'

test('an executable that does not contain the Node.js runtime is refused with the cause', () => {
  assert.throws(() => requireEmbeddable('/bin/sh'), /shared library.*official build/)
})
