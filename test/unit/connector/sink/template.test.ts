// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import fc from 'fast-check'
import { RecordError } from '../../../../src/connector/sink/record-error.ts'
import { fillTemplate, parseTemplate, TEMPLATE, textOf, valueAt } from '../../../../src/connector/sink/template.ts'
import { recordOf } from '../sink-record.ts'

const RECORD = recordOf(
  'plant/7/temp',
  { temp: 21.5, tags: ['a', 'b'], room: null },
  { properties: { userProperties: [['unit', '°C']] }, fields: { warm: true } },
)

it('each placeholder expands to a part of the record', () => {
  const values = Object.entries({
    '${id}': RECORD.id,
    '${topic}': 'plant/7/temp',
    '${topic.1}': '7',
    '${payload.temp}': 21.5,
    '${payload.tags.1}': 'b',
    '${payload.room}': null,
    '${time}': '2026-01-31T09:30:00.000Z',
    '${timestamp}': Date.UTC(2026, 0, 31, 9, 30),
    '${qos}': 1,
    '${properties.unit}': '°C',
    '${fields.warm}': true,
  })
  for (const [text, value] of values) assert.deepEqual(valueAt(parseTemplate(text).places[0] ?? [], RECORD), value, text)
})

it('inherited object properties are not part of a record', () => {
  for (const text of ['${payload.constructor}', '${payload.__proto__.x}', '${fields.toString}', '${payload.temp.toFixed}'])
    assert.equal(valueAt(parseTemplate(text).places[0] ?? [], RECORD), undefined, text)
})

it('text around placeholders is unchanged', () => {
  assert.equal(fillTemplate(parseTemplate('a ${topic.0}$b {${payload.temp}}'), RECORD, textOf), 'a plant$b {21.5}')
})

it('a placeholder that can never have a value is rejected at definition', () => {
  for (const text of ['${temp}', '${}', '${payload..a}', '${constructor}'])
    assert.throws(() => parseTemplate(text), /is unknown: a placeholder/)
})

it('binary data stays binary', () => {
  const bytes = Buffer.of(0xff, 0x00)
  assert.equal(valueAt(['payload'], recordOf('t', bytes)), bytes)
  assert.equal(valueAt(['payload'], recordOf('t', 'grüße')), 'grüße')
})

it('brackets take an index or a quoted key, and still find keys that contain brackets', () => {
  const record = recordOf('a/b', { s: { 'PM2.5': 7.1 }, r: [[1]], 'flat[0]': 2, 'p[kW]': 3 })
  const template = parseTemplate('${payload.s["PM2.5"]} ${payload[\'r\'][0].0} ${payload.flat[0]} ${payload.p[kW]} ${topic[1]}')
  assert.equal(fillTemplate(template, record, textOf), '7.1 1 2 3 b')
})

it('a member of an unparsable payload and unbounded growth are errors of the record', () => {
  assert.throws(() => valueAt(['payload', 'a'], recordOf('t', '{"a":1,"b":NaN}')), RecordError)
  assert.throws(() => fillTemplate(parseTemplate('${payload}'.repeat(1000)), recordOf('t', 'x'.repeat(100_000)), textOf), /limit of twice/)
})

it('fuzz: any text is refused or gives a template of proportional size', () => {
  const tokens = fc.constantFrom(...'${ ${payload ${topic ${fields } } } { . [ ] " [0] ["temp"] .tags .__proto__ $'.split(' '))
  const property = fc.property(fc.array(tokens, { maxLength: 12 }), (parts) => {
    const text = parts.join('')
    const { data, error } = TEMPLATE.safeParse(text)
    if (data === undefined) return assert.match(error.message, /is unknown: a placeholder/)
    assert.equal(data.texts.join(''), text.replaceAll(/\$\{[^{}]*\}/g, ''))
    assert.ok(data.places.flat().length <= text.length)
    assert.ok(fillTemplate(data, RECORD, textOf).length <= text.length + data.places.length * RECORD.payload.length)
  })
  fc.assert(property, { seed: 1, numRuns: 2000 })
})
