// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { performance } from 'node:perf_hooks'
import { it } from 'node:test'
import type { LogFields, Logger } from '#base/port/logger'
import { RateLimitedLog } from '../../../src/runtime/rate-limited-log.ts'

it('logs one line per period, and the next line counts the suppressed ones', (context) => {
  let nowMs = 5
  context.mock.method(performance, 'now', () => nowMs)
  const output: LogFields[] = []
  const logger: Logger = { log: (_level, _message, fields = {}) => output.push(fields), scope: () => logger }
  const complaint = new RateLimitedLog(logger, 'info', 'trouble', 1000)
  for (const at of [5, 6, 1004, 1005, 1006, 9000]) {
    nowMs = at
    complaint.log({ at })
  }
  assert.deepEqual(output, [
    { at: 5, unsaid: undefined },
    { at: 1005, unsaid: 2 },
    { at: 9000, unsaid: 1 },
  ])
})
