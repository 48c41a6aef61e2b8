// SPDX-License-Identifier: Apache-2.0
// When an archive counts as lagging.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { reportArchiveAlarms } from '../../../src/backup/archive-alarms.ts'

it('an archive lags once a message has waited five minutes beyond pack_age', () => {
  const lagAt = (minutes: number): string | undefined => {
    const reported = new Map<string, string | undefined>()
    const health = {
      failures: [],
      backlogs: [
        { name: 'idle', waitingSinceMs: undefined },
        { name: 'cold', waitingSinceMs: 0 },
      ],
    }
    reportArchiveAlarms(
      { report: (name, text) => void reported.set(name, text) },
      { get: () => ({ packAgeMs: 3_600_000 }) },
      health,
      minutes * 60_000,
    )
    return reported.get('archive_lag')
  }
  assert.equal(lagAt(65), undefined)
  assert.match(lagAt(66) ?? '', /^archive 'cold' is 66 minutes behind/)
})
