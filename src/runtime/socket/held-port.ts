// SPDX-License-Identifier: Apache-2.0
// Tells a port that a process listens at from one that is only the near end of a connection of this machine. Systems give out ports from 32768 on,
// the default of http_port among them, and keep each for up to a minute after its connection.
import { connect } from 'node:net'

export function nobodyListens(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, host, () => {
      socket.destroy()
      resolve(false)
    })
    socket.once('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'ECONNREFUSED'))
  })
}
