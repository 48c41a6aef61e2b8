// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import fc from 'fast-check'
import { matches } from '#base/topic-filter'
import { stringifyValue, valueOrUndefined } from '#base/value/json'
import { birthFiltersOf, birthTopicOf, type Decoded, definitionsOf, loadFormat } from '#schema'
import { birthOf, INT16, type Metric, sparkplugPayload } from './sparkplug-fixture.ts'

const [cbor, sparkplug] = [await loadFormat('cbor'), await loadFormat('sparkplug')]
const topic = 'spBv1.0/g/DDATA/n/d'
const textOf = (decoded: Decoded): string => ('value' in decoded ? stringifyValue(decoded.value) : decoded.problem)
const fromCbor = (hex: string): string => textOf(cbor(Buffer.from(hex.replaceAll(' ', ''), 'hex'), { topic }))

function fromSparkplug(metrics: readonly Metric[], birth?: Buffer): string {
  const definitions = birth && definitionsOf(sparkplug(birth, { topic: 'spBv1.0/g/DBIRTH/n/d' }))
  return textOf(sparkplug(sparkplugPayload(metrics), { topic, definitions }))
}

it('CBOR values are exact', () => {
  const values = {
    '82 1bffffffffffffffff 3bffffffffffffffff': '[18446744073709551615,-18446744073709551616]',
    '82 c3 49010000000000000001 c4 82 21 190866': '[-18446744073709551618,21.50]',
    '84 f93e00 fa4f800000 f97e00 f7': '[1.5,4294967296,"NaN",null]',
    'c1 f9be00': '"1969-12-31T23:59:58.5Z"',
    'd9d9f7 bf 21 9f 7f 6161 62c3a4 ff 5f 4101 4102 ff ff ff': '{"-2":["aä","AQI="]}',
    'a1 695f5f70726f746f5f5f a0': '{"__proto__":{}}',
  }
  for (const [hex, json] of Object.entries(values)) assert.equal(fromCbor(hex), json)
})

it('CBOR that is malformed, ambiguous or too costly is refused', () => {
  const problems = {
    '9a ffffffff 01': /not enough data/,
    '01 01': /bytes follow/,
    '81 ff': /break/,
    '61 ff': /UTF-8/,
    'a2 01 00 6131 00': /twice/,
    'd819 00': /tag 25/,
    ['81'.repeat(5000)]: /nested deeper/,
    ['c0'.repeat(5000)]: /nested deeper/,
    [`9f${'80'.repeat(400_000)}ff`]: /limit/,
    [`c2 590100 ${'ff'.repeat(256)}`]: /more than 128 bytes/,
  }
  for (const [hex, problem] of Object.entries(problems)) assert.match(fromCbor(hex), problem)
})

it('Sparkplug values follow their data type', () => {
  const values: readonly (readonly [Metric, unknown])[] = [
    [{ type: 1, int: 0xfe }, -2],
    [{ type: 1, int: 0xfffffffe }, -2],
    [{ type: 3, int: 0x80000000 }, -(2 ** 31)],
    [{ type: 7, int: 0xfffffffe }, 2 ** 32 - 2],
    [{ type: 23, hex: 'feff0001' }, [-2, 256]],
    [{ type: 30, hex: '6666aa41' }, [21.3]],
    [{ type: 32, hex: '03000000df' }, [true, true, false]],
    [{ type: 33, hex: '610000' }, ['a', '']],
  ]
  for (const [metric, value] of values) assert.deepEqual(JSON.parse(fromSparkplug([{ name: 'm', ...metric }])).metrics[0].value, value)
  assert.match(fromSparkplug([{ name: 'm', type: 32, hex: 'ffffffff00' }]), /ends too early/)
})

const MOTOR = sparkplugPayload([{ name: 'motor', alias: 0, type: 19, members: [{ name: 'rpm', type: INT16, int: 1 }] }])

it('a birth supplies names and types, also within a template', () => {
  const { name, value } = JSON.parse(fromSparkplug([{ alias: 0, members: [{ name: 'rpm', int: 0xffff }] }], MOTOR)).metrics[0]
  assert.deepEqual([name, value.metrics], ['motor', [{ name: 'rpm', type: 'Int16', value: -1 }]])
})

it('an alias is never guessed, and cannot inflate a payload without bound', () => {
  const data = { alias: 0, int: 1 }
  assert.match(fromSparkplug([data]), /no earlier birth of this session is stored on spBv1.0\/g\/DBIRTH\/n\/d/)
  assert.match(fromSparkplug([data], Buffer.concat([birthOf('a'), birthOf('b')])), /alias 0 is unknown/)
  assert.match(fromSparkplug(Array(1000).fill(data), birthOf('a'.repeat(100_000))), /limit/)
})

it('the birth filters of a filter cover the births of its messages', () => {
  const topics = { 'spBv1.0/#': topic, '+/+/DDATA/#': topic, 'spBv1.0/g/+/n/d': topic, '+/spBv1.0/+/NCMD/n': 'site/spBv1.0/g/NCMD/n' }
  for (const [filter, data] of Object.entries(topics))
    assert.ok(
      birthFiltersOf(filter).some((births) => matches(births, birthTopicOf(data) ?? '')),
      filter,
    )
})

it('a corrupt payload gives valid JSON or a problem, and never throws', () => {
  const samples = [
    [cbor, Buffer.from('a30182c48221190866c1f9be00027f6161ff03c2420102', 'hex')],
    [sparkplug, MOTOR],
  ] as const
  const edits = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 })
  const property = fc.property(fc.constantFrom(...samples), edits, ([decode, sample], changes) => {
    const bytes = Buffer.from(sample)
    for (const [at, byte] of changes) bytes[at % bytes.length] = byte
    const decoded = decode(bytes, { topic })
    return 'problem' in decoded || valueOrUndefined(textOf(decoded)) !== undefined
  })
  fc.assert(property, { seed: 1, numRuns: 3000 })
})
