// SPDX-License-Identifier: Apache-2.0
// Merges the streams of a QUIC connection into one MQTT byte stream, and returns each acknowledgement on the stream of its request
// (D-1562). It only finds packet boundaries and identifiers; the broker validates the packets.
//
// The control stream is forwarded as it arrives. Packets of data streams are held until they are complete and the control stream is
// between two packets.

/** The client's first bidirectional stream, which carries CONNECT. */
export const CONTROL_STREAM = 0

const CONNACK = 2
const PUBLISH = 3
const QOS_BITS = 0b110
/** PUBREL, SUBSCRIBE and UNSUBSCRIBE. */
const REQUESTS: readonly number[] = [6, 8, 10]
/** PUBACK, PUBREC, PUBCOMP, SUBACK and UNSUBACK. */
const ACKNOWLEDGEMENTS: readonly number[] = [4, 5, 7, 9, 11]
/** What any client may have held. An accepted one may add two of the largest packets. */
const HELD_BYTES_BASE = 1024 * 1024
const EMPTY: Buffer = Buffer.alloc(0)

export interface MultiplexerOutput {
  toBroker(bytes: Buffer): void
  toClient(stream: number, bytes: Buffer): void
  endStream(stream: number): void
  /** The connection must be closed. */
  onOverflow(reason: string): void
}

interface DataStream {
  readonly id: number
  readonly scanner: PacketScanner
  /** The beginning of an incomplete packet. */
  readonly partial: Buffer[]
  unanswered: number
  hasEnded: boolean
}

export class StreamMultiplexer {
  readonly #output: MultiplexerOutput
  readonly #packetBytesMax: number
  readonly #control = new PacketScanner()
  readonly #replies = new PacketScanner()
  readonly #streams = new Map<number, DataStream>()
  /** Unanswered requests of data streams, by packet identifier. */
  readonly #requests = new Map<number, DataStream>()
  /** Complete packets of data streams that wait for the control stream. */
  readonly #complete: Buffer[] = []
  #heldBytes = 0
  #heldBytesMax = HELD_BYTES_BASE
  /** False until CONNECT is complete, so that nothing overtakes it. */
  #isBetweenPackets = false
  /** Where the broker's current packet goes; undefined for the control stream. */
  #target: DataStream | undefined

  constructor(output: MultiplexerOutput, packetBytesMax: number) {
    this.#output = output
    this.#packetBytesMax = packetBytesMax
  }

  fromClient(stream: number, chunk: Buffer): void {
    if (stream === CONTROL_STREAM) this.#fromControl(chunk)
    else this.#fromData(this.#streamOf(stream), chunk)
  }

  /** The client has finished or reset a data stream. Our side ends after the last acknowledgement, which lets the client open another. */
  onStreamEnd(id: number): void {
    const stream = this.#streamOf(id)
    for (const { length } of stream.partial.splice(0)) this.#heldBytes -= length
    stream.hasEnded = true
    this.#endIfAnswered(stream)
  }

  fromBroker(chunk: Buffer): void {
    let from = 0
    const flush = (bytes: Buffer, to: number): void => {
      if (to > from) this.#output.toClient(this.#target?.id ?? CONTROL_STREAM, bytes.subarray(from, to))
      from = to
    }
    const { bytes, boundary } = this.#replies.scan(chunk, (input, start, body) => {
      const type = input.readUInt8(start) >> 4
      if (type === CONNACK && input[body + 1] === 0) this.#heldBytesMax = HELD_BYTES_BASE + 2 * this.#packetBytesMax
      const target = this.#requests.size > 0 && ACKNOWLEDGEMENTS.includes(type) ? this.#takeRequest(input.readUInt16BE(body)) : undefined
      if (target === this.#target) return
      flush(input, start)
      this.#target = target
    })
    flush(bytes, bytes.length)
    if (boundary === bytes.length) this.#target = undefined
    for (const stream of this.#streams.values()) this.#endIfAnswered(stream)
  }

  #fromControl(chunk: Buffer): void {
    const { bytes, boundary } = this.#control.scan(chunk)
    if (bytes.length === 0) return
    this.#isBetweenPackets = boundary === bytes.length
    if (boundary === undefined || this.#complete.length === 0) this.#output.toBroker(bytes)
    else this.#output.toBroker(Buffer.concat([bytes.subarray(0, boundary), ...this.#takeComplete(), bytes.subarray(boundary)]))
  }

  #fromData(stream: DataStream, chunk: Buffer): void {
    const { bytes, boundary = 0 } = stream.scanner.scan(chunk)
    this.#heldBytes += bytes.length
    if (boundary > 0) {
      const packets = Buffer.concat([...stream.partial.splice(0), bytes.subarray(0, boundary)])
      this.#recordRequests(stream, packets)
      this.#complete.push(packets)
    }
    if (boundary < bytes.length) stream.partial.push(bytes.subarray(boundary))
    if (this.#isBetweenPackets) for (const packets of this.#takeComplete()) this.#output.toBroker(packets)
    if (this.#heldBytes > this.#heldBytesMax) this.#output.onOverflow(`more than ${this.#heldBytesMax} bytes are pending on data streams`)
  }

  #takeComplete(): readonly Buffer[] {
    for (const { length } of this.#complete) this.#heldBytes -= length
    return this.#complete.splice(0)
  }

  #recordRequests(stream: DataStream, packets: Buffer): void {
    new PacketScanner().scan(packets, (bytes, start, body, end) => {
      const first = bytes.readUInt8(start)
      const isPublish = first >> 4 === PUBLISH && (first & QOS_BITS) !== 0
      if (body + 2 > end || !(isPublish || REQUESTS.includes(first >> 4))) return
      const at = isPublish ? body + 2 + bytes.readUInt16BE(body) : body
      if (at + 2 > end) return
      const packetId = bytes.readUInt16BE(at)
      // A duplicate replaces the earlier request.
      this.#takeRequest(packetId)
      this.#requests.set(packetId, stream)
      stream.unanswered++
    })
  }

  #takeRequest(packetId: number): DataStream | undefined {
    const stream = this.#requests.get(packetId)
    if (stream !== undefined) stream.unanswered--
    this.#requests.delete(packetId)
    return stream
  }

  #endIfAnswered(stream: DataStream): void {
    if (!stream.hasEnded || stream.unanswered > 0 || stream === this.#target) return
    this.#streams.delete(stream.id)
    this.#output.endStream(stream.id)
  }

  #streamOf(id: number): DataStream {
    const stream = this.#streams.get(id) ?? { id, scanner: new PacketScanner(), partial: [], unanswered: 0, hasEnded: false }
    this.#streams.set(id, stream)
    return stream
  }
}

/** Gets the offsets of a packet. The first two bytes of its body are present, but `end` may lie beyond `bytes`. */
type PacketVisitor = (bytes: Buffer, start: number, body: number, end: number) => void

/** Follows the packet boundaries of a byte stream. It withholds an incomplete header until the next chunk, and buffers nothing else. */
class PacketScanner {
  #header = EMPTY
  /** Bytes missing from the current packet. */
  #remaining = 0

  /** Returns the bytes to forward, and the last packet boundary in them. */
  scan(chunk: Buffer, visit?: PacketVisitor): { readonly bytes: Buffer; readonly boundary: number | undefined } {
    const bytes = this.#header.length === 0 ? chunk : Buffer.concat([this.#header, chunk])
    let boundary: number | undefined
    let start = this.#remaining
    while (start <= bytes.length) {
      if (start > 0) boundary = start
      let body = start + 1
      let length = 0
      for (let shift = 0, byte = 0x80; byte >= 0x80 && shift < 28; shift += 7) {
        byte = bytes[body++] ?? 0
        length |= (byte & 0x7f) << shift
      }
      if (body + Math.min(length, 2) > bytes.length) break
      visit?.(bytes, start, body, body + length)
      start = body + length
    }
    this.#remaining = Math.max(start - bytes.length, 0)
    this.#header = start < bytes.length ? Buffer.from(bytes.subarray(start)) : EMPTY
    return { bytes: bytes.subarray(0, start), boundary }
  }
}
