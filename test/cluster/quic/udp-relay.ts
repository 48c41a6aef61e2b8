// SPDX-License-Identifier: Apache-2.0
// A NAT for one client: forwards its datagrams to a local port, from a loopback address that the test can change.
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import type { TestScope } from '../server-process.ts'

export async function bindUdp(context: TestScope, host: string, port = 0): Promise<Socket> {
  const socket = createSocket('udp4').bind(port, host)
  context.after(() => void socket.close())
  await once(socket, 'listening')
  return socket
}

/** Drops every `dropEvery`th datagram. */
export async function startRelay(context: TestScope, serverPort: number, dropEvery = Number.POSITIVE_INFINITY) {
  let outside: Socket | undefined
  let clientPort = 0
  let datagrams = 0
  context.after(() => {
    outside = undefined
  })
  const inside = (await bindUdp(context, '127.0.0.1')).on('message', (datagram, { port }) => {
    clientPort = port
    if (++datagrams % dropEvery !== 0) outside?.send(datagram, serverPort, '127.0.0.1')
  })
  /** Abandons the previous address, and returns the new one. */
  const moveTo = async (host: string): Promise<string> => {
    const socket = await bindUdp(context, host)
    outside = socket.on('message', (datagram) => {
      if (outside === socket && ++datagrams % dropEvery !== 0) inside.send(datagram, clientPort, '127.0.0.1')
    })
    return `${host}:${socket.address().port}`
  }
  return { address: `127.0.0.1:${inside.address().port}`, moveTo }
}
