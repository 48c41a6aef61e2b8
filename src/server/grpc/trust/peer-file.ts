// SPDX-License-Identifier: Apache-2.0
// The `peers` file: this node's lineage and boot epoch, the cluster version, and its peers' disks and addresses. It has two lines,
// `Content` as JSON and that line's CRC-32C in hexadecimal, and is replaced atomically.

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isBrokerNode } from '#base/node-kind'
import type { Clock } from '#base/port/clock'
import type { Disk } from '#base/port/disk'
import type { NodeId } from '#base/port/peer-transport'
import { replaceFile } from '#base/replace-file'
import { decodeCheckedJson, encodeCheckedJson } from '#base/text/checked-json'
import { type Lineage, type PeerRecord, UNKNOWN_LINEAGE, UNKNOWN_PEER } from './disk-evidence.ts'
import type { KnownPeers } from './known-peers.ts'

export const PEER_FILE = 'peers'
const VERSION = 2
/** Written until the file records a cluster version of 10 or more. Releases that ignore that field refuse the later file version. */
const VERSION_FIRST = 1
const RECORDED_CLUSTER_VERSIONS_FROM = 10

/** Earlier releases may lack the optional fields, and ignore them. */
interface Content {
  readonly version: number
  readonly boot: number
  readonly disks: Readonly<Record<string, string>>
  readonly addresses?: Readonly<Record<string, string>>
  /** The rest of the record of each node in `disks`. */
  readonly records?: Readonly<Record<string, Omit<PeerRecord, 'disk'>>>
  readonly lineage?: Lineage
  readonly rejoinIndexes?: Readonly<Record<string, number>>
  readonly clusterVersion?: number
}

const NO_CONTENT: Content = Object.freeze({ version: VERSION_FIRST, boot: 0, disks: {} })

export class PeerFile implements KnownPeers {
  /**
   * Increases with every start, so that peers can reject late messages from a previous incarnation. It is the wall time, or the
   * previous value plus one if the clock went backwards.
   */
  readonly bootEpoch: number
  /** For a readmitted node, the commit index of each Raft group after its previous disk was removed from it. */
  readonly rejoinIndexes: ReadonlyMap<number, number>
  readonly #disk: Disk
  readonly #records = new Map<NodeId, PeerRecord>()
  #lineage: Lineage
  #clusterVersion: number
  #addresses: ReadonlyMap<NodeId, string>
  #writing: Promise<void> = Promise.resolve()

  /**
   * Durably advances the boot epoch. `lineage` applies if there is no file yet. Rejects with `dataDamaged`, `dataVersion` or a disk
   * error.
   */
  static async open(disk: Disk, clock: Clock, lineage = UNKNOWN_LINEAGE): Promise<PeerFile> {
    const file = await PeerFile.inspect(disk, clock, lineage)
    await file.#write()
    return file
  }

  /** As `open`, without writing anything. */
  static async inspect(disk: Disk, clock: Clock, lineage = UNKNOWN_LINEAGE): Promise<PeerFile> {
    const content = (await disk.exists(PEER_FILE)) ? decode(await read(disk), disk.fullPath(PEER_FILE)) : { ...NO_CONTENT, lineage }
    return new PeerFile(disk, Math.max(content.boot + 1, Math.floor(clock.realtime())), content)
  }

  /** Writes a file without any peers, replacing an existing one. */
  static create(disk: Disk, lineage: Lineage, rejoinIndexes: ReadonlyMap<number, number> = new Map()): Promise<void> {
    return new PeerFile(disk, 0, { ...NO_CONTENT, lineage, rejoinIndexes: Object.fromEntries(rejoinIndexes) }).#write()
  }

  private constructor(disk: Disk, bootEpoch: number, content: Content) {
    const { disks, addresses = {}, records = {}, lineage = UNKNOWN_LINEAGE, rejoinIndexes = {} } = content
    this.#disk = disk
    this.bootEpoch = bootEpoch
    this.rejoinIndexes = byNumber(rejoinIndexes)
    for (const [node, diskId] of byNumber(disks)) this.#records.set(node, { ...UNKNOWN_PEER, ...records[node], disk: diskId })
    this.#lineage = lineage
    this.#clusterVersion = content.clusterVersion ?? 0
    this.#addresses = byNumber(addresses)
  }

  get lineage(): Lineage {
    return this.#lineage
  }

  get clusterVersion(): number {
    return this.#clusterVersion
  }

  get isAlone(): boolean {
    return [...this.#records.keys()].every(isBrokerNode)
  }

  get addresses(): ReadonlyMap<NodeId, string> {
    return this.#addresses
  }

  get(node: NodeId): PeerRecord {
    return this.#records.get(node) ?? UNKNOWN_PEER
  }

  remember(node: NodeId, record: PeerRecord): Promise<void> {
    const { generation, disk, boot, ownBoot } = this.get(node)
    if (generation === record.generation && disk === record.disk && boot === record.boot && ownBoot === record.ownBoot) return this.#writing
    this.#records.set(node, record)
    // A stateless broker's id is never reused, so its record need not be durable.
    return isBrokerNode(node) ? this.#writing : this.#write()
  }

  /** Forgets the disk of a node's earlier generations. Resolves when it is durable. */
  retire(node: NodeId, generation: number): Promise<void> {
    return generation > this.get(node).generation ? this.remember(node, { ...UNKNOWN_PEER, generation }) : this.#writing
  }

  /** Resolves when it is durable. */
  rememberClusterId(clusterId: string): Promise<void> {
    this.#lineage = { ...this.#lineage, clusterId }
    return this.#write()
  }

  /** Takes effect at once, and resolves when it is durable. Never lowers the version. */
  rememberClusterVersion(clusterVersion: number): Promise<void> {
    if (clusterVersion <= this.#clusterVersion) return this.#writing
    this.#clusterVersion = clusterVersion
    return this.#write()
  }

  /** Replaces the addresses and resolves when they are durable. */
  rememberAddresses(addresses: ReadonlyMap<NodeId, string>): Promise<void> {
    this.#addresses = new Map(addresses)
    return this.#write()
  }

  /** Serializes writes. A failure also fails all later writes, because the state on disk is then unknown. */
  #write(): Promise<void> {
    this.#writing = this.#writing.then(() => this.#replace())
    return this.#writing
  }

  async #replace(): Promise<void> {
    const stored = [...this.#records].filter(([node]) => !isBrokerNode(node))
    const content: Content = {
      version: this.#clusterVersion < RECORDED_CLUSTER_VERSIONS_FROM ? VERSION_FIRST : VERSION,
      boot: this.bootEpoch,
      disks: Object.fromEntries(stored.map(([node, { disk }]) => [node, disk])),
      addresses: Object.fromEntries(this.#addresses),
      records: Object.fromEntries(stored.map(([node, { generation, boot, ownBoot }]) => [node, { generation, boot, ownBoot }])),
      lineage: this.#lineage,
      rejoinIndexes: Object.fromEntries(this.rejoinIndexes),
      clusterVersion: this.#clusterVersion,
    }
    await replaceFile(this.#disk, PEER_FILE, encodeCheckedJson(content))
  }
}

const byNumber = <Value>(values: Readonly<Record<string, Value>>): Map<number, Value> =>
  new Map(Object.entries(values).map(([key, value]) => [Number(key), value]))

async function read(disk: Disk): Promise<Buffer> {
  const file = await disk.open(PEER_FILE, 'open')
  try {
    return await file.read(0, await file.size())
  } finally {
    await file.close()
  }
}

function decode(bytes: Buffer, path: string): Content {
  const content = decodeCheckedJson<Content>(bytes)
  if (content === undefined)
    throw new PlatformError(ERROR_CODES.dataDamaged, `${path} is corrupt: restore it from a copy of this node's data`)
  if (content.version > VERSION)
    throw new PlatformError(ERROR_CODES.dataVersion, `${path} was written by a newer version of RobustMQ: start that version`)
  return content
}
