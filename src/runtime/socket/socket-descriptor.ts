// SPDX-License-Identifier: Apache-2.0
// Writes directly to a socket's descriptor. For a single message, the stream layer costs as much as the system call (D-153).
import { writeSync, writevSync } from 'node:fs'
import type { Socket } from 'node:net'
import { type Gathered, isOnePiece } from '#base/binary/gathered'

const NO_DESCRIPTOR = -1
const NOTHING = Buffer.alloc(0)

/** The non-blocking descriptor of a plain socket. NO_DESCRIPTOR for TLS and on Windows. */
export function descriptorOf(socket: Socket): number {
  const descriptor = (socket as { readonly _handle?: { readonly fd?: number } | null })._handle?.fd
  return 'encrypted' in socket || descriptor === undefined || descriptor < 0 ? NO_DESCRIPTOR : descriptor
}

/** Why a write would fail, if the connection is broken. Sends nothing. The socket must be open. */
export function writeErrorOf(descriptor: number): Error | undefined {
  try {
    if (descriptor !== NO_DESCRIPTOR) writeSync(descriptor, NOTHING)
    return undefined
  } catch (error) {
    const failure = error as NodeJS.ErrnoException
    return failure.code === 'EAGAIN' ? undefined : failure
  }
}

/**
 * Returns the bytes written; the caller queues the rest on the stream. The socket must be writable with an empty stream buffer, since
 * a closed socket's descriptor may have been reused. `length` limits a single buffer.
 */
export function writeAtOnce(descriptor: number, bytes: Gathered, length?: number): number {
  if (descriptor === NO_DESCRIPTOR) return 0
  try {
    return isOnePiece(bytes) ? writeSync(descriptor, bytes, 0, length ?? bytes.length, null) : writevSync(descriptor, bytes)
  } catch {
    // The send buffer is full or the peer is gone. The stream handles both.
    return 0
  }
}
