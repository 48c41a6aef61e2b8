// SPDX-License-Identifier: Apache-2.0
// What a connector needs from the Kafka protocol: a consumer and a producer for another cluster.
import type { SocketAddress } from '#base/port/source-client'

export interface BrokerAddress {
  readonly host: string
  readonly port: number
}

export interface SaslCredentials {
  readonly mechanism: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512'
  readonly username: string
  readonly password: string
}

export interface RemoteCluster {
  /** The bootstrap brokers. */
  readonly brokers: readonly BrokerAddress[]
  readonly tls: SocketAddress['tls']
  readonly login: SaslCredentials | undefined
  readonly clientId: string
  /** The request timeout. */
  readonly timeoutMs: number
}
