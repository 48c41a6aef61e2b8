// SPDX-License-Identifier: Apache-2.0
// The sending half of a connection. A socket queue that grows pauses the consumers. Only unread replies hold back requests, because a
// blocking client does not read its deliveries while it publishes, and would deadlock.
import type { Channel } from '#base/port/network'
import type { ClientScope, Flushable, Stallable } from '#broker'
import type { ChannelOutput } from '../channel/host.ts'
import { type FrameSink, FrameWriter } from '../codec/frame-writer.ts'
import type { Method } from '../codec/methods.ts'
import { withoutLargestHeaders } from '../codec/properties.ts'
import type { ConnectionDeps } from './deps.ts'

export interface OutputListener {
  onCongestion(isCongested: boolean): void
  /** Must not retain the buffer. */
  onOutput(bytes: Buffer): void
  /** The client has read nothing for `mqtt.write_stall_timeout`. */
  onWriteStall(): void
  logRefusal(what: string): void
}

/** Both limits shrink with the node's output budget. */
const QUEUED_BYTES_MAX = 1024 * 1024
const REPLY_BYTES_MAX = 16 * 1024 * 1024

export class Output implements ChannelOutput, FrameSink, Flushable, Stallable {
  readonly frames: FrameWriter
  readonly #deps: ConnectionDeps
  readonly #socket: Channel
  readonly #listener: OutputListener
  readonly #sources: Flushable[] = []
  #writtenBytes = 0
  /** As last reported to the output budget. */
  #queuedBytes = 0
  /** Replies since the congestion began. */
  #replyBytes = 0
  #isCongested = false
  /** Deliveries wait for the tenant's rate. */
  #isThrottled = false
  #isScheduled = false
  #isClosed = false

  constructor(deps: ConnectionDeps, socket: Channel, listener: OutputListener) {
    this.#deps = deps
    this.#socket = socket
    this.#listener = listener
    this.frames = new FrameWriter(deps.outputBuffers, this)
  }

  get congested(): boolean {
    return this.#isCongested || this.#isThrottled
  }

  get isFull(): boolean {
    return this.#replyBytes > 0 && this.#replyBytes > Math.min(REPLY_BYTES_MAX, this.#deps.shared.network.output.queueBytesMax)
  }

  get takenBytes(): number {
    return this.#writtenBytes - this.#socket.queuedBytes()
  }

  send(channel: number, method: Method): void {
    this.countReply(this.frames.method(channel, method))
  }

  sendContent(channel: number, properties: Buffer, start: number, body: Buffer): void {
    const { frames } = this
    if (properties.length - start <= frames.propertiesBytesMax) frames.content(channel, properties, start, body)
    else {
      this.#listener.logRefusal('an AMQP client gets a message without its largest headers, because they exceed its frame_max')
      frames.content(channel, withoutLargestHeaders(properties.subarray(start), frames.propertiesBytesMax), 0, body)
    }
  }

  countReply(bytes: number): void {
    if (this.#isCongested) this.#replyBytes += bytes
  }

  throttle(scope: Pick<ClientScope, 'deliveriesResumed'>): void {
    if (this.#isThrottled) return
    this.#isThrottled = true
    this.#listener.onCongestion(true)
    void scope.deliveriesResumed().then(() => {
      this.#isThrottled = false
      if (!this.#isClosed && !this.#isCongested) this.#listener.onCongestion(false)
    })
  }

  beforeFlush(source: Flushable): void {
    this.#sources.push(source)
    this.scheduleFlush()
  }

  scheduleFlush(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#deps.shared.network.flushQueue.add(this)
  }

  flush(): void {
    for (let source = this.#sources.pop(); source !== undefined; source = this.#sources.pop()) source.flush()
    this.#isScheduled = false
    this.frames.flush()
  }

  write(bytes: Buffer): boolean {
    if (this.#isClosed) return true
    const { shared, metrics } = this.#deps
    this.#listener.onOutput(bytes)
    const isConsumed = this.#socket.lend?.(bytes)
    if (isConsumed === undefined) this.#socket.write(bytes)
    this.#writtenBytes += bytes.length
    metrics.bytesSent.add(bytes.length)
    this.#setQueued(this.#socket.queuedBytes())
    if (
      !this.#isCongested &&
      this.#queuedBytes > 0 &&
      this.#queuedBytes > Math.min(QUEUED_BYTES_MAX, shared.network.output.queueBytesMax)
    ) {
      this.#isCongested = true
      shared.network.stalls.watch(this)
      this.#listener.onCongestion(true)
    }
    return isConsumed === true
  }

  onDrain(): void {
    this.#setQueued(0)
    if (!this.#isCongested) return
    this.#isCongested = false
    this.#replyBytes = 0
    if (!this.#isThrottled) this.#listener.onCongestion(false)
  }

  stalled(): void {
    this.#listener.onWriteStall()
  }

  /** The socket has closed. Further output is discarded. */
  close(): void {
    this.#isClosed = true
    this.#setQueued(0)
    this.#replyBytes = 0
    this.#isCongested = false
    this.#deps.shared.network.stalls.forget(this)
  }

  #setQueued(bytes: number): void {
    this.#deps.shared.network.output.change(bytes - this.#queuedBytes)
    this.#queuedBytes = bytes
  }
}
