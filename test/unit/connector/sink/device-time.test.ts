// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { epochNanoseconds, plainMilliseconds } from '../../../../src/connector/sink/device-time.ts'

it('the fast path agrees with the exact one, or leaves the value to it', () => {
  const fractions = ['', '.1', '.123', '.1234', '.123456', '.123456789']
  const texts = fractions.flatMap((fraction) => ['Z', 'z', '+01:00', '-0130', ''].map((zone) => `2026-01-31T09:30:00${fraction}${zone}`))
  const counts = [0, 1e9, 1e10, 1e12, 1e13, 1e15].flatMap((count) => [count - 1, count, count + 0.5, -count])
  for (const unit of [undefined, 's', 'ms', 'us', 'ns'] as const) {
    for (const value of [...texts, ...counts, '1769851800', null]) {
      const ms = plainMilliseconds(value, unit)
      if (ms !== undefined) assert.equal(BigInt(ms) * 1_000_000n, epochNanoseconds(value, unit), `${value} in ${unit}`)
    }
  }
  for (const value of ['2026-01-31T09:30:00Z', '2026-01-31T10:30:00.000+01:00', 1_769_851_800, 1_769_851_800_000])
    assert.equal(plainMilliseconds(value), 1_769_851_800_000)
})
