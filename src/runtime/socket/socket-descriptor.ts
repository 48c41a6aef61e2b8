// SPDX-License-Identifier: Apache-2.0
// Writes to a socket past its stream, which would cost a lone message as much as the system call (D-153).
import { writeSync, writevSync } from 'node:fs'
import type { Socket } from 'node:net'
import { type Gathered, isOnePiece } from '#base/binary/gathered'

const NO_DESCRIPTOR = -1

/** Of a socket that carries its bytes as they are; Node has set it not to block. On Windows sockets have none. */
export function descriptorOf(socket: Socket): number {
  const descriptor = (socket as { readonly _handle?: { readonly fd?: number } | null })._handle?.fd
  return 'encrypted' in socket || descriptor === undefined || descriptor < 0 ? NO_DESCRIPTOR : descriptor
}

/**
 * Returns how many bytes the system took; the rest is for the stream. Only while the socket is writable and its stream holds nothing: the descriptor of a closed socket
 * may be another one's.
 */
export function writeAtOnce(descriptor: number, bytes: Gathered): number {
  if (descriptor === NO_DESCRIPTOR) return 0
  try {
    return isOnePiece(bytes) ? writeSync(descriptor, bytes, 0, bytes.length, null) : writevSync(descriptor, bytes)
  } catch {
    // No room, or the peer is gone: the stream meets the same, and waits or reports it.
    return 0
  }
}
