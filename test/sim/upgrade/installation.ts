// SPDX-License-Identifier: Apache-2.0
// The installation on which a run begins. An upgraded one starts with the rows that earlier releases leave in the root group, from which
// the nodes derive the topic hashing and the steps of the migration, as they do in production.
import { releaseOf, THIS_RELEASE } from '#base/compatibility/releases'
import { RELEASES, type TopicHashing } from '#base/compatibility/table'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { encodeClusterVersion } from '../../../src/meta/codec/cluster-version-codec.ts'
import { GroupKeys } from '../../../src/meta/codec/key.ts'
import { encodeKvHead, encodePair } from '../../../src/meta/codec/kv-codec.ts'
import { encodeNode } from '../../../src/meta/codec/node-codec.ts'
import { Age } from '../aged/age.ts'
import { EPOCH_MS } from '../port/clock.ts'
import { SortedMap } from '../port/sorted-map.ts'
import type { SimRandom } from '../world/random.ts'

const NEW_RATIO = 0.25
const SPARKPLUG_RATIO = { new: 0.3, upgraded: 0.6 } as const
const CREATED_KEY = Buffer.from('created-at-version')
const UPGRADE_KEY = Buffer.from('upgraded-from')
const RECORDS_CREATOR_SINCE = 11
const RECORDS_ORIGIN_SINCE = 12
const DAY_MS = 86_400_000

/** Releases, by their versions. */
interface History {
  readonly createdAtVersion: number
  readonly clusterVersion: number
  /** What the nodes ran last. */
  readonly previousVersion: number
}

export interface Upgrade extends History {
  readonly finalizes: 'before the load' | 'under load' | 'never'
}

export interface InstallationOptions {
  /** The seed also draws an installation, its age, its commit rounds, and whether MQTT clients use Sparkplug topics. Without it the installation is new. */
  readonly drawsInstallation?: boolean
}

interface Installed {
  /** Absent for a new installation. */
  readonly upgrade?: Upgrade
  readonly age?: Age | undefined
  readonly roundMs?: number
  readonly workload: { readonly usesSparkplug?: boolean }
}

const earlierVersionsFrom = (first: number): readonly number[] =>
  RELEASES.map(({ version }) => version).filter((version) => first <= version && version < THIS_RELEASE.version)

/** Every combination of the creating release, the last one that was finalized, and the last one that ran. */
const HISTORIES: readonly History[] = earlierVersionsFrom(0).flatMap((createdAtVersion) =>
  earlierVersionsFrom(createdAtVersion).flatMap((clusterVersion) =>
    earlierVersionsFrom(clusterVersion).map((previousVersion) => ({ createdAtVersion, clusterVersion, previousVersion })),
  ),
)

/** A release without a hashing of its own has kept that of the creating release, in these runs. */
export const hashingOf = ({ createdAtVersion, previousVersion }: History): TopicHashing =>
  releaseOf(previousVersion).topicHashing ?? releaseOf(createdAtVersion).topicHashing ?? 'key'

/** Draws from a stream of its own, so a seed has the same faults and clients on any installation. */
export function withInstallation<Drawn extends Installed>(drawn: Drawn, root: SimRandom, options: InstallationOptions): Drawn {
  if (options.drawsInstallation !== true) return drawn
  const random = root.stream('installation')
  const isNew = random.chance(NEW_RATIO)
  const age = Age.draw(root)
  // Sparkplug topics get their stripes on first use, too late to be aged.
  const usesSparkplug = random.chance(isNew ? SPARKPLUG_RATIO.new : SPARKPLUG_RATIO.upgraded) && age === undefined
  const workload = { ...drawn.workload, usesSparkplug }
  const roundMs = root.stream('commit rounds').pick([0, 0, 4, 8])
  if (isNew) return { ...drawn, workload, age, roundMs }
  // The oldest installation differs most from a new one.
  const history = random.pick([...HISTORIES, ...HISTORIES.slice(0, 1)])
  const finalizes = random.pick(['before the load', 'under load', 'under load', 'never'] as const)
  return { ...drawn, workload, age, roundMs, upgrade: { ...history, finalizes } }
}

/** The store of every node before its first start. Nodes that join later get it too, because they apply the root's log from its start. */
export function storeBefore(upgrade: Upgrade, founders: number): SortedMap {
  const { createdAtVersion, clusterVersion, previousVersion } = upgrade
  const keys = new GroupKeys(GROUP.metadata)
  const store = new SortedMap()
  const put = (key: Buffer, value: Buffer): void => store.set(key.toString('latin1'), value)
  put(keys.clusterVersion, encodeClusterVersion(clusterVersion))
  for (let node = 1; node <= founders; node++)
    put(keys.node(node), encodeNode({ bootEpoch: 1, registeredAtMs: EPOCH_MS - DAY_MS, programVersion: previousVersion }))
  const putRow = (key: Buffer, value: Buffer): void => {
    put(keys.kvHead, encodeKvHead({ revision: 1, blockBytes: 0, blocks: [] }))
    put(keys.kvPair(key), encodePair({ createRevision: 1, modRevision: 1, version: 1, value }))
  }
  if (createdAtVersion >= RECORDS_CREATOR_SINCE) putRow(CREATED_KEY, encodeClusterVersion(createdAtVersion))
  if (previousVersion >= RECORDS_ORIGIN_SINCE && createdAtVersion < previousVersion)
    putRow(UPGRADE_KEY, Buffer.from(JSON.stringify({ version: createdAtVersion, topicHashing: hashingOf(upgrade) })))
  return store
}
