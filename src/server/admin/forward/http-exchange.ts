// SPDX-License-Identifier: Apache-2.0
// One side of an HTTP exchange on a stream between two nodes, with backpressure in both directions.
//
//   message := head body?        head := one frame of JSON        body := non-empty frames, then an empty one
import type { z } from 'zod'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { parseJson } from '#base/text/json'
import type { DuplexListener, RpcDuplex } from '#contract/client/cluster/rpc'

const FRAME_BYTES_MAX = 256 * 1024
const END_OF_BODY = Buffer.alloc(0)

export class HttpExchange implements DuplexListener {
  readonly #stream: RpcDuplex
  readonly #frames: Buffer[] = []
  readonly #ended = new AbortController()
  #wakeReader: (() => void) | undefined
  #wakeWriter: (() => void) | undefined

  constructor(open: (listener: DuplexListener) => RpcDuplex) {
    this.#stream = open(this)
  }

  /** Aborted, with a PlatformError, once either side has ended the exchange. */
  get signal(): AbortSignal {
    return this.#ended.signal
  }

  onMessage(frame: Buffer): void {
    this.#frames.push(frame)
    this.#stream.pause()
    this.#wakeReader?.()
  }

  onDrain(): void {
    this.#wakeWriter?.()
  }

  onEnd(error: PlatformError | undefined): void {
    this.#ended.abort(error ?? new PlatformError(ERROR_CODES.unreachable, 'the stream between the nodes was closed'))
    this.#wakeReader?.()
    this.#wakeWriter?.()
  }

  end(error?: PlatformError): void {
    this.#stream.end(error)
    this.onEnd(error)
  }

  /** Never rejects: a body that fails ends the exchange. The body is cancelled when the exchange ends first. */
  async send(head: object, body: ReadableStream<Uint8Array> | null): Promise<void> {
    await this.#write(Buffer.from(JSON.stringify(head)))
    const sink = { write: (chunk: Uint8Array) => this.#writeChunk(chunk), close: () => this.#write(END_OF_BODY) }
    try {
      await body?.pipeTo(new WritableStream(sink), { signal: this.signal })
    } catch (error) {
      this.end(new PlatformError(ERROR_CODES.unreachable, `the body was cut off: ${messageOf(error)}`))
    }
  }

  async receiveHead<Head>(schema: z.ZodType<Head>): Promise<Head> {
    const { success, data } = schema.safeParse(parseJson(await this.#read()))
    if (!success) throw new PlatformError(ERROR_CODES.invalid, 'a forwarded HTTP message has a malformed head')
    return data
  }

  /** The stream fails if the exchange ends before the body is complete, so a truncated body never looks whole. */
  receiveBody(cancel?: () => void): ReadableStream<Uint8Array> {
    return new ReadableStream<Uint8Array>({
      pull: async (controller) => {
        const frame = await this.#read()
        if (frame.length === 0) controller.close()
        else controller.enqueue(frame)
      },
      cancel: () => cancel?.(),
    })
  }

  async #read(): Promise<Buffer> {
    for (;;) {
      const frame = this.#frames.shift()
      if (this.#frames.length === 0) this.#stream.resume()
      if (frame !== undefined) return frame
      this.signal.throwIfAborted()
      await new Promise<void>((resolve) => {
        this.#wakeReader = resolve
      })
    }
  }

  async #writeChunk(chunk: Uint8Array): Promise<void> {
    for (let at = 0; at < chunk.length; at += FRAME_BYTES_MAX) await this.#write(Buffer.from(chunk.subarray(at, at + FRAME_BYTES_MAX)))
  }

  async #write(frame: Buffer): Promise<void> {
    if (this.signal.aborted || this.#stream.write(frame)) return
    await new Promise<void>((resolve) => {
      this.#wakeWriter = resolve
    })
  }
}
