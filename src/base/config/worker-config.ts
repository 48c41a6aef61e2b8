// SPDX-License-Identifier: Apache-2.0
// Derives the configuration of a child process from its node's. A worker runs as a broker-only cluster member.
import { joinAddress } from '../address.ts'
import { isBrokerOnly } from '../node-kind.ts'
import type { NodeAddress } from './key.ts'
import type { LoadedConfig } from './load.ts'
import { buildConfig, type Config } from './schema.ts'
import { readAdvertised } from './text/path-and-host.ts'

const LOOPBACK = '127.0.0.1'
/** The longest delay of a timer. */
const NEVER_MS = 2 ** 31 - 1

/** Turns a standalone node into a one-member cluster that its workers join with `secret`. Cluster members are unchanged. */
export function asMember(node: LoadedConfig, secret: string): LoadedConfig {
  const { nodeId, grpcPort, metaAddrs } = node.config
  if (metaAddrs.length > 0) return node
  return changed(node, [
    ['node_ip', LOOPBACK],
    ['meta_addrs', [{ node: nodeId, address: joinAddress(LOOPBACK, grpcPort) }]],
    ['cluster.secret', secret],
    ...['secret_file', 'tls_cert', 'tls_key', 'tls_ca'].map((name) => [`cluster.${name}`, ''] as const),
  ])
}

/** `worker` is one-based. `node` must be a cluster member; see `asMember`. */
export const workerConfig = (node: LoadedConfig, worker: number): LoadedConfig =>
  changed(node, [
    ['roles', ['broker']],
    ['join', false],
    ['data_path', `${node.config.dataPath}/workers/${worker}`],
    ['grpc_port', node.config.grpcPort + worker],
    ['meta_addrs', membersFor(node.config)],
    ['http_port', 0],
    ['mqtt.quic_port', 0],
    ['broker.workers', 1],
    ...kafkaAddressesOf(node.config.kafka, worker),
    ['listener', node.config.listener.map((row) => shareOf(row, node.config.broker.workers))],
  ])

/** That of a standalone node which reads a restored copy for a rescue. `counts` are the backup's group counts, by path. */
export const readerConfig = (settings: LoadedConfig['settings'], dataPath: string, counts: Readonly<Record<string, unknown>>): Config =>
  changed({ settings }, [
    ...Object.entries(counts),
    ['data_path', dataPath],
    ['node_id', 1],
    ['roles', ['meta', 'broker', 'engine']],
    ['meta_addrs', []],
    ['join', false],
    ['http_port', 0],
    ['broker.workers', 1],
    ['engine.retention.check_interval', NEVER_MS],
  ]).config

export const nodeDataPathOf = (workerDataPath: string): string => workerDataPath.replace(/\/workers\/\d+$/, '')

/** Kafka clients choose the broker for each request, so a worker needs addresses of its own (D-2500). */
function kafkaAddressesOf(kafka: Config['kafka'], worker: number): readonly (readonly [path: string, value: unknown])[] {
  const shift = (port: number): number => (port === 0 ? 0 : port + worker * kafka.workerPortStep)
  const shiftAdvertised = (text: string): string => {
    const address = readAdvertised(text)
    return address?.port === undefined ? text : joinAddress(address.host, shift(address.port))
  }
  const listeners = kafka.listener.map((row) => ({
    ...row,
    port: shift(row.port),
    ...(row.advertisedAddress !== undefined && { advertisedAddress: shiftAdvertised(row.advertisedAddress) }),
  }))
  return [
    ['kafka.listener', listeners],
    ['kafka.port', shift(kafka.port)],
    ['kafka.tls_port', shift(kafka.tlsPort)],
    ['kafka.advertised_address', shiftAdvertised(kafka.advertisedAddress)],
    ['kafka.advertised_tls_address', shiftAdvertised(kafka.advertisedTlsAddress)],
  ]
}

/** A worker's seed nodes: its parent first, unless the parent is broker-only. */
function membersFor({ nodeId, nodeIp, grpcPort, metaAddrs, roles }: Config): readonly NodeAddress[] {
  if (isBrokerOnly(roles)) return metaAddrs
  const own = metaAddrs.find(({ node }) => node === nodeId) ?? { node: nodeId, address: joinAddress(nodeIp, grpcPort) }
  return [own, ...metaAddrs.filter(({ node }) => node !== nodeId)]
}

/** Connections are spread evenly over workers, so listener-wide rate limits are divided evenly too. */
const shareOf = (row: Config['listener'][number], workers: number): Config['listener'][number] => ({
  ...row,
  ...(row.maxMessageRate !== undefined && { maxMessageRate: Math.ceil(row.maxMessageRate / workers) }),
  ...(row.maxByteRate !== undefined && { maxByteRate: Math.ceil(row.maxByteRate / workers) }),
})

function changed(node: Pick<LoadedConfig, 'settings'>, values: Iterable<readonly [path: string, value: unknown]>): LoadedConfig {
  const settings = new Map(node.settings)
  for (const [path, value] of values) settings.set(path, { ...settings.get(path), value, source: { kind: 'stored', name: 'its node' } })
  return { settings, config: buildConfig((path) => settings.get(path)?.value) }
}
