// SPDX-License-Identifier: Apache-2.0
// The `SourceClients` port on Node.js and optional npm drivers.

import { Socket } from 'node:net'
import type { AllowedHosts } from '#base/allowed-hosts'
import { assert } from '#base/assert'
import type { DatabaseAddress } from '#base/port/backends'
import type {
  JsonWebKey,
  LdapClient,
  LdapSettings,
  OutgoingSocket,
  RecordClient,
  ServiceClient,
  SocketAddress,
  SocketHandler,
  SourceClients,
  SourceLimits,
  SqlPool,
  WebSocketAddress,
} from '#base/port/source-client'
import { NodeHttp } from '../node-http.ts'
import { NodeDialer } from '../socket/node-dialer.ts'
import { openSocket } from '../socket/outgoing-socket.ts'
import { openSqlPool } from '../sql/connect-sql.ts'
import { openWebSocket } from '../web-socket/outgoing-web-socket.ts'
import { LdapSource } from './ldap-source.ts'
import { publicKey } from './public-key.ts'
import { RedisSource } from './redis-source.ts'
import { SqlSource } from './sql-source.ts'

export class NodeSources implements SourceClients {
  readonly dialer: NodeDialer | undefined

  constructor(dialer?: NodeDialer) {
    this.dialer = dialer
  }

  confinedTo(hosts: () => AllowedHosts): SourceClients {
    return new NodeSources(new NodeDialer(hosts))
  }

  sql(url: string, statement: string, limits: SourceLimits): RecordClient {
    this.#assertUnconfined()
    return new SqlSource(url, statement, limits)
  }

  sqlWriter(address: DatabaseAddress, limits: SourceLimits): SqlPool {
    return openSqlPool(address, { ...limits, isWriter: true, createSocket: () => this.dialer?.socket() ?? new Socket() })
  }

  redis(url: string, limits: SourceLimits): RecordClient {
    this.#assertUnconfined()
    return new RedisSource(url, limits)
  }

  ldap(settings: LdapSettings, limits: SourceLimits): LdapClient {
    this.#assertUnconfined()
    return new LdapSource(settings, limits)
  }

  http(limits: SourceLimits & { readonly answerBytesMax: number }): ServiceClient {
    return new NodeHttp(limits, this.dialer)
  }

  socket(address: SocketAddress, handler: SocketHandler): OutgoingSocket {
    return openSocket(address, handler, this.dialer)
  }

  webSocket(address: WebSocketAddress, handler: SocketHandler): OutgoingSocket {
    return openWebSocket(address, handler, this.dialer)
  }

  publicKey(pem: Buffer): JsonWebKey | undefined {
    return publicKey(pem)
  }

  #assertUnconfined(): void {
    assert(this.dialer === undefined, 'authentication does not use the confined clients')
  }
}
