// SPDX-License-Identifier: Apache-2.0
// Reads all sockets into one shared buffer. By default Node allocates a buffer per chunk, which adds latency and triggers frequent
// full garbage collections under load.
//
// Servers do not offer the `onread` option for accepted sockets, so this sets its private fields. If a Node.js version lacks them,
// sockets are read normally.
import { Socket } from 'node:net'
import { Readable } from 'node:stream'

/** Node's own read size. */
const SHARED = Buffer.allocUnsafeSlow(64 * 1024)
/** Views of the shared buffer by size. A connection refers to its last chunk, so a new view per read would survive a scavenge. */
const SMALL_VIEWS = new Array<Buffer | undefined>(2048).fill(undefined)
const FIELDS = findFields()

interface Fields {
  readonly buffer: symbol
  readonly callback: symbol
}

interface SocketInternals extends Record<symbol, unknown> {
  readonly _handle?: { useUserBuffer?(buffer: Buffer): void } | null
}

/** Gets the socket as `this`. Returns false to stop reading until the socket is resumed. */
export type SharedReader = (this: Socket, size: number) => boolean

/**
 * Creates a reader that all sockets can share. `onData` must not retain the chunk. Chunks read while paused are copied and emitted
 * later as 'data'.
 */
export function sharedReader(onData: (this: Socket, chunk: Buffer) => void): SharedReader {
  return function (size) {
    const chunk = sharedView(size)
    if (this.isPaused() || this.readableLength > 0) return this.push(Buffer.from(chunk))
    onData.call(this, chunk)
    return true
  }
}

function sharedView(size: number): Buffer {
  if (size >= SMALL_VIEWS.length) return SHARED.subarray(0, size)
  SMALL_VIEWS[size] ??= SHARED.subarray(0, size)
  return SMALL_VIEWS[size]
}

/** Plain TCP only. */
export function readShared(socket: Socket, reader: SharedReader): void {
  const internals = socket as unknown as SocketInternals
  if (FIELDS === undefined || internals._handle?.useUserBuffer === undefined) return
  internals[FIELDS.buffer] = SHARED
  internals[FIELDS.callback] = reader
  internals._handle.useUserBuffer(SHARED)
}

/** Unlike `Socket.pause` with `onread`, keeps polling until the next chunk, so that a disconnect is still noticed. */
export function pauseSocket(socket: Socket): void {
  Readable.prototype.pause.call(socket)
}

function findFields(): Fields | undefined {
  const callback = (): boolean => true
  const sample = new Socket({ onread: { buffer: SHARED, callback } } as ConstructorParameters<
    typeof Socket
  >[0]) as unknown as SocketInternals
  const fieldOf = (value: unknown): symbol | undefined => Object.getOwnPropertySymbols(sample).find((field) => sample[field] === value)
  const fields = { buffer: fieldOf(SHARED), callback: fieldOf(callback) }
  return fields.buffer && fields.callback && { buffer: fields.buffer, callback: fields.callback }
}
