// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { deflateSync, gzipSync } from 'node:zlib'
import fc from 'fast-check'
import { runSync, type Sliced } from '#base/async/slicer'
import { matches } from '#base/topic-filter'
import { stringifyValue, valueOrUndefined } from '#base/value/json'
import { birthFiltersOf, birthTopicOf, type Decoded, definitionsOf, loadFormat } from '#schema'
import { times } from './languages.ts'
import { field, message } from './protobuf-wire.ts'
import { birthOf, INT16, type Metric, sparkplugPayload } from './sparkplug-fixture.ts'

const [cbor, sparkplug] = [await loadFormat('cbor'), await loadFormat('sparkplug')]
const topic = 'spBv1.0/g/DDATA/n/d'
const textOf = (decoded: Decoded): string => ('value' in decoded ? stringifyValue(decoded.value) : decoded.problem)
const fromCbor = (hex: string): string => textOf(runSync(cbor(Buffer.from(hex.replaceAll(' ', ''), 'hex'), { topic })))

function fromSparkplug(metrics: readonly Metric[], birth?: Buffer): string {
  const definitions = birth && runSync(definitionsOf(birth))
  return textOf(runSync(sparkplug(sparkplugPayload(metrics), { topic, definitions })))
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
    const decoded = runSync(decode(bytes, { topic, definitions: runSync(definitionsOf(bytes)) }))
    return 'problem' in decoded || valueOrUndefined(textOf(decoded)) !== undefined
  })
  fc.assert(property, { seed: 1, numRuns: 3000 })
})

const MINUS_TWO = 0xfffe
const DATA = sparkplugPayload([{ alias: 0, int: MINUS_TWO }])
const READING = [{ name: 'temp', type: 'Int16', value: -2, alias: 0 }]

/** The metrics, or the problem. */
function read(data: Buffer, birth?: Buffer, definitions = birth && runSync(definitionsOf(birth))) {
  const decoded = runSync(sparkplug(data, { topic, definitions }))
  return 'value' in decoded ? JSON.parse(stringifyValue(decoded.value)).metrics : decoded.problem
}

const metric = (...fields: readonly Buffer[]): Buffer => message(2, ...fields)
const envelope = (body: Buffer): Buffer => Buffer.concat([field(4, 'SPBV1.0_COMPRESSED'), field(5, body)])
const property = (key: string, ...value: readonly Buffer[]): Buffer => Buffer.concat([field(1, key), message(2, ...value)])

it('compressed births and data are read', () => {
  const algorithm = metric(field(1, 'algorithm'), field(4, 12), field(15, 'GZIP'))
  const gzip = (bytes: Buffer): Buffer => Buffer.concat([algorithm, envelope(gzipSync(bytes))])
  for (const pack of [gzip, (bytes: Buffer) => envelope(deflateSync(bytes))])
    assert.deepEqual(read(pack(DATA), pack(birthOf('temp'))), READING)
  assert.equal(read(metric(field(1, 'mode'), field(4, 12), field(15, 'SPBV1.0_COMPRESSED')))[0].name, 'mode')
})

it('compression that is corrupt, repeated or too large is an error', () => {
  assert.match(read(envelope(DATA)), /neither gzip nor zlib/)
  assert.match(read(envelope(gzipSync(DATA).subarray(0, -9))), /neither gzip nor zlib/)
  assert.match(read(envelope(gzipSync(envelope(gzipSync(DATA))))), /compressed twice/)
  const bomb = envelope(gzipSync(Buffer.alloc(17 * 1024 * 1024)))
  assert.match(read(bomb), /after decompression/)
  assert.equal(runSync(definitionsOf(bomb)), '[]')
})

it('properties and parameters take their types from the birth', () => {
  const nested = (...value: readonly Buffer[]) => property('limits', message(9, property('low', ...value)))
  const birth = Buffer.concat([
    metric(field(1, 'Motor'), field(4, 19), message(18, message(3, field(1, 'bias'), field(2, INT16)), field(5, 1))),
    metric(field(1, 'motor'), field(2, 1), field(4, 19), message(9, nested(field(1, INT16))), message(18, field(4, 'Motor'))),
  ])
  const properties = message(9, nested(field(3, MINUS_TWO)), property('Quality', field(3, 192)), property('unit', field(8, 'rpm')))
  const template = message(18, message(3, field(1, 'bias'), field(3, MINUS_TWO)), field(4, 'Motor'))
  const [motor] = read(metric(field(2, 1), properties, template), birth)
  assert.deepEqual(motor.value.parameters, [{ name: 'bias', type: 'Int16', value: -2 }])
  assert.deepEqual(motor.properties, {
    limits: { type: 'PropertySet', value: { low: { type: 'Int16', value: -2 } } },
    Quality: { type: 'Int32', value: 192 },
    unit: { type: 'String', value: 'rpm' },
  })
})

it('a value without any stated type is read only if it has one meaning', () => {
  const withProperty = (value: number) => read(metric(field(2, 0), message(9, property('p', field(3, value)))), birthOf('temp'))
  assert.deepEqual(withProperty(7)[0].properties, { p: { type: 'Unknown', value: 7 } })
  assert.match(withProperty(MINUS_TWO), /data type of 'p' is unknown/)
  assert.deepEqual(read(metric(field(1, 'Node Control/Rebirth'), field(14, 1))), [
    { name: 'Node Control/Rebirth', type: 'Boolean', value: true },
  ])
  assert.match(read(metric(field(1, 'temp'), field(10, MINUS_TWO))), /request a rebirth/)
})

it('a bad metric in a birth leaves the others defined', () => {
  const named = Buffer.concat([field(1, 'bad'), field(2, 1)])
  const mistakes = [
    metric(named, field(4, 99)),
    metric(named),
    metric(named, field(4, 12), field(15, Buffer.of(0xb0))),
    metric(named, field(4, 23), field(16, Buffer.of(1))),
    metric(named, field(4, INT16), message(9, field(1, 'key without a value'))),
    metric(field(1, Buffer.of(0xff))),
    metric(Buffer.of(0x0a, 0x7f)),
  ]
  for (const mistake of mistakes) assert.deepEqual(read(DATA, Buffer.concat([mistake, birthOf('temp')])), READING, mistake.toString('hex'))
  assert.match(read(sparkplugPayload([{ alias: 1, int: 1 }]), mistakes[0]), /data type of 'bad' is unknown/)
})

it('stored definitions of four elements apply', () => assert.deepEqual(read(DATA, undefined, '[["temp","0","Int16",[]]]'), READING))

it('a large birth is decoded and remembered, in slices', () => {
  const count = 40_000
  const metrics = times(count, (alias) => ({ name: `Area/Line/Machine/Tag ${alias}`, alias, type: INT16, int: 1 }))
  const birth = Buffer.concat([field(1, 5), sparkplugPayload(metrics), field(3, 0)])
  assert.ok(birth.length > 1024 * 1024)
  const sliced = <Result>(work: Sliced<Result>): Result => {
    for (let slices = 0, step = work.next(); ; slices++, step = work.next())
      if (step.done) return slices > 50 ? step.value : assert.fail(`${slices} slices`)
  }
  const [last] = read(sparkplugPayload([{ alias: count - 1, int: 1 }]), undefined, sliced(definitionsOf(birth)))
  assert.equal(last.name, metrics.at(-1)?.name)
  const expected = metrics.map(({ name, alias }) => ({ name, type: 'Int16', value: 1, alias }))
  assert.equal(JSON.stringify(sliced(sparkplug(birth, { topic }))), JSON.stringify({ value: { timestamp: 5, metrics: expected, seq: 0 } }))
})
