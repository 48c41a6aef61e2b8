// SPDX-License-Identifier: Apache-2.0
// Opens the real ports of a node, once.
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
import { isRecordKey } from '#engine'
import {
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
  shareDescriptors,
} from '#runtime'
import { IDENTITY_FILE, type Identity, openIdentity } from './cluster/identity.ts'
import { recordRoles } from './cluster/role-change.ts'
import { WAL_DIRECTORY } from './compose/node.ts'
import { openDisk, storeSpace } from './disk-room.ts'

/** Directory of RocksDB below the data path. The write-ahead log has its own beside it. */
const KV_DIRECTORY = 'kv'

export interface RealPorts extends Ports {
  readonly metrics: PrometheusMetrics
  readonly identity: Identity
}

/** Clock and logger, which are there before anything can fail. */
export interface EarlyPorts {
  readonly clock: NodeClock
  readonly logger: JsonLogger
}

/** The store as the first component: it is closed when everything above it has stopped, and with it the data directory is given up. */
export const storeComponent = ({ kv }: Ports): Component => ({ name: 'kv', start: async () => {}, stop: () => kv.close() })

/** The log as a component: its level can change. */
export const logComponent = ({ logger }: EarlyPorts): Component => ({
  name: 'log',
  start: async () => {},
  stop: async () => {},
  reload: ({ log }) => logger.setLevel(log.level),
})

/** Earlier versions took the `~` of "~/data" for the name of a folder where the server was started. Data there is not to be left without a word. */
function refuseLeftData(dataPath: string, home: string): void {
  if (home === '' || !dataPath.startsWith(`${home}/`)) return
  const left = `./${join('~', dataPath.slice(home.length))}`
  const hasData = (directory: string): boolean => existsSync(join(directory, IDENTITY_FILE))
  if (!hasData(left) || hasData(dataPath)) return
  const advice = `move the folder to ${dataPath}, or set data_path = "${left}"`
  throw new PlatformError(ERROR_CODES.configInvalid, `the data is in ${left}, where an earlier version kept it: ${advice}`)
}

/** `write` is given whole lines. `scope`: what all of them begin with. */
export function openEarlyPorts(config: Config, write: (line: string) => void, scope = ''): EarlyPorts {
  const clock = new NodeClock()
  return { clock, logger: JsonLogger.open(clock, write, { ...config.log, scope }) }
}

/** Creates the store when there is none. Rejects with dataLocked, dataDamaged, dataVersion, diskFull or diskFailed. */
export async function openStore(
  { clock, disk, crash }: Pick<Ports, 'clock' | 'disk' | 'crash'>,
  dataPath: string,
  options: { readonly tablesOpenMax: number; readonly space?: ReturnType<typeof storeSpace> } = {
    tablesOpenMax: shareDescriptors(descriptorLimit()).tables,
  },
): Promise<RocksdbKv> {
  await disk.makeDirectory(KV_DIRECTORY)
  const bufferBytes = storeBufferBytes((await disk.space()).sizeBytes)
  return RocksdbKv.open(join(dataPath, KV_DIRECTORY), { clock, crash, isolates: isRecordKey, bufferBytes, ...options })
}

/** What a process that shares its work with others does in another way. */
export interface SharedProcess {
  /** How many share the machine. */
  readonly processes: number
  openNetwork(logger: Logger, socketsMax: number): Network
}

const ALONE: SharedProcess = { processes: 1, openNetwork: (logger, socketsMax) => new NodeNetwork(logger, socketsMax) }

/** Rejects with configInvalid, dataLocked, dataDamaged, dataVersion, diskFull or diskFailed. */
export async function openPorts(
  { clock, logger }: EarlyPorts,
  config: Config,
  crash: (reason: Error) => void,
  shared = ALONE,
): Promise<RealPorts> {
  const { dataPath } = config
  refuseLeftData(dataPath, process.env['HOME'] ?? '')
  const { tables: tablesOpenMax, sockets } = shareDescriptors(descriptorLimit())
  const random = new CryptoRandom()
  const disk = await openDisk(clock, logger, config)
  await refuseUnfinished(disk)
  const readIdentity = (): Promise<Identity> =>
    openIdentity(disk, random, config, { dataPath, dataDirectories: [KV_DIRECTORY, WAL_DIRECTORY] })
  await readIdentity()
  const kv = await openStore({ clock, disk, crash }, dataPath, { tablesOpenMax, space: storeSpace(disk, clock, logger) })
  await recordRoles(disk, config)
  return {
    clock,
    random,
    hashing: new NodeHashing(config.security.passwordQueueMax),
    compression: new NodeCompression(),
    memory: new NodeMemory(shared.processes),
    disk,
    files: new NodeFileReader(),
    kv,
    network: shared.openNetwork(logger, sockets),
    http: new NodeHttp(),
    sources: new NodeSources(),
    threads: nodeThreads,
    backends: new NodeBackends(),
    environment: process.env,
    logger,
    metrics: new PrometheusMetrics(),
    probe: new NoProbe(),
    crash,
    // Once more under the lock of the store: another process may have made its own first start at the same moment.
    identity: await readIdentity(),
  }
}
