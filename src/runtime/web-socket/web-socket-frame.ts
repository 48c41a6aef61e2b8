// SPDX-License-Identifier: Apache-2.0
// Server-side WebSocket framing (RFC 6455, section 5), using `ws`.
import { Receiver, Sender } from 'ws'

export const OPCODE = Object.freeze({ binary: 2, close: 8, ping: 9, pong: 10 })

/** RFC 6455, 7.4.1; 1013 is from the IANA registry. */
export const CLOSE_CODE = Object.freeze({
  done: 1000,
  goingAway: 1001,
  protocolError: 1002,
  unsupportedFrame: 1003,
  policy: 1008,
  tooLarge: 1009,
  failure: 1011,
  tryLater: 1013,
})

/** A close frame without a code (7.1.5). */
const NO_CODE = 1005
/** Bounds the fragment count, since each buffered fragment pins its read buffer. Real clients send at least this much per fragment. */
const FRAGMENT_BYTES_MIN = 512
const FRAGMENTS_MIN = 256

export interface FrameHandler {
  /** A complete binary message. */
  onPayload(bytes: Buffer): void
  onPing(payload: Buffer): void
  /** A close frame. No further calls follow. */
  onCloseFrame(payload: Buffer): void
  /** A protocol violation. No further calls follow. */
  onViolation(closeCode: number, sentence: string): void
}

export class FrameReader {
  readonly #receiver: Receiver
  #isEnded = false

  /** `messageBytesMax` exceeds the packet limit, because clients may put several packets in one message. */
  constructor(handler: FrameHandler, messageBytesMax: number) {
    const maxFragments = Math.max(FRAGMENTS_MIN, Math.ceil(messageBytesMax / FRAGMENT_BYTES_MIN))
    this.#receiver = new Receiver({ isServer: true, maxPayload: messageBytesMax, maxFragments })
    const last = (notify: () => void): void => {
      if (this.#isEnded) return
      this.#isEnded = true
      notify()
    }
    this.#receiver.on('message', (payload: Buffer, isBinary: boolean) => {
      if (this.#isEnded) return
      if (isBinary) handler.onPayload(payload)
      // [MQTT-6.0.0-1]
      else last(() => handler.onViolation(CLOSE_CODE.unsupportedFrame, 'the peer sent a text frame'))
    })
    this.#receiver.on('ping', (payload: Buffer) => this.#isEnded || handler.onPing(payload))
    this.#receiver.on('conclude', (code: number) => last(() => handler.onCloseFrame(closePayload(code))))
    this.#receiver.on('error', (error: Error & { readonly code?: string }) =>
      last(() => handler.onViolation(closeCodeOf(error.code), `WebSocket protocol violation: ${error.message}`)),
    )
  }

  /** Takes ownership of `chunk`. */
  push(chunk: Buffer): void {
    if (!this.#isEnded) this.#receiver.write(chunk)
  }
}

function closeCodeOf(code: string | undefined): number {
  if (code === 'WS_ERR_UNSUPPORTED_MESSAGE_LENGTH' || code === 'WS_ERR_UNSUPPORTED_DATA_PAYLOAD_LENGTH') return CLOSE_CODE.tooLarge
  return code === 'WS_ERR_TOO_MANY_BUFFERED_PARTS' ? CLOSE_CODE.policy : CLOSE_CODE.protocolError
}

export function closePayload(code: number): Buffer {
  if (code === NO_CODE) return Buffer.alloc(0)
  const payload = Buffer.allocUnsafe(2)
  payload.writeUInt16BE(code)
  return payload
}

/** Returns the header and the uncopied payload. */
export const frameOf = (opcode: number, payload: Buffer): readonly Buffer[] =>
  Sender.frame(payload, { fin: true, opcode, mask: false, readOnly: true, rsv1: false })

/** The header of an unmasked binary frame, for a payload in several buffers (RFC 6455, 5.2). */
export function binaryFrameHead(length: number): Buffer {
  const first = 0x80 | OPCODE.binary
  if (length < 126) return Buffer.of(first, length)
  if (length <= 0xffff) return Buffer.of(first, 126, length >>> 8, length)
  const head = Buffer.of(first, 127, 0, 0, 0, 0, 0, 0, 0, 0)
  head.writeUInt32BE(length, 6)
  return head
}
