// SPDX-License-Identifier: Apache-2.0
// The servers that know users, reached by the clients that npm has for them.
import type {
  DirectoryClient,
  DirectorySettings,
  JsonWebKey,
  OutgoingSocket,
  RecordClient,
  ServiceClient,
  SocketAddress,
  SocketHandler,
  SourceClients,
  SourceLimits,
} from '#base/port/source-client'
import { NodeHttp } from '../node-http.ts'
import { openSocket } from '../socket/outgoing-socket.ts'
import { LdapSource } from './ldap-source.ts'
import { openMysql } from './mysql-source.ts'
import { openPostgresql } from './postgresql-source.ts'
import { publicKey } from './public-key.ts'
import { RedisSource } from './redis-source.ts'
import { SqlSource } from './sql-source.ts'

export class NodeSources implements SourceClients {
  sql(url: string, statement: string, limits: SourceLimits): RecordClient {
    const open = url.startsWith('postgres') ? openPostgresql : openMysql
    return new SqlSource(statement, () => open(url, limits))
  }

  redis(url: string, limits: SourceLimits): RecordClient {
    return new RedisSource(url, limits)
  }

  ldap(settings: DirectorySettings, limits: SourceLimits): DirectoryClient {
    return new LdapSource(settings, limits)
  }

  http(limits: SourceLimits & { readonly answerBytesMax: number }): ServiceClient {
    return new NodeHttp(limits)
  }

  socket(address: SocketAddress, handler: SocketHandler): OutgoingSocket {
    return openSocket(address, handler)
  }

  publicKey(pem: Buffer): JsonWebKey | undefined {
    return publicKey(pem)
  }
}
