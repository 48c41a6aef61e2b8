// SPDX-License-Identifier: Apache-2.0
// Creates the production implementations of a node's ports: clock, disk, store, network and so on.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { refuseUnfinished } from '#backup'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { storeBufferBytes } from '#base/disk-limits'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import type { Network } from '#base/port/network'
import type { Ports } from '#base/port/ports'
import { describeLogKey, isRunKey } from '#engine'
import { META_RANGE } from '#meta'
import {
  budgetDescriptors,
  CryptoRandom,
  descriptorLimit,
  JsonLogger,
  NodeBackends,
  NodeClock,
  NodeCompression,
  NodeFileReader,
  NodeHashing,
  NodeHttp,
  NodeMemory,
  NodeNetwork,
  NodeSources,
  NoProbe,
  nodeThreads,
  PrometheusMetrics,
  RocksdbKv,
  type RocksdbOptions,
} from '#runtime'
import { loadGrpc } from '#server'
import { IDENTITY_FILE, type Identity, openIdentity } from './cluster/identity.ts'
import { recordRoles } from './cluster/role-change.ts'
import { WAL_DIRECTORY } from './compose/node.ts'
import { openDisk, storeSpace } from './disk-space.ts'
import { openHostAuthorizer } from './embed/host-authorizer.ts'

/** RocksDB's directory under data_path. The write-ahead log has a separate one. */
export const KV_DIRECTORY = 'kv'

export interface RealPorts extends Ports {
  readonly metrics: PrometheusMetrics
  readonly identity: Identity
}

/** The ports that are created first, so that startup failures can be logged. */
export interface EarlyPorts {
  readonly clock: NodeClock
  readonly logger: JsonLogger
}

/** Starts early and therefore stops last. Closing the store releases the lock on the data directory. */
export const storeComponent = ({ kv }: Ports): Component => ({ name: 'kv', start: async () => {}, stop: () => kv.close() })

/** Applies the log level on reload. */
export const logComponent = ({ logger }: EarlyPorts): Component => ({
  name: 'log',
  start: async () => {},
  stop: async () => {},
  reload: ({ log }) => logger.setLevel(log.level),
})

/** Applies `broker.coalesce` at startup and on reload. */
export function coalescingComponent({ clock }: EarlyPorts, config: Config): Component {
  const apply = ({ broker }: Config): void => {
    clock.coalescer.isEnabled = broker.coalesce
  }
  return { name: 'coalescing', start: async () => apply(config), stop: async () => {}, reload: apply }
}

/** Earlier versions did not expand "~/data" and created a directory named `~`. Refuses to start empty while data remains there. */
function refuseLegacyTildePath(dataPath: string, home: string): void {
  if (home === '' || !dataPath.startsWith(`${home}/`)) return
  const left = `./${join('~', dataPath.slice(home.length))}`
  const hasData = (directory: string): boolean => existsSync(join(directory, IDENTITY_FILE))
  if (!hasData(left) || hasData(dataPath)) return
  const advice = `move the folder to ${dataPath}, or set data_path = "${left}"`
  throw new PlatformError(ERROR_CODES.configInvalid, `the data is in ${left}, where an earlier version kept it: ${advice}`)
}

/** `write` receives complete lines. `scope` prefixes the scope of every line. */
export function openEarlyPorts(config: Config, write: (line: string) => void, scope = ''): EarlyPorts {
  const clock = new NodeClock()
  return { clock, logger: JsonLogger.open(clock, write, { ...config.log, scope }) }
}

/** Creates the store when there is none. Rejects with dataLocked, dataDamaged, dataVersion, diskFull or diskFailed. */
export async function openStore(
  { clock, disk, logger, crash }: Pick<Ports, 'clock' | 'disk' | 'logger' | 'crash'>,
  dataPath: string,
  options: Pick<RocksdbOptions, 'space' | 'toleratesCorruption'> = {},
): Promise<RocksdbKv> {
  await disk.makeDirectory(KV_DIRECTORY)
  const bufferBytes = storeBufferBytes((await disk.space()).sizeBytes)
  const sizes = { bufferBytes, tablesOpenMax: budgetDescriptors(descriptorLimit()).tables }
  return RocksdbKv.open(join(dataPath, KV_DIRECTORY), { clock, logger, crash, isolates: isRunKey, describeKey, ...sizes, ...options })
}

const describeKey = (key: Buffer): string =>
  describeLogKey(key) ??
  (key[0] === META_RANGE.gte[0] ? 'the metadata' : `the ${key.compare(META_RANGE.gte) < 0 ? 'last log' : 'end of the store'}`)

/** Resource sharing between a node and its worker processes. */
export interface SharedProcess {
  /** The number of processes that share the machine's memory. */
  readonly processes: number
  openNetwork(logger: Logger, socketsMax: number): Network
}

const SINGLE_PROCESS: SharedProcess = { processes: 1, openNetwork: (logger, socketsMax) => new NodeNetwork(logger, socketsMax) }

/** Rejects with configInvalid, dataLocked, dataDamaged, dataVersion, diskFull or diskFailed. */
export async function openPorts(
  { clock, logger }: EarlyPorts,
  config: Config,
  crash: (reason: Error) => void,
  shared = SINGLE_PROCESS,
  isStandalone = config.metaAddrs.length === 0,
): Promise<RealPorts> {
  const { dataPath } = config
  refuseLegacyTildePath(dataPath, process.env['HOME'] ?? '')
  const { sockets } = budgetDescriptors(descriptorLimit())
  const random = new CryptoRandom()
  // A cluster member must stay responsive while its disk hangs, so it never writes on the event loop. Beside workers, a standalone node
  // writes there but does not sync, which would delay its heartbeats.
  const blockingBudget = config.metaAddrs.length === 0 ? clock.coalescer : { tryBlock: () => false }
  const disk = await openDisk(clock, logger, config, isStandalone ? blockingBudget : undefined)
  await refuseUnfinished(disk)
  const readIdentity = (): Promise<Identity> =>
    openIdentity(disk, random, config, { dataPath, dataDirectories: [KV_DIRECTORY, WAL_DIRECTORY] })
  await readIdentity()
  const kv = await openStore({ clock, disk, logger, crash }, dataPath, { space: storeSpace(disk, clock, logger) })
  await recordRoles(disk, config)
  return {
    clock,
    random,
    hashing: new NodeHashing(config.security.passwordQueueMax),
    compression: new NodeCompression(),
    memory: new NodeMemory(shared.processes),
    disk,
    dataDirectory: undefined,
    files: new NodeFileReader(),
    kv,
    network: shared.openNetwork(logger, sockets),
    http: new NodeHttp(),
    loadGrpc: async () => (await loadGrpc()).serveGrpc,
    sources: new NodeSources(),
    authenticationSources: undefined,
    allowedHosts: undefined,
    threads: nodeThreads,
    backends: new NodeBackends(),
    authorizer: await openHostAuthorizer(logger),
    environment: process.env,
    logger,
    metrics: new PrometheusMetrics(),
    probe: new NoProbe(),
    counterStart: 0,
    crash,
    // Reread under the store's lock, because another process may have initialized the directory concurrently.
    identity: await readIdentity(),
  }
}
