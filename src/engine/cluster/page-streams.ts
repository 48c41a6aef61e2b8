// SPDX-License-Identifier: Apache-2.0
// Carries reads of records over one long-lived stream per host and kind of read. A gRPC call would copy a page three times on
// the host, which serves every broker and worker, and would time out while its reply is arriving.
//
//   request := id u32 | request (read-wire)
//   reply   := id u32 | last u8 | bytes          the answer (read-wire) is the bytes of all replies with the id
//
// A last reply without bytes means that the read has failed. The client then repeats it as a call, which reports the error. It also
// falls back to calls when the stream ends.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexHandler, DuplexListener, RpcClient, RpcDuplex, RpcPeer, UnaryHandler } from '#contract/client/cluster/rpc'
import type { EngineClient } from '#contract/client/engine-client'
import { LOG_SERVICE } from './append-stream.ts'
import { decodePageRequest, gatherPage, READ_CALL } from './read-wire.ts'

export const PAGE_STREAM = 'pages'

/** The other reads with large replies, and their streams. */
const OTHER_STREAMS: ReadonlyMap<string, string> = new Map([
  [READ_CALL.all, 'backfillPages'],
  [READ_CALL.key, 'keyPages'],
  [READ_CALL.exactly, 'exactPages'],
])
/** By the full name of the call. */
const STREAMS: ReadonlyMap<string, string> = new Map(
  [[READ_CALL.page, PAGE_STREAM], ...OTHER_STREAMS].map(([call, stream]) => [`${LOG_SERVICE}/${call}`, `${LOG_SERVICE}/${stream}`]),
)
const ID_BYTES = 4
const HEADER_BYTES = ID_BYTES + 1
/** A larger frame would be copied to be split. */
const FRAME_BYTES = 128 * 1024
const REOPEN_MS = 10_000

export class PageStreams implements Pick<RpcClient, 'unary'> {
  readonly #client: Pick<RpcClient, 'unary' | 'duplex'>
  readonly #clock: Clock
  /** By node and name. */
  readonly #streams = new Map<string, PageStream>()
  #isStopped = false

  constructor(client: Pick<RpcClient, 'unary' | 'duplex'>, clock: Clock) {
    this.#client = client
    this.#clock = clock
  }

  async unary(node: NodeId, call: string, request: Buffer, deadlineMs: number): Promise<Buffer> {
    const endMs = this.#clock.monotonic() + deadlineMs
    const name = STREAMS.get(call)
    const answer = name === undefined ? undefined : await this.#streamTo(node, name)?.read(request, deadlineMs)
    return answer ?? (await this.#client.unary(node, call, request, Math.max(1, Math.ceil(endMs - this.#clock.monotonic()))))
  }

  stop(): void {
    this.#isStopped = true
    for (const stream of this.#streams.values()) stream.close()
  }

  #streamTo(node: NodeId, name: string): PageStream | undefined {
    const key = `${node} ${name}`
    const known = this.#streams.get(key)
    if (known !== undefined && known.reopenMs === undefined) return known
    if (this.#isStopped || this.#clock.monotonic() < (known?.reopenMs ?? Number.NEGATIVE_INFINITY)) return undefined
    const stream = new PageStream(this.#client, node, name, this.#clock)
    this.#streams.set(key, stream)
    return stream
  }
}

interface PendingRead {
  readonly sentMs: number
  readonly pieces: Buffer[]
  settle(answer: Buffer | undefined): void
}

class PageStream implements DuplexListener {
  /** When another stream may replace this one. Undefined while it is open. */
  reopenMs: number | undefined
  readonly #node: NodeId
  readonly #clock: Clock
  readonly #stream: RpcDuplex
  readonly #pending = new Map<number, PendingRead>()
  #lastId = 0
  #frameCount = 0
  /** When the read was sent that the latest frame answers. */
  #answeredSentMs = 0

  constructor(client: Pick<RpcClient, 'duplex'>, node: NodeId, name: string, clock: Clock) {
    this.#node = node
    this.#clock = clock
    this.#stream = client.duplex(node, name, this)
  }

  /** Resolves with undefined if the read must be repeated as a call. */
  read(request: Buffer, deadlineMs: number): Promise<Buffer | undefined> {
    this.#lastId = (this.#lastId + 1) >>> 0
    const id = this.#lastId
    const header = Buffer.allocUnsafe(ID_BYTES)
    header.writeUInt32BE(id)
    this.#stream.write([header, request])
    return new Promise((resolve, reject) => {
      const sentMs = this.#clock.monotonic()
      let frameCount = this.#frameCount
      const check = (): void => {
        // Replies queue behind each other. Only one to a read that was sent after this deadline shows that the host has missed it.
        if (this.#frameCount > frameCount && this.#answeredSentMs < sentMs + deadlineMs) {
          frameCount = this.#frameCount
          timer = this.#clock.after(deadlineMs, check)
          return
        }
        this.#pending.delete(id)
        // The host then drops the replies that nobody waits for.
        if (this.#pending.size === 0) this.close()
        reject(new PlatformError(ERROR_CODES.outcomeUnknown, `node ${this.#node} has not answered a read in time`))
      }
      let timer = this.#clock.after(deadlineMs, check)
      const settle = (answer: Buffer | undefined): void => {
        timer.cancel()
        this.#pending.delete(id)
        resolve(answer)
      }
      this.#pending.set(id, { sentMs, pieces: [], settle })
    })
  }

  close(): void {
    this.reopenMs ??= this.#clock.monotonic()
    this.#stream.end()
    this.onEnd()
  }

  onMessage(frame: Buffer): void {
    if (frame.length < HEADER_BYTES) throw malformed()
    const read = this.#pending.get(frame.readUInt32BE())
    this.#frameCount++
    this.#answeredSentMs = read?.sentMs ?? 0
    read?.pieces.push(frame.subarray(HEADER_BYTES))
    if (frame[ID_BYTES] === 1) read?.settle(frame.length === HEADER_BYTES ? undefined : Buffer.concat(read.pieces))
  }

  /** The readers bound the pages in flight. */
  onDrain(): void {}

  onEnd(): void {
    this.reopenMs ??= this.#clock.monotonic() + REOPEN_MS
    for (const { settle } of this.#pending.values()) settle(undefined)
  }
}

export const servePages = (reads: Pick<EngineClient, 'read'>): DuplexHandler =>
  serve(async (request) => gatherPage(await reads.read(decodePageRequest(request))))

/** The streams for those of the calls that have one, except PAGE_STREAM. */
export const serveOtherPages = (calls: readonly (readonly [string, UnaryHandler])[]): readonly (readonly [string, DuplexHandler])[] =>
  calls.flatMap(([call, handler]) => {
    const name = OTHER_STREAMS.get(call)
    return name === undefined ? [] : [[name, serve(async (request, peer) => [await handler(request, peer)])] as const]
  })

const serve =
  (answer: (request: Buffer, peer: RpcPeer) => Promise<readonly Buffer[]>): DuplexHandler =>
  (stream, peer) => ({
    onMessage: (frame) => {
      if (frame.length < ID_BYTES) throw malformed()
      const id = frame.readUInt32BE()
      void answer(frame.subarray(ID_BYTES), peer)
        .catch(() => [])
        .then((pieces) => reply(stream, id, pieces))
    },
    onDrain: () => {},
    onEnd: () => {},
  })

function reply(stream: RpcDuplex, id: number, pieces: readonly Buffer[]): void {
  let frame: Buffer[] = []
  let bytes = 0
  const send = (isLast: boolean): void => {
    const header = Buffer.allocUnsafe(HEADER_BYTES)
    header.writeUInt32BE(id)
    header[ID_BYTES] = Number(isLast)
    stream.write([header, ...frame])
    frame = []
    bytes = 0
  }
  for (const piece of pieces)
    for (let at = 0; at < piece.length; at += FRAME_BYTES) {
      const part = piece.subarray(at, at + FRAME_BYTES)
      if (bytes + part.length > FRAME_BYTES) send(false)
      frame.push(part)
      bytes += part.length
    }
  send(true)
}

const malformed = (): PlatformError => new PlatformError(ERROR_CODES.dataDamaged, 'a frame of a page stream has no header')
