// SPDX-License-Identifier: Apache-2.0
// Streams values as server-sent events (HTML Living Standard 9.2) until the caller disconnects or loses permission.
import type { Context } from 'hono'
import { streamSSE } from 'hono/streaming'
import type { Clock, Timer } from '#base/port/clock'

/** Proxies close idle connections. */
const HEARTBEAT_MS = 15_000
const HEARTBEAT = ': \n\n'

export interface StreamPermission {
  /** Checked on every change, and with each heartbeat because credentials also expire. */
  isGranted(): Promise<boolean>
  /** Returns the function that stops watching. */
  watch(changed: () => void): () => void
}

export function eventStream(context: Context, values: AsyncIterable<unknown>, clock: Clock, permission: StreamPermission): Response {
  return streamSSE(context, async (stream) => {
    const iterator = values[Symbol.asyncIterator]()
    let isEnded = false
    const end = (): void => {
      isEnded = true
      void iterator.return?.()
    }
    const authorize = async (): Promise<void> => {
      if (!(await permission.isGranted())) end()
    }
    stream.onAbort(end)
    let timer: Timer | undefined
    // Heartbeats are skipped during a blocked write, so nothing accumulates for a client that does not read.
    let isWriting = false
    const write = async (text: string): Promise<void> => {
      isWriting = true
      await stream.write(text)
      isWriting = false
    }
    const heartbeat = async (): Promise<void> => {
      await authorize()
      if (isEnded) return
      if (!isWriting) void write(HEARTBEAT)
      arm()
    }
    const arm = (): void => {
      timer = clock.after(HEARTBEAT_MS, () => void heartbeat())
    }
    arm()
    const stopWatching = permission.watch(() => void authorize())
    try {
      // Permission may have been lost while the route opened the stream.
      await authorize()
      // Flushes the headers, so the client sees at once that the stream is open.
      await write(HEARTBEAT)
      for (let next = await iterator.next(); next.done !== true && !isEnded; next = await iterator.next())
        await write(`data: ${JSON.stringify(next.value)}\n\n`)
    } finally {
      isEnded = true
      stopWatching()
      timer?.cancel()
    }
  })
}
