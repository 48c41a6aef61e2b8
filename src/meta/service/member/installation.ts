// SPDX-License-Identifier: Apache-2.0
// Where this installation comes from: the release that created it, and the one that it ran before the present upgrade. A node stores
// both before it registers, because the registrations are the only evidence, and its own replaces a part of it (D-2600, D-3301).
import { releaseOf } from '#base/compatibility/releases'
import type { TopicHashing } from '#base/compatibility/table'
import { isSame } from '#base/config/same-value'
import type { KvItem } from '#contract/client/kv-client'
import { decodeClusterVersion, encodeClusterVersion } from '../../codec/cluster-version-codec.ts'
import { nodeOfKey } from '../../codec/key.ts'
import { itemOf } from '../../codec/kv-codec.ts'
import { decodeNode, type StoredNode } from '../../codec/node-codec.ts'
import { transactKv } from '../../command/kv-command.ts'
import { scanRange } from '../../scan.ts'
import type { GroupClient } from '../group-client.ts'

/** Absent in an installation that 0.2.0 or an earlier release created. */
export const CREATED_KEY = Buffer.from('created-at-version')
/** Earlier releases read no key of the root store that they have not written themselves. */
const UPGRADE_KEY = Buffer.from('upgraded-from')

/** Stored as JSON. */
interface UpgradeOrigin {
  /** The version of the release that the members ran before this one. */
  readonly version: number
  readonly topicHashing: TopicHashing
}

export type Registrations = ReadonlyMap<number, StoredNode>

/** Reads the local replica. */
export async function readRegistrations({ kv, keys }: GroupClient): Promise<Registrations> {
  const registrations = new Map<number, StoredNode>()
  await scanRange(kv, keys.nodes(), ({ key, value }) => {
    registrations.set(nodeOfKey(key), decodeNode(value))
    return true
  })
  return registrations
}

interface MissingRow {
  readonly key: Buffer
  readonly value: Buffer
  readonly revision: number
}

/** Describes the oldest possible installation until `load` has resolved. */
export class Installation {
  /** 0 for a release that did not store it. */
  createdAtVersion = 0
  origin: UpgradeOrigin = originOf(0, undefined)
  readonly #root: GroupClient
  readonly #programVersion: number
  readonly #members: () => readonly number[] | undefined

  constructor(root: GroupClient, programVersion: number, members: () => readonly number[] | undefined) {
    this.#root = root
    this.#programVersion = programVersion
    this.#members = members
  }

  /**
   * Reads the local replica, which must have caught up since the node started. Resolves with the row that `record` has yet to store.
   */
  async load(): Promise<MissingRow | undefined> {
    // In this order, because another node may store a row and register in between.
    const registrations = await readRegistrations(this.#root)
    const [created, upgrade] = await Promise.all([this.#read(CREATED_KEY), this.#read(UPGRADE_KEY)])
    const isNew = created === undefined && registrations.size === 0
    if (created === undefined) this.createdAtVersion = isNew ? this.#programVersion : 0
    else this.createdAtVersion = decodeClusterVersion(created.value)
    const stored = upgrade && (JSON.parse(upgrade.value.toString()) as UpgradeOrigin)
    const previous = this.#previousVersion(registrations)
    this.origin = previous === undefined ? (stored ?? originOf(this.createdAtVersion, undefined)) : originOf(previous, stored)
    if (isNew) return { key: CREATED_KEY, value: encodeClusterVersion(this.#programVersion), revision: 0 }
    if (previous === undefined || isSame(stored, this.origin)) return undefined
    return { key: UPGRADE_KEY, value: Buffer.from(JSON.stringify(this.origin)), revision: upgrade?.modRevision ?? 0 }
  }

  /** Call before registering. Of nodes that start together, the first decides. */
  async record(): Promise<void> {
    const row = await this.load()
    if (row === undefined) return
    const { key, value, revision } = row
    await this.#root.submit(
      transactKv({ compares: [{ kind: 'revision', key, revision }], success: [{ kind: 'put', key, value }], failure: [] }),
    )
    await this.load()
  }

  /**
   * The version that the members run, if this node is the first of them on this release. That is so again after a complete rollback,
   * after which the installation may have run any release. A restored node may have a new id, and goes by the last registration.
   * Members that were stopped in the middle of an upgrade have written under both hashings, so the newer release counts.
   */
  #previousVersion(registrations: Registrations): number | undefined {
    const all = [...registrations]
    const members = this.#members()
    const ofMembers = all.filter(([node]) => members?.includes(node) !== false)
    const evidence = ofMembers.length > 0 ? ofMembers : all.toSorted(([, a], [, b]) => a.registeredAtMs - b.registeredAtMs).slice(-1)
    const newest = Math.max(...evidence.map(([, { programVersion }]) => programVersion))
    return evidence.length === 0 || newest >= this.#programVersion ? undefined : releaseOf(newest).version
  }

  async #read(key: Buffer): Promise<KvItem | undefined> {
    const stored = await this.#root.kv.get(this.#root.keys.kvPair(key))
    return stored && itemOf(key, stored)
  }
}

/** A release without a hashing of its own has kept the one before it, and hashes a new installation by key. */
function originOf(version: number, before: UpgradeOrigin | undefined): UpgradeOrigin {
  const release = releaseOf(version)
  return { version: release.version, topicHashing: release.topicHashing ?? before?.topicHashing ?? 'key' }
}
