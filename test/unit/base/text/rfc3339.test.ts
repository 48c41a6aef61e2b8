// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import fc from 'fast-check'
import { parseRfc3339 } from '#base/text/rfc3339'

it('an RFC 3339 time means what it means to Date, with any fraction and zone', () => {
  const date = fc.date({ min: new Date('0001-01-02'), max: new Date('9999-12-30'), noInvalidDate: true })
  const fraction = fc.string({ unit: fc.constantFrom(...'0123456789'), maxLength: 9 })
  const property = fc.property(date, fraction, fc.constantFrom('Z', 'z', '+00:00', '-08:00', '+05:45'), (time, digits, zone) => {
    const text = `${time.toISOString().slice(0, 19)}${digits === '' ? '' : '.'}${digits}${zone}`
    assert.equal(parseRfc3339(text), Date.parse(text), text)
  })
  fc.assert(property, { seed: 1, numRuns: 500 })
})

it('a malformed or impossible RFC 3339 time is refused', () => {
  for (const text of ['2026-02-29T09:30:00Z', '2026-13-01T09:30:00Z', '2026-01-31T24:00:00Z', '2026-01-31T09:30:00+24:00'])
    assert.equal(parseRfc3339(text), undefined, text)
  for (const end of ['', '.Z', '.0123456789Z', '+01', 'Z\n']) assert.equal(parseRfc3339(`2026-01-31T09:30:00${end}`), undefined, end)
})
