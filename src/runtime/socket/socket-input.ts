// SPDX-License-Identifier: Apache-2.0
// Reads sockets into one buffer that all of them share. Left to itself Node makes a buffer for each chunk and passes it through a stream: for a lone message that
// is a good part of the work, and in bulk the garbage has V8 collect the whole heap again and again.
//
// This is the option `onread` of Node's sockets, which a server does not offer for those that it accepts. So it is set afterwards, in the fields in which a
// socket keeps it. A version of Node that keeps it elsewhere reads in its usual way.
import { Socket } from 'node:net'
import { Readable } from 'node:stream'

/** As much as Node reads at once. */
const SHARED = Buffer.allocUnsafeSlow(64 * 1024)
const FIELDS = findFields()

interface Fields {
  readonly buffer: symbol
  readonly callback: symbol
}

interface Insides extends Record<symbol, unknown> {
  readonly _handle?: { useUserBuffer?(buffer: Buffer): void } | null
}

/** Gets the socket as `this`. Returns false to stop reading until the socket is resumed. */
export type SharedReader = (this: Socket, size: number) => boolean

/** Makes the function that `readShared` takes; one serves all sockets. `onData` must not keep the chunk. While a socket is paused, its chunks come as 'data' later. */
export function sharedReader(onData: (this: Socket, chunk: Buffer) => void): SharedReader {
  return function (size) {
    const chunk = SHARED.subarray(0, size)
    if (this.isPaused() || this.readableLength > 0) return this.push(Buffer.from(chunk))
    onData.call(this, chunk)
    return true
  }
}

/** For a socket of plain TCP. */
export function readShared(socket: Socket, reader: SharedReader): void {
  const insides = socket as unknown as Insides
  if (FIELDS === undefined || insides._handle?.useUserBuffer === undefined) return
  insides[FIELDS.buffer] = SHARED
  insides[FIELDS.callback] = reader
  insides._handle.useUserBuffer(SHARED)
}

/** Unlike `pause` of a socket with `onread`, it goes on listening until a chunk comes: a peer that leaves without another word is noticed. */
export function pauseSocket(socket: Socket): void {
  Readable.prototype.pause.call(socket)
}

function findFields(): Fields | undefined {
  const callback = (): boolean => true
  const sample = new Socket({ onread: { buffer: SHARED, callback } } as ConstructorParameters<typeof Socket>[0]) as unknown as Insides
  const fieldOf = (value: unknown): symbol | undefined => Object.getOwnPropertySymbols(sample).find((field) => sample[field] === value)
  const fields = { buffer: fieldOf(SHARED), callback: fieldOf(callback) }
  return fields.buffer && fields.callback && { buffer: fields.buffer, callback: fields.callback }
}
