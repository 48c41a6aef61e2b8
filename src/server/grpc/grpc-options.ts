// SPDX-License-Identifier: Apache-2.0
// Channel options and TLS credentials for connections between nodes.
import { X509Certificate } from 'node:crypto'
import { createSecureContext } from 'node:tls'
import { ChannelCredentials, type ChannelOptions, experimental, ServerCredentials } from '@grpc/grpc-js'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isAssignedEngine, isBrokerNode } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import type { Certificates, ClusterTls } from './trust/certificates.ts'

export interface ClusterProtection {
  /** Shared by all nodes; '' for none. */
  readonly secret: string
  readonly tls: ClusterTls | undefined
}

/** The common name or subject alternative name required in a node's certificate. Nodes with assigned ids share one per role. */
export const certificateName = (node: NodeId): string => `node-${isBrokerNode(node) ? 'broker' : isAssignedEngine(node) ? 'engine' : node}`

function reasonForName(node: NodeId): string {
  if (isBrokerNode(node)) return 'broker-only nodes and workers use it'
  return isAssignedEngine(node) ? 'engines without a node_id use it' : `node_id is ${node}`
}

/** Throws `configInvalid` if the files are unusable or the certificate is not for this node. */
export function checkClusterTls({ cert, key, ca }: ClusterTls, node: NodeId): void {
  const invalid = (text: string, cause?: unknown): PlatformError => new PlatformError(ERROR_CODES.configInvalid, text, { cause })
  try {
    createSecureContext({ cert: cert.bytes, key: key.bytes, ca: ca.bytes })
  } catch (cause) {
    throw invalid(`cannot use cluster.tls_cert ${cert.path}, tls_key ${key.path} and tls_ca ${ca.path}: ${messageOf(cause)}`, cause)
  }
  const name = certificateName(node)
  if (new X509Certificate(cert.bytes).checkHost(name) === undefined)
    throw invalid(`cluster.tls_cert ${cert.path} is not for "${name}": issue one with that name, as ${reasonForName(node)}`)
}

/** Detects a dead peer within four seconds, even if packets are dropped silently. */
const KEEPALIVE = { 'grpc.keepalive_time_ms': 1000, 'grpc.keepalive_timeout_ms': 3000 } as const

/** The flow-control window of a stream. */
export const WINDOW_BYTES = 4 * 1024 * 1024
/** Concurrent calls and streams per connection. */
const STREAMS_MAX = 4096

const shared = (messageBytesMax: number): ChannelOptions => ({
  ...KEEPALIVE,
  'grpc.max_send_message_length': messageBytesMax,
  'grpc.max_receive_message_length': messageBytesMax,
  'grpc-node.flow_control_window': WINDOW_BYTES,
})

/** Channelz stays on: without it a forced shutdown leaves the connections open. Headers are bounded by what HTTP/2 in Node allows: 128 pairs in 64 KiB. */
export const serverOptions = (messageBytesMax: number): ChannelOptions => ({
  ...shared(messageBytesMax),
  'grpc.max_concurrent_streams': STREAMS_MAX,
})

/** Options for a dedicated connection without transparent retries, because every new connection needs a handshake. */
export const channelOptions = (messageBytesMax: number, to: NodeId, { tls }: ClusterProtection): ChannelOptions => ({
  ...shared(messageBytesMax),
  'grpc.enable_channelz': 0,
  'grpc.keepalive_permit_without_calls': 1,
  'grpc.use_local_subchannel_pool': 1,
  'grpc.enable_retries': 0,
  'grpc.enable_http_proxy': 0,
  'grpc.service_config_disable_resolution': 1,
  'grpc.client_idle_timeout_ms': 2 ** 31 - 1,
  // Verify the server's certificate against its node name instead of its address.
  ...(tls === undefined ? {} : { 'grpc.ssl_target_name_override': certificateName(to) }),
})

export const channelCredentials = ({ tls }: ClusterProtection): ChannelCredentials =>
  tls === undefined ? ChannelCredentials.createInsecure() : ChannelCredentials.createSsl(tls.ca.bytes, tls.key.bytes, tls.cert.bytes)

export const serverCredentials = (certificates: Certificates | undefined): ServerCredentials =>
  certificates === undefined
    ? ServerCredentials.createInsecure()
    : experimental.createCertificateProviderServerCredentials(certificates, certificates, true)
