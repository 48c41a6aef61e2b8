// SPDX-License-Identifier: Apache-2.0
// What a session needs of the connection that serves it. All of it is synchronous: bytes are queued and leave at the end of the loop turn.
import type { RetainedMessage } from '#contract/client/meta-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'

export interface Link {
  /** The client was sent a Receive Maximum and must obey it. */
  readonly hasReceiveMaximum: boolean
  /** The client speaks MQTT 5. */
  readonly hasReasonCodes: boolean
  /** The output queue has space for QoS 0 messages, which are dropped otherwise. */
  readonly writable: boolean
  /** The output queue has space for stored messages, which wait in the log otherwise. */
  readonly isBelowHighWater: boolean
  /**
   * Queues the current record of `cursor`. `offset`, unless -1, is sent as a user property. Returns false if the message exceeds the
   * client's maximum size; it is then dropped and counted.
   */
  sendRecord(
    batch: RecordBatch,
    cursor: RecordCursor,
    qos: number,
    packetId: number,
    duplicate: boolean,
    retain: boolean,
    identifiers: readonly number[],
    offset?: number,
  ): boolean
  /** Encodes a record for sending later. Undefined if it is too large. */
  encodeRecord(
    batch: RecordBatch,
    cursor: RecordCursor,
    qos: number,
    packetId: number,
    duplicate: boolean,
    retain: boolean,
    identifiers: readonly number[],
    offset?: number,
  ): Buffer | undefined
  /** As `sendRecord`, for a retained message. */
  sendRetained(message: RetainedMessage, qos: number, packetId: number, identifiers: readonly number[]): boolean
  encodeRetained(message: RetainedMessage, qos: number, packetId: number, identifiers: readonly number[]): Buffer | undefined
  /** Bytes of PUBACK, PUBREC, PUBREL or PUBCOMP. */
  encodeAck(type: number, packetId: number, reasonCode: number): Buffer
  /** Queues bytes that one of the encoders made. */
  sendBytes(bytes: Buffer): void
  /** Queues PUBACK, PUBREC, PUBREL or PUBCOMP. */
  sendAck(type: number, packetId: number, reasonCode: number): void
  /** Disconnects an MQTT 3.x client for a refused message: at once, or later if it keeps resending on `topic`. */
  closeForRefusal(reasonCode: number, topic: string | undefined): void
  /** Stops reading, because the connection is about to close. */
  pauseReading(): void
  /** Disconnects with Session Taken Over. */
  takenOver(): void
  /** Disconnects with a reason code. */
  refuse(reasonCode: number): void
  /** Disconnects after an internal failure, without acknowledging anything more. */
  fail(error: unknown): void
}
