// SPDX-License-Identifier: Apache-2.0
// Carries the page reads of consumers over one long-lived stream per host (D-2503). A gRPC call would copy a page three times on the
// host, which serves every broker and worker.
//
//   request := id u32 | page request (read-wire)
//   reply   := id u32 | last u8 | bytes          the answer (read-wire) is the bytes of all replies with the id
//
// A last reply without bytes means that the read has failed. The client then repeats it as a call, which reports the error. It also
// falls back to calls when the stream ends.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexHandler, DuplexListener, RpcClient, RpcDuplex } from '#contract/client/cluster/rpc'
import type { EngineClient } from '#contract/client/engine-client'
import { LOG_SERVICE } from './append-stream.ts'
import { decodePageRequest, gatherPage, READ_CALL } from './read-wire.ts'

export const PAGE_STREAM = 'pages'

const PAGE_CALL = `${LOG_SERVICE}/${READ_CALL.page}`
const ID_BYTES = 4
const HEADER_BYTES = ID_BYTES + 1
/** A larger frame would be copied to be split. */
const FRAME_BYTES = 128 * 1024
const REOPEN_MS = 10_000

export class PageStreams implements Pick<RpcClient, 'unary'> {
  readonly #client: Pick<RpcClient, 'unary' | 'duplex'>
  readonly #clock: Clock
  readonly #streams = new Map<NodeId, PageStream>()
  #isStopped = false

  constructor(client: Pick<RpcClient, 'unary' | 'duplex'>, clock: Clock) {
    this.#client = client
    this.#clock = clock
  }

  async unary(node: NodeId, call: string, request: Buffer, deadlineMs: number): Promise<Buffer> {
    const endMs = this.#clock.monotonic() + deadlineMs
    const answer = call === PAGE_CALL ? await this.#streamTo(node)?.read(request, deadlineMs) : undefined
    return answer ?? (await this.#client.unary(node, call, request, Math.ceil(endMs - this.#clock.monotonic())))
  }

  stop(): void {
    this.#isStopped = true
    for (const stream of this.#streams.values()) stream.close()
  }

  #streamTo(node: NodeId): PageStream | undefined {
    const known = this.#streams.get(node)
    if (known !== undefined && known.endedAtMs === undefined) return known
    if (this.#isStopped || this.#clock.monotonic() < (known?.endedAtMs ?? Number.NEGATIVE_INFINITY) + REOPEN_MS) return undefined
    const stream = new PageStream(this.#client, node, this.#clock)
    this.#streams.set(node, stream)
    return stream
  }
}

interface PendingRead {
  readonly pieces: Buffer[]
  settle(answer: Buffer | undefined): void
}

class PageStream implements DuplexListener {
  endedAtMs: number | undefined
  readonly #node: NodeId
  readonly #clock: Clock
  readonly #stream: RpcDuplex
  readonly #pending = new Map<number, PendingRead>()
  #lastId = 0

  constructor(client: Pick<RpcClient, 'duplex'>, node: NodeId, clock: Clock) {
    this.#node = node
    this.#clock = clock
    this.#stream = client.duplex(node, `${LOG_SERVICE}/${PAGE_STREAM}`, this)
  }

  /** Resolves with undefined if the read must be repeated as a call. */
  read(request: Buffer, deadlineMs: number): Promise<Buffer | undefined> {
    this.#lastId = (this.#lastId + 1) >>> 0
    const id = this.#lastId
    const header = Buffer.allocUnsafe(ID_BYTES)
    header.writeUInt32BE(id)
    this.#stream.write([header, request])
    return new Promise((resolve, reject) => {
      const timer = this.#clock.after(deadlineMs, () => {
        this.#pending.delete(id)
        reject(new PlatformError(ERROR_CODES.outcomeUnknown, `node ${this.#node} has not answered ${PAGE_CALL} in time`))
      })
      const settle = (answer: Buffer | undefined): void => {
        timer.cancel()
        this.#pending.delete(id)
        resolve(answer)
      }
      this.#pending.set(id, { pieces: [], settle })
    })
  }

  close(): void {
    this.#stream.end()
    this.onEnd()
  }

  onMessage(frame: Buffer): void {
    if (frame.length < HEADER_BYTES) throw malformed()
    const read = this.#pending.get(frame.readUInt32BE())
    read?.pieces.push(frame.subarray(HEADER_BYTES))
    if (frame[ID_BYTES] === 1) read?.settle(frame.length === HEADER_BYTES ? undefined : Buffer.concat(read.pieces))
  }

  /** The readers bound the pages in flight. */
  onDrain(): void {}

  onEnd(): void {
    this.endedAtMs ??= this.#clock.monotonic()
    for (const { settle } of this.#pending.values()) settle(undefined)
  }
}

export const servePages =
  (reads: Pick<EngineClient, 'read'>): DuplexHandler =>
  (stream) => ({
    onMessage: (frame) => {
      if (frame.length < ID_BYTES) throw malformed()
      const request = decodePageRequest(frame.subarray(ID_BYTES))
      const id = frame.readUInt32BE()
      const answer = async (): Promise<readonly Buffer[]> => gatherPage(await reads.read(request))
      void answer()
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
