// SPDX-License-Identifier: Apache-2.0
// The main function of the QUIC process: runs the endpoint as the node directs, and ends with the node.
import { rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { assertNever } from '#base/assert'
import { messageOf } from '#base/error'
import { type FromQuic, HEARTBEAT_MS, type QuicSetup, type ToQuic } from './messages.ts'
import type { QuicEndpoint } from './quic-endpoint.ts'

/** Returns false if no node has started this process. */
export function runQuic(): boolean {
  if (process.send === undefined) return false
  // A service manager signals every process of the node, which must disconnect its clients before this process ends.
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM']) process.on(signal, () => undefined)
  let starting: Promise<QuicEndpoint | undefined> | undefined
  process.on('message', (message: ToQuic) => {
    switch (message.kind) {
      case 'start':
        starting = start(message.setup)
        break
      case 'tls':
        void starting
          ?.then((endpoint) => endpoint?.setTls(message.tls))
          .catch((error) => report({ kind: 'reloadFailed', error: messageOf(error) }))
        break
      case 'closed':
        void starting?.then((endpoint) => endpoint?.onBrokerClosed(message.id))
        break
      default:
        assertNever(message)
    }
  })
  return true
}

async function start(setup: QuicSetup): Promise<QuicEndpoint | undefined> {
  try {
    const { QuicEndpoint } = await import('./quic-endpoint.ts')
    const endpoint = await QuicEndpoint.open(setup, report)
    const exit = (): void => {
      endpoint.close()
      rmSync(dirname(setup.socketPath), { recursive: true, force: true })
      process.exit(0)
    }
    const beat = (): void => (process.connected ? report({ kind: 'heartbeat' }) : exit())
    process.on('disconnect', exit)
    setInterval(beat, HEARTBEAT_MS)
    beat()
    return endpoint
  } catch (error) {
    report({ kind: 'startFailed', message: messageOf(error), code: (error as NodeJS.ErrnoException).code })
    return undefined
  }
}

/** After a failed send, 'disconnect' follows. */
function report(message: FromQuic): void {
  process.send?.(message, () => undefined)
}
