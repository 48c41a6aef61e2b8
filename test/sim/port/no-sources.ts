// SPDX-License-Identifier: Apache-2.0
// A stub for external authentication backends, for nodes that have none configured.
import type { SourceClients } from '#base/port/source-client'

const refuse = (): never => {
  throw new Error('this node has no outside sources of users')
}

export const NO_SOURCES: SourceClients = Object.freeze({
  confinedTo: () => NO_SOURCES,
  sql: refuse,
  sqlWriter: refuse,
  redis: refuse,
  ldap: refuse,
  http: refuse,
  socket: refuse,
  webSocket: refuse,
  publicKey: refuse,
})
