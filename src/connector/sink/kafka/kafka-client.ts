// SPDX-License-Identifier: Apache-2.0
// Connection settings, client construction and error classification, shared by the Kafka sink and source.

import type kafkajs from 'kafkajs'
import type { ISocketFactory, Kafka, SASLOptions } from 'kafkajs'
import { messageOf } from '#base/error'
import { loadOptional } from '#base/optional-package'
import type { Dialer } from '#base/port/dialer'
import { serverNameOptions } from '#base/server-name'
import { connectionOutcome } from '../server.ts'
import type { ClusterSettings } from './cluster-settings.ts'

export interface KafkaClient {
  readonly library: typeof kafkajs
  readonly kafka: Kafka
}

/** Connects to nothing. Rejects with platformUnsupported when the package is missing. */
export async function openClient(settings: ClusterSettings, name: string, dialer: Dialer | undefined): Promise<KafkaClient> {
  const {
    brokers,
    username,
    password = '',
    mechanism,
    tls,
    ca,
    server_name: serverName,
    client_cert: cert,
    client_key: key,
    timeout,
  } = settings
  const { default: library } = await loadOptional('kafkajs', () => import('kafkajs'))
  await disableIdlePolling()
  const kafka = new library.Kafka({
    clientId: `robustmq-${name}`,
    brokers: [...brokers],
    ssl: (tls || (ca ?? cert ?? serverName) !== undefined) && { ca, cert, key, ...serverNameOptions(serverName, ca) },
    ...(username !== undefined && { sasl: { mechanism, username, password } as SASLOptions }),
    ...(dialer !== undefined && { socketFactory: socketFactoryOf(dialer) }),
    connectionTimeout: Math.min(timeout, 10_000),
    requestTimeout: timeout,
    // Enough to try each broker. The runtime does the waiting, and shows why.
    retry: { retries: brokers.length, initialRetryTime: 100, maxRetryTime: 500 },
    logLevel: library.logLevel.NOTHING,
  })
  return { library, kafka }
}

/** The remote cluster's id, if it has one. */
export async function clusterIdOf({ kafka }: KafkaClient): Promise<string | undefined> {
  const admin = kafka.admin()
  try {
    await admin.connect()
    return (await admin.describeCluster()).clusterId || undefined
  } finally {
    await admin.disconnect()
  }
}

const KEEP_ALIVE_MS = 60_000

/** Also checks the brokers that the cluster advertises. */
const socketFactoryOf =
  (dialer: Dialer): ISocketFactory =>
  ({ host, port, ssl, onConnect }) =>
    (dialer.connect(host, port, ssl || undefined, onConnect) as ReturnType<ISocketFactory>).setKeepAlive(true, KEEP_ALIVE_MS)

/**
 * kafkajs 2.2.4 polls each connection's queue every millisecond, even when it is empty. This patch runs the timer only while requests
 * are pending.
 */
async function disableIdlePolling(): Promise<void> {
  const { prototype } = (await import('kafkajs/src/network/requestQueue/index.js')).default
  const schedule = prototype.scheduleCheckPendingRequests
  if (schedule.name === 'scheduleWhenPending') return
  prototype.scheduleCheckPendingRequests = function scheduleWhenPending() {
    if (this.pending.length > 0) schedule.call(this)
  }
}

interface KafkaError extends Error {
  /** Name of an error code of the protocol. */
  readonly type?: string
  readonly retriable?: boolean
}

/** The client wraps an error once for each layer that has tried again. */
export function causeOf(error: unknown): KafkaError {
  let cause = error instanceof Error ? error : new Error(String(error))
  while (cause.name.startsWith('KafkaJS') && cause.cause instanceof Error) cause = cause.cause
  return cause
}

const CONFIG_ERRORS =
  /AUTHORIZATION_FAILED|SASL|^UNSUPPORTED_|^INVALID_(TOPIC|GROUP_ID|SESSION_TIMEOUT|REQUIRED_ACKS)|^INCONSISTENT_GROUP|^POLICY/

/** Classifies an error that no record caused. */
export function classifyKafkaError(error: unknown): { readonly kind: 'blocked' | 'retry'; readonly reason: string } {
  const cause = causeOf(error)
  const isSetUp =
    CONFIG_ERRORS.test(cause.type ?? '') || /SASL|DoesNotSupport/.test(cause.name) || connectionOutcome(cause).kind === 'blocked'
  return { kind: isSetUp ? 'blocked' : 'retry', reason: messageOf(cause) }
}
