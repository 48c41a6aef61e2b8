// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readProgramFile } from '../../../src/runtime/program/program-files.ts'

test('LICENSES has the terms of every bundled package', () => {
  const sections = readProgramFile('dist/program/LICENSES')
    .toString()
    .split(/\n-{78}\n/)
  const bare = sections.filter((section) => !/permission|redistribution|Apache License|public domain/i.test(section))
  assert.deepEqual([sections.length > 50, bare], [true, []])
})
