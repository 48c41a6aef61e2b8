// SPDX-License-Identifier: Apache-2.0
// Distinguishes a port with a listener from one held by an outgoing connection. The default http_port lies in the ephemeral range,
// where a port stays taken for up to a minute after its connection closes.
import { connect } from 'node:net'

export function refusesConnections(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, host, () => {
      socket.destroy()
      resolve(false)
    })
    socket.once('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'ECONNREFUSED'))
  })
}
