// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Logger } from '#base/port/logger'
import { offsetsAt, type StartStore } from '../../../../src/connector/run/start-offsets.ts'

test('an unknown log is read from its start, with a warning if it can have a matching topic', async () => {
  const warnings: unknown[] = []
  const logger: Logger = { log: (_level, _message, fields) => void warnings.push(fields), scope: () => logger }
  const extents = [{ kind: 'current', first: 0, end: 5 }, { kind: 'unknown' }, { kind: 'unknown' }]
  const store = { logs: () => [], logsOf: () => [{ id: 0 }, { id: 1 }], confirm: async () => new Map(extents.entries()) }
  const offsets = await offsetsAt({ store: store as unknown as StartStore, services: { logger } }, 'export', ['a/#'], 'latest')
  assert.deepEqual(offsets, [...[5, 0, 0].entries()])
  assert.deepEqual(warnings, [{ connector: 'export', logs: '1' }])
})
