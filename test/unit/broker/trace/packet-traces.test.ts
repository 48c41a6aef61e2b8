// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import fc from 'fast-check'
import { AllNodes } from '#server'
import { traceRoute } from '../../../../src/broker/admin/trace-admin.ts'
import { type PacketSummary, PacketTraces, type Tap, type TracedConnection } from '../../../../src/broker/trace/packet-traces.ts'
import { summarizePackets } from '../../../../src/protocol/mqtt/codec/index.ts'
import { HandClock } from '../../hand-clock.ts'

const PINGREQ = Buffer.from([0xc0, 0])

class Connection implements TracedConnection {
  readonly remote = '192.0.2.1:4711'
  readonly clientId: string
  received: Tap | undefined

  constructor(clientId: string) {
    this.clientId = clientId
  }

  get isTapped(): boolean {
    return this.received !== undefined
  }

  read(packets: Buffer, see: (packet: PacketSummary) => void): void {
    summarizePackets(packets, 5, see)
  }

  tap(received: Tap | undefined): void {
    this.received = received
  }

  topicOf(): undefined {
    return undefined
  }
}

describe('a trace', () => {
  it('attaches to matching connections, and detaches when its duration ends', async () => {
    const clock = new HandClock()
    const traces = new PacketTraces(clock)
    const [traced, other] = [new Connection('a'), new Connection('b')]
    const route = traceRoute(new AllNodes(1, clock), traces, () => [traced, other], clock, ['mqtt'])()
    const caller = { name: 'ann', role: 'operator', address: '', login: 'password' } as const
    const packets = (await route.handle({ params: {}, query: { clientId: 'a', minutes: '2' }, body: undefined, caller })) as AsyncIterable<{
      readonly packet: string
    }>
    assert.deepEqual([traced.isTapped, other.isTapped], [true, false])
    traced.received?.(PINGREQ)
    clock.pass(119_999)
    traced.received?.(PINGREQ)
    assert.ok(traced.isTapped)
    clock.pass(1)
    traced.received?.(PINGREQ)
    assert.ok(!traced.isTapped)
    const seen: string[] = []
    for await (const { packet } of packets) seen.push(packet)
    assert.deepEqual(seen, ['PINGREQ', 'PINGREQ'])
    assert.equal(clock.timerCount, 0)
  })

  it('consumes arbitrary bytes without failing', () => {
    const version = fc.constantFrom(3 as const, 4 as const, 5 as const)
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 64 }), version, (bytes, dialect) => {
        let size = 0
        summarizePackets(Buffer.from(bytes), dialect, (packet) => {
          size += packet.bytes ?? 0
        })
        assert.equal(size, bytes.length)
      }),
    )
  })
})
