// SPDX-License-Identifier: Apache-2.0
// Directory syncs by platform.
import assert from 'node:assert/strict'
import { promises as files } from 'node:fs'
import { test } from 'node:test'
import { fsyncDirectory } from '../../../../src/runtime/file/sync-directory.ts'

test('a directory that refuses fsync is an error everywhere but on Windows', async (context) => {
  const { platform } = process
  const pretend = (value: string): void => void Object.defineProperty(process, 'platform', { value })
  context.after(() => pretend(platform))
  context.mock.method(files, 'open', async () => ({ sync: () => Promise.reject(new Error('EPERM')), close: async () => {} }))

  pretend('linux')
  await assert.rejects(fsyncDirectory('data'), /EPERM/)
  pretend('win32')
  await assert.doesNotReject(fsyncDirectory('data'))
})
