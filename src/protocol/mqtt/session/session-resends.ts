// SPDX-License-Identifier: Apache-2.0
// Decides, for each message that an earlier connection left in flight, whether and with which subscription options it is resent.

import type { Access } from '#broker'
import type { LogId, Position } from '#contract/client/engine-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { type Cursor, PACKET_ID_MAX } from '#contract/record/session'
import type { CursorSource, Target } from '#messaging'
import { PACKET, REASON } from '../codec/index.ts'
import type { MqttContext } from '../context.ts'
import { OutboundWindow } from '../window/outbound-window.ts'
import { PacketIdSweep, RESTORED_PACKET_ID_MAX } from '../window/packet-id-sweep.ts'
import { Resender, type ResendOutlet, type Unsent } from '../window/resender.ts'
import type { Link } from './link.ts'
import type { SessionCursors } from './session-cursors.ts'
import type { SessionReplays } from './session-replays.ts'
import type { SharedSubscriptions } from './shared-subscriptions.ts'

/** The session that the messages belong to. */
interface ResendOwner extends CursorSource {
  readonly context: Pick<MqttContext, 'reads' | 'saver' | 'clock'>
  readonly link: Link
  readonly access: Access
  readonly outbound: OutboundWindow
  readonly cursors: SessionCursors
  readonly shared: SharedSubscriptions
  readonly replays: SessionReplays
  targetFor(topic: string, log: LogId, position: Position): Target | undefined
  filters(): readonly string[]
  offsetOf(log: LogId, position: Position): number
  finish(packetId: number): void
  sendCommitted(packet: Buffer): void
  resume(): void
  failed(error: unknown): void
}

const NO_IDENTIFIERS: readonly number[] = Object.freeze([])
const NO_OFFSET = -1

/** A client that may hold packet ids which a restored session does not know gets only those that the sweep releases. */
export const outboundWindowOf = (limit: number, mayHoldUnknownIds: boolean): OutboundWindow =>
  new OutboundWindow(limit, mayHoldUnknownIds ? RESTORED_PACKET_ID_MAX : PACKET_ID_MAX)

export class SessionResends implements ResendOutlet {
  readonly #session: ResendOwner
  readonly #resender: Resender
  #sweep: PacketIdSweep | undefined

  constructor(session: ResendOwner) {
    this.#session = session
    this.#resender = new Resender(session.context.reads, this)
  }

  /** While true, no new message may be sent. */
  get pending(): boolean {
    return this.#resender.pending
  }

  blocks(log: LogId): boolean {
    return this.#resender.blocks(log) || this.#sweep?.isBlocking === true
  }

  get sweep(): PacketIdSweep | undefined {
    return this.#sweep
  }

  filters(): readonly string[] {
    return this.#session.filters()
  }

  /** Loads the in-flight messages for `run`. */
  restore(cursors: readonly Cursor[], needsSweep: boolean): void {
    const { outbound, shared, cursors: ours } = this.#session
    const unsent: Unsent[] = []
    for (const { log, inFlight } of cursors) for (const entry of inFlight) unsent.push({ ...entry, log })
    unsent.sort((a, b) => a.order - b.order)
    const pending = unsent.filter((entry) => {
      const group = shared.restore(entry)
      if (group !== undefined) outbound.restore(entry, entry.log, group)
      // Another member has the message now, so drop it from the stored cursor.
      else ours.mark(entry.log)
      return group !== undefined
    })
    this.#resender.load(pending)
    if (needsSweep) this.#sweep = new PacketIdSweep(this.#session.context.clock, outbound, this)
  }

  /** Resends as many messages as the window allows. */
  run(): Promise<void> {
    return this.#resender.run()
  }

  close(): void {
    this.#resender.close()
    this.#sweep?.stop()
  }

  capacity(unsent: number): number {
    const { outbound } = this.#session
    return outbound.limit - (outbound.counted - unsent)
  }

  isInFlight({ packetId, log, position }: Unsent): boolean {
    const { outbound } = this.#session
    if (outbound.qos(packetId) === 0 || outbound.isReleased(packetId)) return false
    return outbound.log(packetId) === log && outbound.position(packetId) === position
  }

  setPostponed({ packetId }: Unsent, isPostponed: boolean): void {
    this.#session.outbound.setPostponed(packetId, isPostponed)
  }

  resendRelease(packetId: number): void {
    this.#session.link.sendAck(PACKET.pubrel, packetId, REASON.success)
  }

  resendRecord(entry: Unsent, batch: RecordBatch, cursor: RecordCursor): boolean {
    const session = this.#session
    const { access, link } = session
    const { log, position, packetId, qos, retained, share } = entry
    const topic = batch.topics[cursor.topic] as string
    const headers = batch.bytes.subarray(cursor.headersStart, cursor.headersEnd)
    // Without a matching subscription the ACL is checked again, because the permissions or the user may have changed.
    if (share !== undefined) {
      const claim = session.shared.claimOf(share)
      const name = session.shared.nameOf(session.outbound.group(packetId))
      const isAllowed = claim === undefined ? access.maySubscribe(topic, qos) : access.mayReceive(topic, claim.qos, name)
      if (!isAllowed || !access.mayReadCopy(topic, headers, claim?.qos ?? qos)) {
        session.context.saver.mark(session)
        return session.shared.returnToGroup(entry)
      }
      const { retainAsPublished = false, identifiers = NO_IDENTIFIERS } = claim ?? {}
      return link.sendRecord(batch, cursor, qos, packetId, true, retainAsPublished && cursor.retain, identifiers)
    }
    const replay = session.replays.claim(topic, log)
    const claim = session.targetFor(topic, log, position) ?? replay
    const current = claim ?? session.targetFor(topic, log, Number.POSITIVE_INFINITY)
    if (current === undefined ? !access.maySubscribe(topic, qos) : !access.mayReceive(topic, current.qos)) return false
    if (!access.mayReadCopy(topic, headers, current?.qos ?? qos)) return false
    const retain = retained ?? (claim?.retainAsPublished === true && cursor.retain)
    const identifiers = current?.identifiers ?? NO_IDENTIFIERS
    const offset = replay?.offsets === true ? session.offsetOf(log, position) : NO_OFFSET
    return link.sendRecord(batch, cursor, qos, packetId, true, retain, identifiers, offset)
  }

  /** A client that has received a QoS 2 message holds its packet id until PUBREL, and would discard the next message with that id. */
  abandon({ packetId }: Unsent): void {
    const session = this.#session
    if (session.outbound.qos(packetId) !== 2) {
      session.finish(packetId)
      session.context.saver.mark(session)
    } else if (!session.outbound.isReleased(packetId)) {
      session.outbound.markReleased(packetId)
      session.sendCommitted(session.link.encodeAck(PACKET.pubrel, packetId, REASON.success))
    }
  }

  resent(): void {
    this.#session.resume()
  }

  failed(error: unknown): void {
    this.#session.failed(error)
  }
}
