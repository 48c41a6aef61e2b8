// SPDX-License-Identifier: Apache-2.0
// Which address of this machine another one sees.
import { lookup } from 'node:dns/promises'
import { connect } from 'node:net'
import { networkInterfaces } from 'node:os'
import { isWildcard } from '#base/address'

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

/** Whether a connection to `host` would arrive at a listener that this machine binds to `bound`. */
export async function reachesListener(host: string, bound: string): Promise<boolean> {
  // The qualified name of a container may resolve only after it has started.
  if (host === bound || host.startsWith(`${bound}.`)) return true
  const own = isWildcard(bound) ? Object.values(networkInterfaces()).flat() : await addressesOf(bound)
  return (await addressesOf(host)).some(({ address }) => own.some((local) => local?.address === address))
}

/** Empty for a name that does not resolve. */
const addressesOf = (host: string): Promise<readonly { readonly address: string }[]> => lookup(host, { all: true }).catch(() => [])
