// SPDX-License-Identifier: Apache-2.0
// The reader as a parser of a byte stream: order, splits, limits, pauses.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bytesOf, CONNECT, connected, packet, type Recorded, Recorder, refusal, section, text } from '../recorder.ts'

/** One of each packet that a client of the version sends. */
function conversation(version: 3 | 4 | 5): Buffer {
  const none = version === 5 ? '00' : ''
  const packets = [
    packet(0x82, '0001', none, text('a/+'), '01', text('b'), '02'),
    packet(0x30, text('a/b'), none, text('hello')),
    packet(0x33, text('a/é'), '0002', none, '70'.repeat(300)),
    packet(0x34, text('a/b'), '0003', none),
    packet(0x62, '0003'),
    packet(0x40, '0004'),
    packet(0x50, '0005'),
    packet(0x70, '0005'),
    packet(0xa2, '0006', none, text('b')),
    packet(0xc0),
  ]
  if (version === 5) {
    packets.push(packet(0x31, text(''), section('23 0001', '02 00000009', '01 01', `26${text('k')}${text('v')}`), '70'))
    packets.push(packet(0x40, '0007 10', section(`1f${text('r')}`)), packet(0xf0, '19', section(`15${text('m')}`)))
  }
  packets.push(packet(0xe0))
  return Buffer.concat([CONNECT[version], ...packets.map(bytesOf)])
}

const kinds = (calls: readonly Recorded[]): string[] => calls.map(({ call }) => call)

test('A stream parses the same however it is split', () => {
  for (const version of [3, 4, 5] as const) {
    const stream = conversation(version)
    const whole = new Recorder()
    whole.reader.push(Buffer.from(stream))
    assert.equal(whole.calls.length, version === 5 ? 15 : 12)
    assert.ok(!kinds(whole.calls).includes('malformed'))
    for (let cut = 0; cut <= stream.length; cut++) {
      const split = new Recorder()
      split.reader.push(Buffer.from(stream.subarray(0, cut)))
      split.reader.push(Buffer.from(stream.subarray(cut)))
      assert.deepEqual(split.calls, whole.calls, `version ${version} cut at ${cut}`)
    }
    for (const size of [1, 2, 3, 5, 7, 64]) {
      const split = new Recorder()
      for (let at = 0; at < stream.length; at += size) split.reader.push(Buffer.from(stream.subarray(at, at + size)))
      assert.deepEqual(split.calls, whole.calls, `version ${version} in pieces of ${size}`)
    }
  }
})

test('A stream parses the same when the reader pauses after every packet, at every split', () => {
  const stream = conversation(5)
  const whole = new Recorder()
  whole.reader.push(Buffer.from(stream))
  for (const size of [1, 3, 50, stream.length]) {
    const paused = new Recorder()
    let waiting = false
    paused.after = () => {
      paused.reader.pause()
      waiting = true
    }
    for (let at = 0; at < stream.length; at += size) {
      const chunk = Buffer.from(stream.subarray(at, at + size))
      paused.reader.push(chunk)
      // The next read of any socket goes into the same memory.
      chunk.fill(0xee)
      // Every second chunk comes while the reader is still paused.
      if (at % (2 * size) === 0) continue
      while (waiting) {
        waiting = false
        const before = paused.calls.length
        paused.reader.resume()
        assert.ok(paused.calls.length <= before + 1, 'one packet for each resume')
      }
    }
    while (waiting) {
      waiting = false
      paused.reader.resume()
    }
    assert.deepEqual(paused.calls, whole.calls, `pieces of ${size}`)
    assert.ok(paused.reader.carriedBytes <= 1024, 'nothing large is kept')
  }
})

test('A stream parses the same when every PUBLISH is held, at every split', () => {
  const stream = conversation(5)
  const whole = new Recorder()
  whole.reader.push(Buffer.from(stream))
  for (let size = 1; size <= stream.length; size++) {
    const held = new Recorder()
    const publishes = (): number => held.calls.filter(({ call }) => call === 'publish').length
    held.after = () => held.reader.holdPublishes()
    for (let at = 0; at < stream.length; at += size) {
      const chunk = Buffer.from(stream.subarray(at, at + size))
      const before = publishes()
      held.reader.push(chunk)
      assert.equal(publishes(), before)
      chunk.fill(0xee)
      // Every second chunk comes while a PUBLISH may still be held.
      if (at % (2 * size) === 0) continue
      while (held.reader.isPaused) held.reader.releasePublishes()
    }
    while (held.reader.isPaused) held.reader.releasePublishes()
    assert.deepEqual(held.calls, whole.calls, `pieces of ${size}`)
  }
})

test('A reader that is paused while it holds a PUBLISH stays paused when that is released', () => {
  const recorder = connected(4)
  recorder.reader.holdPublishes()
  recorder.reader.push(bytesOf(packet(0x30, text('t'))))
  recorder.reader.pause()
  recorder.reader.releasePublishes()
  assert.deepEqual(recorder.calls, [])
  recorder.reader.resume()
  assert.deepEqual(kinds(recorder.calls), ['publish'])
})

test('Resuming from inside a packet handler continues the same parse loop', () => {
  const recorder = new Recorder()
  recorder.after = () => {
    recorder.reader.pause()
    recorder.reader.resume()
  }
  recorder.reader.push(conversation(4))
  assert.equal(recorder.calls.length, 12)
  const split = new Recorder()
  split.after = recorder.after
  const stream = conversation(4)
  for (let at = 0; at < stream.length; at += 5) split.reader.push(Buffer.from(stream.subarray(at, at + 5)))
  assert.deepEqual(split.calls, recorder.calls)
})

test('No packet after CONNECT is dispatched until CONNECT is answered', () => {
  const recorder = new Recorder()
  recorder.after = ({ call }) => call === 'connect' && recorder.reader.pause()
  recorder.reader.push(conversation(4))
  assert.deepEqual(kinds(recorder.calls), ['connect'])
  recorder.reader.resume()
  assert.equal(recorder.calls.length, 12)
})

test('A suspended reader buffers past the limit, and unsuspending does not undo a pause', () => {
  const { reader, calls } = connected(4, { keptSizeMax: 2 })
  const pings = Buffer.from('c000c000c000', 'hex')
  reader.suspend()
  reader.push(pings)
  assert.equal(calls.length, 0)
  reader.unsuspend()
  assert.equal(calls.length, 3)
  reader.suspend()
  reader.push(pings)
  reader.pause()
  reader.unsuspend()
  assert.equal(calls.length, 3)
})

test('A large UNSUBSCRIBE is decoded in slices, ahead of the packets behind it', () => {
  const filters = Array.from({ length: 60 }, (_, at) => text(`${at}/${'a'.repeat(60_000)}`))
  const stream = bytesOf(`${packet(0xa2, '0001', ...filters)}c000`)
  const unsliced = connected(4)
  unsliced.reader.push(stream)
  assert.deepEqual(kinds(unsliced.calls), ['unsubscribe', 'pingreq'])
  for (const chunkSize of [65_536, stream.length]) {
    const recorder = connected(4)
    const { reader, calls } = Object.assign(recorder, { onDecodeSlice: () => recorder.reader.suspend() })
    for (let at = 0; at < stream.length; at += chunkSize) {
      const chunk = Buffer.from(stream.subarray(at, at + chunkSize))
      reader.push(chunk)
      chunk.fill(0)
    }
    for (let slice = 0; slice < 3; slice++) {
      assert.equal(calls.length, 0)
      reader.unsuspend()
    }
    assert.deepEqual(calls, unsliced.calls)
  }
})

test('A paused reader buffers a bounded number of bytes', () => {
  const recorder = connected(4, { keptSizeMax: 1000 })
  recorder.reader.pause()
  for (let sent = 0; sent < 1000; sent += 10) recorder.reader.push(Buffer.from('c000c000c000c000c000', 'hex'))
  assert.equal(recorder.calls.length, 0)
  recorder.reader.push(Buffer.from('c0', 'hex'))
  assert.deepEqual(recorder.calls.map(refusal), [0x97])
  assert.equal(recorder.reader.carriedBytes, 0)
})

test('A pause within a large packet does not count the bytes already buffered', () => {
  const recorder = connected(4, { keptSizeMax: 10 })
  const large = bytesOf(packet(0x30, text('t'), '00'.repeat(5000)))
  recorder.reader.push(large.subarray(0, 4000))
  recorder.reader.pause()
  recorder.reader.push(large.subarray(4000, 4008))
  recorder.reader.resume()
  recorder.reader.push(large.subarray(4008))
  assert.deepEqual(kinds(recorder.calls), ['publish'])
})

test('No packet is dispatched after stop, in the same chunk or later', () => {
  const recorder = new Recorder()
  recorder.after = () => recorder.calls.length === 3 && recorder.reader.stop()
  recorder.reader.push(conversation(4))
  recorder.reader.push(Buffer.from('c000', 'hex'))
  recorder.reader.resume()
  assert.equal(recorder.calls.length, 3)
})

test('No packet is dispatched after a parse error', () => {
  const recorder = connected(4)
  recorder.reader.push(Buffer.from('c000f000c000', 'hex'))
  recorder.reader.push(Buffer.from('c000', 'hex'))
  assert.deepEqual(kinds(recorder.calls), ['pingreq', 'malformed'])
})

test('[MQTT-3.1.0-1] the first packet is CONNECT, which its first byte shows', () => {
  for (let first = 0; first < 256; first++) {
    if (first === 0x10) continue
    const recorder = new Recorder()
    recorder.reader.push(Buffer.from([first]))
    assert.deepEqual(recorder.calls.map(refusal), [0x82], first.toString(16))
    assert.equal(recorder.reader.version, 0)
    assert.equal(recorder.reader.carriedBytes, 0)
  }
})

test('[MQTT-3.1.0-2] a second CONNECT is a protocol error', () => {
  const recorder = connected(5)
  recorder.reader.push(Buffer.from(CONNECT[5]))
  assert.deepEqual(recorder.calls.map(refusal), [0x82])
})

test('Packets that only servers send, and reserved types, are refused by their first byte', () => {
  const expected = { 0: 0x81, 32: 0x82, 144: 0x82, 176: 0x82, 208: 0x82, 17: 0x81, 248: 0x81 }
  for (const [first, code] of Object.entries(expected)) {
    const recorder = connected(5)
    recorder.reader.push(Buffer.from([Number(first)]))
    assert.deepEqual(recorder.calls.map(refusal), [code], first)
  }
})

test('A packet over the limit is refused by its header, before its bytes', () => {
  const limits = { packetSizeMax: 200 }
  // 200 bytes: type, two bytes of length, 197 of body.
  const exact = connected(4, limits)
  exact.reader.push(bytesOf(packet(0x30, text('t'), '00'.repeat(194))))
  assert.deepEqual(kinds(exact.calls), ['publish'])
  const over = connected(4, limits)
  over.reader.push(Buffer.from([0x30, 0xc6, 0x01]))
  assert.deepEqual(over.calls.map(refusal), [0x95])
  assert.equal(over.reader.carriedBytes, 0)
})

test('Input before CONNECT is limited to the maximum CONNECT size', () => {
  const recorder = new Recorder({ packetSizeMax: 10_000_000 })
  recorder.reader.push(Buffer.from([0x10]))
  recorder.reader.push(Buffer.from([0xff, 0xff]))
  assert.ok(recorder.reader.carriedBytes <= 256)
  recorder.reader.push(bytesOf(`7f ${text('MQTT')} 05 02 00`))
  assert.deepEqual(recorder.calls.map(refusal), [0x95])
})

test('A slowly sent large packet uses memory for the bytes received, not its declared size', () => {
  const recorder = connected(4)
  recorder.reader.push(Buffer.from([0x30, 0xf0, 0xff, 0x3f]))
  for (let sent = 4; sent < 100_000; sent++) {
    recorder.reader.push(Buffer.from([0x61]))
    if (sent % 997 === 0) assert.ok(recorder.reader.carriedBytes <= Math.max(256, 2 * sent + 2), `after ${sent} bytes`)
  }
  assert.equal(recorder.calls.length, 0)
})

test('A large packet is collected in a buffer of its own size, after one smaller one', () => {
  const recorder = connected(4)
  const packet = Buffer.concat([bytesOf(`30 80 80 10 ${text('t')}`), Buffer.alloc(256 * 1024 - 3)])
  const capacities = new Set<number>()
  for (let at = 0; at < packet.length; at += 64 * 1024) {
    recorder.reader.push(packet.subarray(at, at + 64 * 1024))
    capacities.add(recorder.reader.carriedBytes)
  }
  assert.deepEqual([...capacities], [128 * 1024, packet.length, 0])
  assert.equal(recorder.calls.length, 1)
})

test('3.1 allows DUP on PUBREL, SUBSCRIBE and UNSUBSCRIBE, which are sent again there; 3.1.1 and 5 do not', () => {
  const packets = [packet(0x6a, '0001'), packet(0x8a, '0001', text('a'), '00'), packet(0xaa, '0001', text('a'))].map(bytesOf)
  const recorder = connected(3)
  for (const bytes of packets) recorder.reader.push(Buffer.from(bytes))
  assert.deepEqual(kinds(recorder.calls), ['ack', 'subscribe', 'unsubscribe'])
  for (const version of [4, 5] as const) {
    for (const bytes of packets) {
      const strict = connected(version)
      strict.reader.push(Buffer.from(bytes))
      assert.deepEqual(strict.calls.map(refusal), [0x81])
    }
  }
  const wrong = connected(3)
  wrong.reader.push(bytesOf(packet(0x4a, '0001')))
  assert.deepEqual(wrong.calls.map(refusal), [0x81], 'PUBACK is never sent again')
})

test('The remaining length has at most four bytes', () => {
  const recorder = connected(4)
  recorder.reader.push(Buffer.from([0x30, 0xff, 0xff, 0xff, 0xff]))
  assert.deepEqual(recorder.calls.map(refusal), [0x81])
  const dripped = connected(4)
  for (const byte of [0x30, 0x80, 0x80, 0x80, 0x80]) dripped.reader.push(Buffer.from([byte]))
  assert.deepEqual(dripped.calls.map(refusal), [0x81])
})

test('[MQTT-1.5.5-1] a remaining length is in its shortest form in MQTT 5; 3.x does not ask for it', () => {
  const padded = Buffer.from('c08000', 'hex')
  const recorder4 = connected(4)
  recorder4.reader.push(Buffer.from(padded))
  assert.deepEqual(kinds(recorder4.calls), ['pingreq'])
  const recorder5 = connected(5)
  recorder5.reader.push(Buffer.from(padded))
  assert.deepEqual(recorder5.calls.map(refusal), [0x81])
  for (const version of [4, 5] as const) {
    const connect = CONNECT[version]
    const recorder = new Recorder()
    recorder.reader.push(Buffer.concat([Buffer.from([0x10, (connect[1] as number) | 0x80, 0]), connect.subarray(2)]))
    assert.equal(refusal(recorder.calls[0]), version === 5 ? 0x81 : undefined)
  }
})

test('An oversized CONNECT is refused as soon as its protocol version is known', () => {
  const recorder = new Recorder()
  const beginning = bytesOf(`10 ffffff7f ${text('MQTT')} 05 02`)
  for (const byte of beginning.subarray(0, -1)) recorder.reader.push(Buffer.of(byte))
  assert.deepEqual(recorder.calls, [])
  recorder.reader.push(Buffer.alloc(100, beginning.subarray(-1)))
  assert.deepEqual([recorder.calls.map(refusal), recorder.reader.version], [[0x95], 5])
})

test('The largest possible CONNECT, with every field at 64 KiB, is accepted', () => {
  const longest = text('x'.repeat(65_535))
  const recorder = new Recorder()
  recorder.reader.push(bytesOf(packet(0x10, text('MQTT'), '04 c6 0000', longest, longest, longest, longest, longest)))
  assert.deepEqual(kinds(recorder.calls), ['connect'])
})

test('Packet fields stay valid after the input chunk is reused', () => {
  const recorder = new Recorder()
  const chunk = bytesOf(
    packet(0x10, text('MQTT'), '05 c6 0000 00', text('c'), section(`03${text('t')}`), text('w'), text('gone'), text('u'), text('p')),
  )
  recorder.reader.push(chunk)
  chunk.fill(0xff)
  const [call] = recorder.calls
  assert.ok(call?.call === 'connect')
  assert.deepEqual(call.packet.will?.payload, Buffer.from('gone'))
  assert.deepEqual(call.packet.will?.headers, bytesOf(`03${text('t')}`))
  assert.deepEqual(call.packet.password, Buffer.from('p'))
})
