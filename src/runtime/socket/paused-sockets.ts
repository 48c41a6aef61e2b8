// SPDX-License-Identifier: Apache-2.0
// Finds the paused sockets whose peer is gone. Node stops polling a socket that it does not read, so it would miss even a reset.
//
// An empty write sends nothing, but fails on a broken connection. TCP keepalive breaks the connection if the peer has vanished, or if
// its close is stuck behind unread input.
import type { Socket } from 'node:net'

const PROBE_MS = 3_000
const KEEP_ALIVE_MS = 30_000
const NOTHING = Buffer.alloc(0)

/** The probe intervals that have ended during each socket's pause. */
const paused = new Map<Socket, number>()
let timer: NodeJS.Timeout | undefined

export function watchPaused(socket: Socket): void {
  if (socket.destroyed || paused.has(socket)) return
  paused.set(socket, 0)
  if (timer === undefined) timer = setTimeout(probeAll, PROBE_MS).unref()
}

export function unwatchPaused(socket: Socket): void {
  if ((paused.get(socket) ?? 0) > 1 && !socket.destroyed) socket.setKeepAlive(false)
  paused.delete(socket)
}

function probeAll(): void {
  for (const [socket, intervals] of paused) {
    paused.set(socket, intervals + 1)
    // A failed probe discards the unread input, which a short pause would still deliver.
    if (intervals === 0 || !socket.writable) continue
    if (intervals === 1) socket.setKeepAlive(true, KEEP_ALIVE_MS)
    if (socket.writableLength === 0) socket.write(NOTHING)
  }
  timer = paused.size === 0 ? undefined : setTimeout(probeAll, PROBE_MS).unref()
}
