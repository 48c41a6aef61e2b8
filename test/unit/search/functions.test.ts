// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { it } from 'node:test'
import { stringifyValue, valueOrUndefined } from '#base/value/json'
import { compileExpression, ExpressionFailure } from '../../../src/search/expression.ts'
import { recordOf } from '../connector/sink-record.ts'

// No result may depend on the machine's zone, so use one with daylight saving.
process.env['TZ'] = 'America/New_York'

const DEVICE = '{"n":7,"big":18446744073709551615,"ids":[9007199254740993,2],"gap":[1,null],"none":null,"o":{"t":21.0,"__proto__":1}}'

const evaluate = async (text: string, json = DEVICE): Promise<unknown> =>
  (await compileExpression(text))(recordOf('t', json, { json: valueOrUndefined(json) }))

/** Each expression gives the JSON, or fails with a reason that matches the pattern. */
async function expectResults(cases: Readonly<Record<string, string | RegExp>>): Promise<void> {
  for (const [text, expected] of Object.entries(cases)) {
    const result = await evaluate(text)
    if (typeof expected === 'string')
      assert.equal(result instanceof ExpressionFailure ? result.reason : stringifyValue(result), expected, text)
    else assert.match(result instanceof ExpressionFailure ? result.reason : '', expected, text)
  }
}

it('the examples of the manual hold, also in a search', async () => {
  const examples = readFileSync('docs/reference/functions.md', 'utf8').match(/^[^|\n]+ == .+$/gm) ?? []
  assert.ok(examples.length >= 6)
  for (const text of examples) assert.equal((await compileExpression(text, { isMemoryBounded: true }))(recordOf('t', '')), true, text)
})

it('numbers are read from bytes exactly, and malformed input is an error', () =>
  expectResults({
    '["be", "le", "be-swap", "le-swap"].map(o, hex.encode([hex.decode("0A0b0c0d").readUint(0, 4, o)].pack(4)))':
      '["0a0b0c0d","0d0c0b0a","0c0d0a0b","0b0a0d0c"]',
    'cel.bind(b, [-1, 4294967294].pack(4), [b.readInt(5, 3, "le"), b.readUint(0, 8), b.readInt(payload.n, 1)])':
      '[-65537,18446744073709551614,-2]',
    '[hex.decode("3ff8000000000000").readFloat(0, 8), math.isNaN(hex.decode("7fc00000").readFloat(0, 4))]': '[1.5,true]',
    'base64.encode(base64.decode("AP_-\\nAQ").slice(1, 3))': '"//4="',
    'base64.decode("AA==AA==")': /not base64/,
    'hex.decode("0x12")': /hex digits/,
    'b"abc".readInt(2, 2)': /readInt\(\): cannot read 2 bytes at offset 2 of 3/,
    '[65536].pack(2)': /65536/,
  }))

it('math keeps whole numbers exact, and payload numbers divisible', () =>
  expectResults({
    '[math.bitAnd(payload.n, 5) / 2, math.bitAnd(7, 5) / 2, math.least(payload.n, 5) / 2]': '[2.5,2,2.5]',
    '[math.bitXor(payload.big, 1), math.bitShiftRight(payload.big, 60), math.bitShiftLeft(1, payload.big)]': '[18446744073709551614,15,0]',
    '[math.round(-2.5), math.round(-0.004, 2), math.round(9.995, 2), math.floor(payload.big)]': '[-3,0,10,18446744073709551615]',
    '[payload.ids.sum(), [].sum(), math.greatest(payload.ids), math.abs(-payload.o.t)]': '[9007199254740995,0,9007199254740993,21.0]',
    'payload.gap.sum()': /found null/,
    'math.bitOr(payload.n / 2, 1)': /expected an integer/,
    'math.bitNot(payload.big + 1)': /64 bits/,
    '[9223372036854775807, 1].sum()': /overflow/,
  }))

it('replacing and merging take their arguments literally', () =>
  expectResults({
    '["a.b.c".replace(".", "$&"), "a.b.c".replace(".", "", 1), "😀b".replace("", "-", 2)]': '["a$&b$&c","ab.c","-😀-b"]',
    '{"t": 0, "k": 1}.merge(payload.o).merge({})': '{"t":21.0,"k":1,"__proto__":1}',
    'payload.ids.slice(0, 1)': '[9007199254740993]',
    'payload.ids.slice(1, 3)': /the end is 3/,
    '["ab"].map(hex, hex.replace("a", hex))': '["abb"]',
  }))

it('strings consist of code points', () =>
  expectResults({
    '["🔧ab".substring(1), "a🔧b".substring(1, 2), "🔧b".charAt(1), "🔧".charAt(1), "a🔧".reverse()]': '["ab","🔧","b","","🔧a"]',
    '["🔧a🔧a".indexOf("a"), "🔧a🔧a".indexOf("a", 2), "🔧a🔧a".lastIndexOf("a"), "🔧a🔧a".lastIndexOf("a", 2), "a".indexOf("a", 1)]':
      '[1,3,3,1,-1]',
    '["a🔧b".split(""), "🔧🔧b".split("", 2)]': '[["a","🔧","b"],["🔧","🔧b"]]',
    '["3 µs straße š".upperAscii(), "ÖL Ł".lowerAscii(), "\\u0085 a\\ufeff\\u3000".trim().size()]': '["3 µS STRAßE š","Öl Ł",2]',
    '["\\uffee" < "🔧", "a" < "ab", "b" <= "ab", "" >= ""]': '[true,true,false,true]',
    '[hex.encode(b"é\\xe9"), [1].map(x, string(b\'€\')), strings.quote("é\\t\\"")]': '["c3a9e9",["€"],"\\"é\\\\t\\\\\\"\\""]',
    '"🔧".substring(0, 2)': /must be from 0 to 1/,
    'string(hex.decode("b043"))': /not UTF-8/,
    'hex.decode("b043").string()': /not UTF-8/,
  }))

it('int() neither invents digits nor leaves its range, except for the integers of a payload', () =>
  expectResults({
    '[int(1152921504606846976.0), int(payload.big)]': '[1152921504606846976,18446744073709551615]',
    'int(1e19)': /overflow/,
    'int(9223372036854775808u)': /overflow/,
  }))

it('a string formats a list of values', () =>
  expectResults({
    '"%d%% %x %X %o %b".format([payload.n, payload.big, "é", 8, payload.n])': '"7% ffffffffffffffff C3A9 10 111"',
    '"%.1f %.0f %.2f %.2e %.1e".format([0.25, -3.5, payload.big, 9.999, 0.00012])': '"0.2 -4 18446744073709551615.00 1.00e+01 1.2e-04"',
    '"%s".format([{"b": payload.gap, "a": timestamp(10)}])': '"{a: 1970-01-01T00:00:10Z, b: [1, null]}"',
    '"%s %s".format([1])': /no value for clause 2/,
    '"%x".format([0.5])': /expected an integer/,
  }))

it('the time of the message decides in the hour that autumn repeats', async () => {
  const read = async (text: string, storedAt: string): Promise<unknown> => {
    const result = (await compileExpression(text, { timeZone: 'Europe/Berlin' }))(
      recordOf('t', { at: '2026-10-25T02:30:00' }, { timeMs: Date.parse(storedAt) }),
    )
    return result instanceof ExpressionFailure ? result.reason : result
  }
  const [summer, winter] = ['2026-10-25T00:30:00.000Z', '2026-10-25T01:30:00.000Z']
  for (const text of ['timestamp(payload.at)', 'timestamp(payload.at, timestamp)']) {
    assert.equal(await read(text, '2026-10-25T00:31:00Z'), summer)
    assert.equal(await read(text, '2026-10-25T01:29:00Z'), winter)
  }
  assert.match(String(await read('timestamp(payload.at)', '2026-10-25T06:00:00Z')), /occurs twice/)
  assert.equal(await read('timestamp(payload.at, timestamp)', '2026-10-25T06:00:00Z'), winter)
})

it('a missing or null argument gives no value', async () => {
  for (const text of ['math.round(payload.none)', 'payload.absent.sum()', 'timestamp(payload.none)'])
    assert.equal(await evaluate(text), undefined, text)
})

it('timestamp() reads times that have one meaning, and refuses the rest', async () => {
  const noon = '"2026-03-01T12:00:00.000Z"'
  const times = {
    '2026-03-01T13:00:00.123456789+01:00': '"2026-03-01T12:00:00.123Z"',
    '2026-03-01t12:00:00.99999999999999999999z': '"2026-03-01T12:00:00.999Z"',
    '2016-12-31T23:59:60Z': '"2017-01-01T00:00:00.000Z"',
    '0001-01-01 00:00:00-00:00': '"0001-01-01T00:00:00.000Z"',
    '2026-03-01T08:30:00-0330': noon,
    '2026-03-01 12:00:00 UTC': noon,
    'Sun, 01 Mar 2026 12:00:00 GMT': noon,
    '2026-03-01T12:00:00.000': /no UTC offset/,
    '2026-02-30T12:00:00Z': /not a valid/,
    '2026-03-01T12:00:00+24:00': /not a valid/,
    '01/03/2026 12:00:00 GMT': /not a valid/,
    'the sensor in hall number 7': /not a valid/,
  }
  for (const [text, expected] of Object.entries(times)) await expectResults({ [`timestamp("${text}")`]: expected })
})

it('a default zone applies only to times without an offset', async () => {
  const times = await compileExpression('[timestamp("2026-07-01T12:00:00"), timestamp("2026-07-01T10:00:00Z")]', {
    timeZone: 'Europe/Berlin',
  })
  assert.deepEqual([times.defects, times(recordOf('t', ''))], [[], Array(2).fill('2026-07-01T10:00:00.000Z')])
})

it('formats and accessors follow the named zone', () =>
  expectResults({
    'timestamp("3/1/26 12:05 am", "%m/%d/%y %I:%M %p", "-03:00")': '"2026-03-01T03:05:00.000Z"',
    'timestamp("20260329030000,5", "%Y%m%d%H%M%S,%f", "Europe/Berlin")': '"2026-03-29T01:00:00.500Z"',
    'timestamp("2026-03-29 02:30:00", "%F %T", "Europe/Berlin")': /does not exist/,
    'timestamp("2026-10-25 02:30:00", "%F %T", "Europe/Berlin")': /occurs twice/,
    'timestamp(0.25).format("%A %b %d %I%p %T.%f%:z %%F", "America/St_Johns")': '"Wednesday Dec 31 08PM 20:30:00.250-03:30 %F"',
    '[timestamp("2026-03-08T02:30:00Z").getHours("UTC"), timestamp("2026-07-01T00:00:00Z").getDayOfYear()]': '[2,181]',
    'duration("2h").getMinutes()': '120',
  }))

it('a call that can never work is reported when it is compiled', async () => {
  const defects = {
    'timestamp(payload.t, "%F %T")': /pass a time zone/,
    'timestamp(payload.t, "%T", "UTC")': /needs a year/,
    'timestamp(payload.t, "%F", "Berlin")': /time zone/,
    'timestamp(payload.t).format("yyyy-MM-dd")': /directives/,
    'timestamp(payload.t).format("%Q")': /%Q/,
    'payload.readInt(0, 16)': /size/,
    'payload.readInt(0, 2, "little")': /byte order/,
    'math.round(payload.t, -1)': /places/,
  }
  for (const [text, reason] of Object.entries(defects)) assert.match((await compileExpression(text)).defects.join(), reason, text)
  await assert.rejects(compileExpression('payload.t.round(1)'), /use math.round/)
})

it('every function is charged for the size of its input and output', async () => {
  const list = Array.from({ length: 5000 }, (_, at) => at)
  const json = JSON.stringify({ list, map: { ...list }, text: 'ab'.repeat(20_000), format: '%F'.repeat(500) })
  for (const call of [
    'payload.text.replace("a", payload.text)',
    'hex.decode(payload.text)',
    'base64.encode(b)',
    'payload.text.reverse()',
    'strings.quote(payload.text)',
    '"%s".format([payload.map])',
    'payload.list.sum()',
    'payload.list.pack(2)',
    'payload.list.slice(0, 5000)',
    'math.least(payload.list)',
    'payload.map.merge({})',
    'timestamp(x).format(payload.format)',
  ]) {
    const failure = await evaluate(`cel.bind(b, bytes(payload.text), payload.list.map(x, size([${call}])))`, json)
    assert.ok(failure instanceof ExpressionFailure && failure.isLimit, call)
  }
})
