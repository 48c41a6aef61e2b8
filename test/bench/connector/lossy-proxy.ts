// SPDX-License-Identifier: Apache-2.0
// A proxy that delays a server's responses, and drops some together with their connection.
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { freePort, type TestScope } from '../../cluster/server-process.ts'

export interface ProxyFaults {
  /** The delay of each response. */
  readonly delayMs: number
  /** The interval between dropped responses. */
  readonly lossMs: number
}

/** The minimum number of responses forwarded between two drops. */
const PASSED_MIN = 20

/** Starts a proxy for the port `target`, and returns the proxy's port. */
export async function openLossyProxy(context: TestScope, target: number, { delayMs, lossMs }: ProxyFaults): Promise<number> {
  const sockets = new Set<Socket>()
  let lostAtMs = performance.now()
  let passed = 0
  const listener = createServer((client) => {
    const server = connect(target, '127.0.0.1')
    const end = (): void => {
      for (const socket of [client, server]) {
        sockets.delete(socket)
        socket.destroy()
      }
    }
    for (const socket of [client, server]) {
      sockets.add(socket)
      // The last answers are still on their way.
      socket
        .setNoDelay(true)
        .on('error', () => undefined)
        .on('close', () => setTimeout(end, delayMs))
    }
    client.pipe(server)
    server.on('data', (answer) => {
      // Forwards some responses first after an idle period, or no login could ever complete.
      if (++passed > PASSED_MIN && performance.now() - lostAtMs > lossMs) {
        lostAtMs = performance.now()
        passed = 0
        end()
      } else setTimeout(() => client.write(answer), delayMs)
    })
  })
  const port = await freePort()
  listener.listen(port, '127.0.0.1')
  await once(listener, 'listening')
  context.after(() => {
    listener.close()
    for (const socket of sockets) socket.destroy()
  })
  return port
}
