// SPDX-License-Identifier: Apache-2.0
// Which address of this machine another one sees.
import { connect } from 'node:net'

const ATTEMPT_MS = 3_000

/** The address from which this machine reaches that one; undefined when it does not. */
export function ownAddressTowards(host: string, port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: ATTEMPT_MS })
    const end = (address: string | undefined): void => {
      resolve(address)
      socket.destroy()
    }
    socket.once('connect', () => end(socket.localAddress))
    socket.once('timeout', () => end(undefined))
    socket.on('error', () => end(undefined))
  })
}
