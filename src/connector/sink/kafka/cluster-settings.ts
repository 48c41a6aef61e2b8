// SPDX-License-Identifier: Apache-2.0
// Connection settings, shared by the connectors that reach a Kafka cluster.

import * as z from 'zod'
import { KAFKA_TOPIC_NAME } from '#base/config/section/kafka-schema'
import { isLinkLocal } from '#base/ip-network'
import type { BrokerAddress, RemoteCluster } from '#contract/client/kafka-gateway'
import { type BridgeRoute, HOPS_SETTING } from '../loop-detection.ts'
import { CA_CERTIFICATE, SERVER_NAME } from '../server.ts'
import { DURATION } from '../setting.ts'

const BROKER = /^([\w.-]+|\[[\da-f:.]+\]):(\d{1,5})$/i
const BROKERS = z.string().transform((text, check): readonly string[] => {
  const brokers = text.split(',').map((broker) => broker.trim())
  for (const broker of brokers) {
    const host = BROKER.exec(broker)?.[1]
    if (host === undefined || !URL.canParse(`kafka://${broker}`)) check.addIssue('expected HOST:PORT, or several with commas between them')
    else if (isLinkLocal(host)) check.addIssue(`${host} is a link-local address`)
  }
  return brokers
})

export const TOPIC_NAME = z.string().regex(KAFKA_TOPIC_NAME, 'expected a Kafka topic: 1 to 249 letters, digits, ".", "_" or "-"')

export const CLUSTER_SETTINGS = z.strictObject({
  brokers: BROKERS.describe('Bootstrap brokers: host1:9092,host2:9092.').meta({ examples: ['host:9092'] }),
  username: z.string().optional().describe('User name for SASL.'),
  password: z.string().optional().describe('Password, such as "${env:CONNECTOR_KAFKA}".'),
  mechanism: z
    .enum(['plain', 'scram-sha-256', 'scram-sha-512'])
    .default('plain')
    .describe('SASL mechanism. "plain" sends the password in clear text: use TLS.'),
  tls: z.boolean().default(false).describe('Connects with TLS. So does a connector that has `ca`, `server_name` or `client_cert`.'),
  ca: CA_CERTIFICATE,
  server_name: SERVER_NAME,
  client_cert: z.string().includes('-----BEGIN').optional().describe('Client certificate for the brokers, in PEM: "${file:client.pem}".'),
  client_key: z.string().includes('-----BEGIN').optional().describe('Private key of the client certificate, in PEM: "${file:client.key}".'),
  hops_max: HOPS_SETTING,
  timeout: DURATION.default(30_000).describe('Request timeout.'),
})
export type ClusterSettings = z.output<typeof CLUSTER_SETTINGS>

export const CLUSTER_SECRETS: readonly string[] = ['password', 'client_key']

/** Loop detection identifies the remote cluster by its first bootstrap broker. */
export const bridgeRouteOf = ({ brokers, hops_max: hopsMax }: ClusterSettings, cluster: string): BridgeRoute => ({
  cluster,
  url: `kafka://${brokers[0]}`,
  hopsMax,
})

const MECHANISMS = { plain: 'PLAIN', 'scram-sha-256': 'SCRAM-SHA-256', 'scram-sha-512': 'SCRAM-SHA-512' } as const

export function remoteClusterOf(settings: Omit<ClusterSettings, 'hops_max'>, connector: string): RemoteCluster {
  const { username, password = '', ca, server_name: serverName, client_cert: cert, client_key: key } = settings
  const usesTls = settings.tls || (ca ?? cert ?? serverName) !== undefined
  return {
    brokers: settings.brokers.map(addressOf),
    tls: usesTls ? { ca: bytesOf(ca), cert: bytesOf(cert), key: bytesOf(key), isVerified: true, serverName } : undefined,
    login: username === undefined ? undefined : { mechanism: MECHANISMS[settings.mechanism], username, password },
    clientId: `robustmq-${connector}`,
    timeoutMs: settings.timeout,
  }
}

const bytesOf = (pem: string | undefined): Buffer | undefined => (pem === undefined ? undefined : Buffer.from(pem))

function addressOf(broker: string): BrokerAddress {
  const colon = broker.lastIndexOf(':')
  return { host: broker.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(broker.slice(colon + 1)) }
}
