// SPDX-License-Identifier: Apache-2.0
// The PROXY protocol parser against the specification's cases, and against seeded mutations of them.
import assert from 'node:assert/strict'
import { isIP } from 'node:net'
import { it } from 'node:test'
import { type Endpoint, formatProxyHeader, PROXY_HEADER_BYTES_MAX, parseProxyHeader } from '#base/proxy/proxy-header'
import { SimRandom } from '../../../sim/world/random.ts'

const v1 = (line: string): Buffer => Buffer.from(`PROXY ${line}\r\n`)
const v2 = (commandAndFamily: string, body: string): Buffer =>
  Buffer.from(`0d0a0d0a000d0a515549540a${commandAndFamily}${(body.length / 2).toString(16).padStart(4, '0')}${body}`, 'hex')

const TCP4 = 'c0000201c0000202c350075b'
const V4 = { host: '192.0.2.1', port: 50000 }
const V6 = { host: '2001:db8::1', port: 50000 }
const LONGEST = `${'ffff:'.repeat(7)}ffff`

const VALID: readonly (readonly [Buffer, Endpoint | undefined])[] = [
  [v1('TCP4 192.0.2.1 192.0.2.2 50000 1883'), V4],
  [v1('TCP6 2001:0DB8:0:0:0:0:0:1 ::1 50000 1883'), V6],
  [v1('TCP6 ::ffff:192.0.2.1 ::1 50000 1883'), V4],
  [v1('UNKNOWN'), undefined],
  [v1(`UNKNOWN ${LONGEST} ${LONGEST} 65535 65535`), undefined],
  [Buffer.from(formatProxyHeader(V4)), V4],
  [Buffer.from(formatProxyHeader(V6)), V6],
  [v2('2111', TCP4), V4],
  [v2('2111', `${TCP4}0100046d717474040000`), V4],
  [v2('2121', `20010db8${'00'.repeat(11)}01${'00'.repeat(16)}c350075b`), V6],
  [v2('2000', ''), undefined],
  [v2('20ff', TCP4), undefined],
  [v2('2100', ''), undefined],
  [v2('2131', '00'.repeat(216)), undefined],
]

it('waits for the whole header, and leaves what follows it', () => {
  for (const [bytes, source] of VALID) {
    for (let end = 0; end < bytes.length; end++) assert.equal(parseProxyHeader(bytes.subarray(0, end)).kind, 'incomplete')
    for (const input of [bytes, Buffer.concat([bytes, bytes])])
      assert.deepEqual(parseProxyHeader(input), { kind: 'complete', length: bytes.length, source })
  }
})

it('rejects what the specification forbids', () => {
  const lines = [
    'TCP4 192.0.2.01 192.0.2.2 1 1',
    'TCP4 ::1 ::1 1 1',
    'TCP6 ::1 192.0.2.2 1 1',
    'TCP6 ::1 ::1 65536 1',
    'TCP6 ::1 ::1 01 1',
    'TCP6 ::1 ::1 1',
    'TCP6  ::1 ::1 1 1',
    'TCP6 ::1 ::1 1 1\n',
    'UDP6 ::1 ::1 1 1',
    `UNKNOWN ${'x'.repeat(92)}`,
  ]
  const oversized = v2('2111', '00'.repeat(PROXY_HEADER_BYTES_MAX)).subarray(0, 16)
  for (const bytes of [...lines.map(v1), ...['1111', '2211', '2141', '2113', '2121'].map((start) => v2(start, TCP4)), oversized])
    assert.equal(parseProxyHeader(bytes).kind, 'malformed', bytes.toString('hex'))
  for (const start of ['\x10', '\x16', '\0', 'G', 'PO', 'proxy ']) assert.equal(parseProxyHeader(Buffer.from(start)).kind, 'missing')
})

it('parses mutated headers within its limit, with the same result however they are split', () => {
  const random = new SimRandom(1)
  const input = random.bytes(PROXY_HEADER_BYTES_MAX)
  const kinds = new Set<string>()
  for (let round = 0; round < 20_000; round++) {
    const length = random.pick(VALID)[0].copy(input)
    for (let left = random.range(1, 3); left > 0; left--)
      input[random.range(0, length)] = random.chance(0.5) ? random.range(0, 255) : input.readUInt8(random.range(0, length))
    const whole = parseProxyHeader(input)
    const part = parseProxyHeader(input.subarray(0, random.range(0, 2 * length)))
    kinds.add(whole.kind)
    if (part.kind !== 'incomplete') assert.deepEqual(part, whole)
    if (whole.kind !== 'complete') continue
    assert.deepEqual(parseProxyHeader(input.subarray(0, whole.length)), whole)
    if (whole.source !== undefined) assert.ok(isIP(whole.source.host) !== 0 && whole.source.port <= 65535)
  }
  assert.deepEqual([...kinds].sort(), ['complete', 'malformed', 'missing'])
})

/** A view of `bytes` that counts every byte that is read, decoded or handed out as a slice. Any other access fails. */
function metered(bytes: Buffer, charge: (count: number) => void): Buffer {
  const charged = <T>(result: T, count: number): T => {
    charge(count)
    return result
  }
  const members: Readonly<Record<string, unknown>> = {
    length: bytes.length,
    readUInt8: (at: number) => charged(bytes.readUInt8(at), 1),
    readUInt16BE: (at: number) => charged(bytes.readUInt16BE(at), 2),
    subarray: (start: number, end: number) => charged(bytes.subarray(start, end), end - start),
    toString: (encoding: BufferEncoding, start: number, end: number) => charged(bytes.toString(encoding, start, end), end - start),
  }
  return new Proxy(bytes, { get: (_, key: string) => members[key] ?? charged(bytes.readUInt8(Number(key)), 1) })
}

it('does constant work, and makes its caller buffer a bounded amount, whatever a header announces', () => {
  const random = new SimRandom(2)
  const kinds = new Set<string>()
  for (let round = 0; round < 5_000; round++) {
    const input = Buffer.alloc(
      random.pick([random.range(1, 200), PROXY_HEADER_BYTES_MAX, 70_000]),
      random.pick([' ', ':', '1', '\r', '\0']),
    )
    const [header] = random.pick(VALID)
    header.copy(input, 0, 0, random.range(0, 2 * header.length))
    if (input.length >= 16 && random.chance(0.3)) input.writeUInt16BE(random.range(0, 0xffff), 14)
    let touched = 0
    const result = parseProxyHeader(
      metered(input, (count) => {
        touched += count
      }),
    )
    kinds.add(result.kind)
    assert.ok(touched <= 256, `round ${round} touched ${touched} bytes`)
    assert.ok(JSON.stringify(result).length <= 128, `round ${round} retains too much`)
    if (result.kind === 'incomplete') assert.ok(input.length < PROXY_HEADER_BYTES_MAX)
  }
  assert.equal(kinds.size, 4)
})
