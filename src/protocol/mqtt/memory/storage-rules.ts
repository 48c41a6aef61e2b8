// SPDX-License-Identifier: Apache-2.0
// Chooses where a client's persistent session is kept, by the [[mqtt.session]] tables.
import type { Config } from '#base/config/schema'

type Settings = Pick<Config['mqtt'], 'session' | 'sessionStorage'>

export interface ConnectingClient {
  readonly clientId: string
  readonly userName: string | undefined
  readonly listener: string
}

/** The first table whose conditions all hold decides. */
export function sessionStorageOf({ session, sessionStorage }: Settings, client: ConnectingClient): Settings['sessionStorage'] {
  const table = session.find(
    ({ users, clientIds, listeners }) =>
      isListed(users, client.userName) && isListed(clientIds, client.clientId) && isListed(listeners, client.listener),
  )
  return table?.storage ?? sessionStorage
}

export const usesMemorySessions = ({ session, sessionStorage }: Settings): boolean =>
  sessionStorage === 'memory' || session.some(({ storage }) => storage === 'memory')

/** A pattern that ends in '*' matches by prefix. */
function isListed(patterns: readonly string[] | undefined, name: string | undefined): boolean {
  if (patterns === undefined) return true
  return (
    name !== undefined && patterns.some((pattern) => (pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : pattern === name))
  )
}
