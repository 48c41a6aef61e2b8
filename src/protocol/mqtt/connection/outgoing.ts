// SPDX-License-Identifier: Apache-2.0
// The sending half of a connection: packets gather in one buffer and leave with one write at the end of the loop turn.

import { lifetimeBase } from '#base/port/clock'
import type { Channel } from '#base/port/network'
import type { ClientScope, Congestible, Flushable, ListenerTraffic, Stallable } from '#broker'
import type { RetainedMessage } from '#contract/client/meta-client'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { CLUSTER_PROPERTY } from '#messaging'
import {
  type AckType,
  encodeAuth,
  encodeConnack,
  encodeDisconnect,
  encodePublish,
  encodePublishHead,
  encodeSuback,
  encodeUnsuback,
  LARGE_PAYLOAD_BYTES_MIN,
  type OutgoingPublish,
  PACKET_SIZE_UNLIMITED,
  PacketWriter,
  type ProtocolVersion,
  QueuedPayloads,
} from '../codec/index.ts'
import type { MqttContext } from '../context.ts'
import type { Link } from '../session/link.ts'
import { OutboundAliases } from './outbound-aliases.ts'

/** The connection's callbacks for failures and shutdown. */
interface ConnectionCallbacks {
  readonly scope: ClientScope | undefined
  disconnect(reasonCode: number): void
  closeForRefusal(reasonCode: number, topic: string | undefined): void
  takenOver(): void
  /** Handles no more packets. */
  pauseReading(): void
  /** A message was larger than the client accepts. */
  tooLarge(): void
  /** The tenant's delivery rate allows more. */
  resumeDeliveries(): void
  /** The client has stopped reading. */
  stalled(): void
  fail(error: unknown): void
}

/** The per-connection properties of CONNACK. A member is undefined if the client got what it requested. */
export interface ConnackTerms {
  readonly assignedClientId: string | undefined
  readonly sessionExpirySeconds: number | undefined
  readonly serverKeepAliveSeconds: number | undefined
  readonly clusterId: string | undefined
  /** The server's final data of enhanced authentication. */
  readonly proof: { readonly method: string; readonly data: Buffer | undefined } | undefined
}

/** Queued output above which stored messages stay in the log instead of being sent. */
const HIGH_WATER_BYTES = 1024 * 1024
/** Unread replies above which the client's input is paused. */
const REPLY_BYTES_MAX = 1024 * 1024
/** Buffered output at which a write happens before the end of the turn. */
const TURN_BYTES_MAX = 64 * 1024
/** Approximate size of a PUBLISH without topic, forwarded properties and payload. */
const HEAD_BYTES = 16
const RECEIVE_MAXIMUM_DEFAULT = 65_535

export class Outgoing implements Link, Flushable, Congestible, Stallable {
  readonly #context: MqttContext
  readonly #channel: Channel
  readonly #traffic: Pick<ListenerTraffic, 'sent'>
  readonly #connection: ConnectionCallbacks
  readonly #writer: PacketWriter
  #version: ProtocolVersion = 4
  #sizeMax = PACKET_SIZE_UNLIMITED
  /** The client accepts reason strings [MQTT-3.1.2-29]. */
  #wantsReasons = false
  #waiting = false
  #aliases: OutboundAliases | undefined
  /** Created by the first large message. */
  #payloads: QueuedPayloads | undefined
  #finished = false
  /** Bytes that the transport had not taken at the last flush. */
  #queuedBytes = 0
  /** Messages sent so far. */
  #messages = 0
  /** Bytes handed to the transport so far. */
  #writtenBytes = 0
  /** Receives outgoing packets. Set only while the connection is traced. */
  tap: ((packets: Buffer) => void) | undefined
  /** The client is too slow to exert backpressure on publishers any longer. */
  #slow = false
  /** Deliveries wait for the tenant's rate. */
  #isThrottled = false

  constructor(context: MqttContext, channel: Channel, traffic: Pick<ListenerTraffic, 'sent'>, connection: ConnectionCallbacks) {
    this.#context = context
    this.#channel = channel
    this.#traffic = traffic
    this.#connection = connection
    this.#writer = new PacketWriter(context.bufferPool)
  }

  /** Known from CONNECT. `sizeMax`: largest packet that the client accepts. */
  setVersion(version: ProtocolVersion, sizeMax: number, wantsReasons = false): void {
    this.#wantsReasons = wantsReasons
    this.#version = version
    this.#sizeMax = sizeMax
  }

  /** Enables topic aliases. Only packets that are sent at once use them, because held packets may be reordered. */
  setAliasMaximum(maximum: number): void {
    if (maximum > 0) this.#aliases = new OutboundAliases(maximum)
  }

  topicOf(alias: number): string | undefined {
    return this.#aliases?.topicOf(alias)
  }

  get writable(): boolean {
    return !this.#finished && this.#hasCapacity(this.#context.config.writeQueueBytes)
  }

  get isBelowHighWater(): boolean {
    return !this.#finished && this.#hasCapacity(HIGH_WATER_BYTES)
  }

  /** Returns false only while output is throttled or queued, so an event will follow. In a queue, the client is watched for a stall. */
  #hasCapacity(bytesMax: number): boolean {
    if (this.#isThrottled) return false
    if (this.#queuedBytes === 0) return true
    if (this.#queuedBytes + this.#writer.size < Math.min(bytesMax, this.#context.output.queueBytesMax)) return true
    this.#context.stalls.watch(this)
    return false
  }

  get hasReasonCodes(): boolean {
    return this.#version === 5
  }

  get hasReceiveMaximum(): boolean {
    return this.#version === 5
  }

  // ---- messages

  sendRecord(
    batch: RecordBatch,
    cursor: RecordCursor,
    qos: number,
    packetId: number,
    duplicate: boolean,
    retain: boolean,
    identifiers: readonly number[],
    offset = -1,
  ): boolean {
    const publish = this.#fromRecord(batch, cursor, qos, packetId, duplicate, retain, identifiers, offset)
    if (this.#queuedBytes > HIGH_WATER_BYTES && !this.#slow) this.#context.backpressure.relieve(this, cursor.publisher)
    const aliases = this.#aliases
    aliases?.apply(publish, batch.topics[cursor.topic] as string)
    if (!this.#send(publish)) return false
    aliases?.sent()
    return true
  }

  sendRetained(message: RetainedMessage, qos: number, packetId: number, identifiers: readonly number[]): boolean {
    return this.#send(this.#fromRetained(message, qos, packetId, identifiers))
  }

  #send(publish: OutgoingPublish): boolean {
    const payloadBytes = publish.payloadEnd - publish.payloadStart
    // Flush instead of growing the buffer, which would copy it and create garbage.
    const size = HEAD_BYTES + publish.topicEnd - publish.topicStart + publish.headersEnd - publish.headersStart + payloadBytes
    if (this.#writer.size + size > TURN_BYTES_MAX) this.#write()
    const isLarge = payloadBytes >= LARGE_PAYLOAD_BYTES_MIN
    if (!(isLarge ? this.#sendLarge(publish) : this.#writer.publish(this.#version, publish, this.#sizeMax))) return this.#tooLarge()
    this.#context.metrics.messagesSent.add(publish.qos, payloadBytes)
    this.#messages++
    // The other messages are counted when the buffer is written.
    if (isLarge) this.#connection.scope?.sent(1, 0)
    this.#schedule()
    return true
  }

  /** Writes a payload without copying it; the turn's buffer must be empty. Traced packets are copied, since the tap needs them whole. */
  #sendLarge(publish: OutgoingPublish): boolean {
    if (this.#channel.writeJoined === undefined || this.tap !== undefined || this.#finished)
      return this.#writer.publish(this.#version, publish, this.#sizeMax)
    const head = encodePublishHead(this.#version, publish, this.#sizeMax)
    if (head === undefined) return false
    const payload = publish.payload.subarray(publish.payloadStart, publish.payloadEnd)
    const size = head.length + payload.length
    this.#payloads ??= new QueuedPayloads(this.#context.largePayloads)
    this.#channel.writeJoined(head, this.#payloads.add(payload, this.#writtenBytes + size))
    this.#onWritten(size)
    return true
  }

  encodeRecord(
    batch: RecordBatch,
    cursor: RecordCursor,
    qos: number,
    packetId: number,
    duplicate: boolean,
    retain: boolean,
    identifiers: readonly number[],
    offset = -1,
  ): Buffer | undefined {
    return this.#encode(this.#fromRecord(batch, cursor, qos, packetId, duplicate, retain, identifiers, offset))
  }

  encodeRetained(message: RetainedMessage, qos: number, packetId: number, identifiers: readonly number[]): Buffer | undefined {
    return this.#encode(this.#fromRetained(message, qos, packetId, identifiers))
  }

  sendBytes(bytes: Buffer): void {
    this.#writer.append(bytes)
    this.#schedule()
  }

  #fromRetained(message: RetainedMessage, qos: number, packetId: number, identifiers: readonly number[]): OutgoingPublish {
    const publish = this.#context.outgoingPublish
    publish.topic = Buffer.from(message.topic)
    publish.qos = qos
    publish.packetId = packetId
    publish.dup = false
    publish.retain = true
    publish.identifiers = identifiers
    publish.topicAlias = 0
    publish.offset = -1
    publish.messageExpirySeconds = this.#remainingSeconds(message.expiryMs)
    publish.headers = message.headers
    publish.headersStart = 0
    publish.headersEnd = message.headers.length
    publish.payload = message.payload
    publish.payloadStart = 0
    publish.payloadEnd = message.payload.length
    return publish
  }

  #fromRecord(
    batch: RecordBatch,
    cursor: RecordCursor,
    qos: number,
    packetId: number,
    duplicate: boolean,
    retain: boolean,
    identifiers: readonly number[],
    offset: number,
  ): OutgoingPublish {
    const publish = this.#context.outgoingPublish
    const topicOffset = batch.topicOffset(cursor.topic)
    const { bytes } = batch
    // Storing a young buffer in the long-lived object costs a write barrier.
    if (publish.topicBytes !== bytes || publish.headers !== bytes || publish.payload !== bytes)
      publish.topicBytes = publish.headers = publish.payload = bytes
    publish.topicStart = topicOffset + 2
    publish.topicEnd = topicOffset + 2 + batch.view.getUint16(topicOffset)
    publish.qos = qos
    publish.packetId = packetId
    publish.dup = duplicate
    publish.retain = retain
    publish.identifiers = identifiers
    publish.topicAlias = 0
    publish.offset = offset
    publish.messageExpirySeconds = this.#remainingSeconds(cursor.expiryMs)
    publish.headersStart = cursor.headersStart
    publish.headersEnd = cursor.headersEnd
    publish.payloadStart = cursor.payloadStart
    publish.payloadEnd = cursor.end
    return publish
  }

  #encode(publish: OutgoingPublish): Buffer | undefined {
    const encoded = encodePublish(this.#version, publish)
    if (encoded === undefined || encoded.bytes.length > this.#sizeMax) {
      this.#tooLarge()
      return undefined
    }
    this.#context.metrics.messagesSent.add(publish.qos, publish.payloadEnd - publish.payloadStart)
    this.#messages++
    return encoded.bytes
  }

  /** A message the client cannot take is dropped as if it had been sent [MQTT-3.1.2-25]. */
  #tooLarge(): false {
    this.#context.metrics.droppedTooLarge.add(1)
    this.#connection.tooLarge()
    return false
  }

  /** The remaining Message Expiry Interval [MQTT-3.3.2-6]; -1 for none. */
  #remainingSeconds(expiryMs: number): number {
    if (expiryMs === 0) return -1
    return Math.max(0, Math.ceil((expiryMs - lifetimeBase(this.#context.clock, expiryMs)) / 1000))
  }

  // ---- answers

  encodeAck(type: number, packetId: number, reasonCode: number): Buffer {
    const writer = new PacketWriter()
    writer.ack(this.#version, type as AckType, packetId, reasonCode)
    return writer.take()
  }

  sendAck(type: number, packetId: number, reasonCode: number): void {
    this.#writer.ack(this.#version, type as AckType, packetId, reasonCode)
    this.#schedule()
  }

  sendPingresp(): void {
    this.#writer.pingresp()
    this.#schedule()
  }

  /** `reasonString` is sent only if the client requested problem information. */
  sendSuback(packetId: number, reasonCodes: readonly number[], reasonString?: string): void {
    this.sendBytes(encodeSuback(this.#version, packetId, reasonCodes, this.#wantsReasons ? { reasonString } : {}, this.#sizeMax))
  }

  sendUnsuback(packetId: number, reasonCodes: readonly number[]): void {
    this.sendBytes(encodeUnsuback(this.#version, packetId, reasonCodes, {}, this.#sizeMax))
  }

  /** Returns false, sending nothing, if the packet exceeds the client's maximum size. */
  sendConnack(present: boolean, terms: ConnackTerms): boolean {
    const { config } = this.#context
    const properties = {
      assignedClientId: terms.assignedClientId,
      sessionExpirySeconds: terms.sessionExpirySeconds,
      keepAliveSeconds: terms.serverKeepAliveSeconds,
      authenticationMethod: terms.proof?.method,
      authenticationData: terms.proof?.data,
      receiveMaximum: config.receiveMaximum === RECEIVE_MAXIMUM_DEFAULT ? undefined : config.receiveMaximum,
      maximumQos: config.maxQos === 2 ? undefined : (config.maxQos as 0 | 1),
      retainAvailable: config.retainAvailable ? undefined : false,
      maximumPacketSize: config.maxPacketSize,
      topicAliasMaximum: config.topicAliasMaximum === 0 ? undefined : config.topicAliasMaximum,
      sharedAvailable: config.sharedAvailable ? undefined : false,
      userProperties: terms.clusterId === undefined ? undefined : ([[CLUSTER_PROPERTY, terms.clusterId]] as const),
    }
    const bytes = encodeConnack(this.#version, present, 0, properties, this.#sizeMax)
    this.sendBytes(bytes)
    return bytes.length > 0
  }

  /** CONNACK of a connection that is not accepted. */
  sendRefusal(reasonCode: number): void {
    this.sendBytes(encodeConnack(this.#version, false, reasonCode, {}, this.#sizeMax))
  }

  sendAuth(reasonCode: number, authenticationMethod: string, authenticationData: Buffer | undefined): void {
    this.sendBytes(encodeAuth(reasonCode, { authenticationMethod, authenticationData }, this.#sizeMax))
  }

  /** `serverReference` is omitted if empty. */
  sendDisconnect(reasonCode: number, serverReference = ''): void {
    const properties = serverReference === '' ? {} : { serverReference }
    this.sendBytes(encodeDisconnect(this.#version, reasonCode, properties, this.#sizeMax))
  }

  // ---- the socket

  flush(): void {
    this.#waiting = false
    this.#write()
  }

  #write(): void {
    const { size } = this.#writer
    if (size === 0 || this.#finished) return
    const buffer = this.#writer.takeBuffer()
    this.tap?.(buffer.subarray(0, size))
    if (this.#channel.lend === undefined) this.#channel.write(buffer.subarray(0, size))
    else if (this.#channel.lend(buffer, size)) this.#context.bufferPool.release(buffer)
    this.#onWritten(size)
  }

  /** Accounts for bytes passed to the transport. */
  #onWritten(bytes: number): void {
    this.#context.metrics.bytesSent.add(bytes)
    this.#traffic.sent(bytes)
    const { scope } = this.#connection
    if (scope?.sent(this.#messages - scope.messagesOut, bytes) === true && !this.#isThrottled) void this.#throttle(scope)
    this.#writtenBytes += bytes
    this.#setQueued(this.#channel.queuedBytes())
    if (this.#queuedBytes > HIGH_WATER_BYTES) this.#context.stalls.watch(this)
  }

  async #throttle(scope: ClientScope): Promise<void> {
    this.#isThrottled = true
    await scope.deliveriesResumed()
    this.#isThrottled = false
    this.#connection.resumeDeliveries()
  }

  /** A finished connection's queue is not counted, because it is gone within the close grace period. */
  #setQueued(bytes: number): void {
    const counted = this.#finished ? 0 : bytes
    if (counted !== this.#queuedBytes) this.#context.output.change(counted - this.#queuedBytes)
    this.#queuedBytes = counted
    this.#payloads?.releaseUpTo(this.#writtenBytes - counted)
  }

  get total(): { readonly messages: number; readonly bytes: number } {
    return { messages: this.#messages, bytes: this.#writtenBytes }
  }

  get takenBytes(): number {
    return this.#writtenBytes - this.#channel.queuedBytes()
  }

  stalled(): void {
    this.#connection.stalled()
  }

  drained(): void {
    this.#setQueued(0)
    this.#slow = false
  }

  get congested(): boolean {
    if (this.#queuedBytes > 0) this.#setQueued(this.#channel.queuedBytes())
    return this.#queuedBytes > Math.max(0, Math.min(HIGH_WATER_BYTES, this.#context.output.queueBytesMax))
  }

  /** Whether more is queued than messages can account for: the client sends requests without reading the replies. */
  get overfull(): boolean {
    const bytesMax = this.#context.config.writeQueueBytes + REPLY_BYTES_MAX
    if (this.#finished || this.#queuedBytes + this.#writer.size <= bytesMax) return false
    this.#setQueued(this.#channel.queuedBytes())
    return this.#queuedBytes + this.#writer.size > bytesMax
  }

  markSlow(): void {
    this.#slow = true
  }

  /** Flushes, and sends nothing afterwards. */
  finish(): void {
    this.flush()
    this.#finish()
  }

  #finish(): void {
    this.#finished = true
    this.#setQueued(0)
    this.#context.backpressure.forget(this)
    this.#context.stalls.forget(this)
  }

  /** The peer is gone: nothing is sent any more. */
  discard(): void {
    this.#writer.take()
    this.#finish()
  }

  pauseReading(): void {
    this.#channel.pause()
    this.#connection.pauseReading()
  }

  takenOver(): void {
    this.#connection.takenOver()
  }

  refuse(reasonCode: number): void {
    this.#connection.disconnect(reasonCode)
  }

  closeForRefusal(reasonCode: number, topic: string | undefined): void {
    this.#connection.closeForRefusal(reasonCode, topic)
  }

  fail(error: unknown): void {
    this.#connection.fail(error)
  }

  #schedule(): void {
    // One turn may produce megabytes, so backpressure must show before it ends.
    if (this.#writer.size >= TURN_BYTES_MAX) this.#write()
    if (this.#waiting || this.#finished) return
    this.#waiting = true
    this.#context.flushQueue.add(this)
  }
}
