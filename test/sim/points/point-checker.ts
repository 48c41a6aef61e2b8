// SPDX-License-Identifier: Apache-2.0
// Reads the recovery points after every change of their store, without its faults, its lag and its damage. Each must be whole for as long as its
// manifest exists, and so must the packs and intake objects that it refers to.

import { PointReader } from '#backup'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { PackStore } from '#contract/client/pack-store'
import { BackupObjects, parseManifestName, pointIdOf, type StoredManifest } from '../../../src/backup/continuous/object-names.ts'
import type { SimBackend } from '../archive/backend.ts'
import type { BrokerCluster } from '../cluster/broker/broker-cluster.ts'
import type { ArchivedObjects } from '../operation/operation.ts'
import { EPOCH_MS } from '../port/clock.ts'
import { PointViolation } from './violation.ts'

/** Times are virtual. */
export interface StoredPoint {
  readonly manifest: StoredManifest
  readonly owner: string
  readonly beganMs: number
  readonly completedMs: number
  /** Reads the objects as they were when the point was stored. */
  readonly reader: PointReader
}

interface Arrival {
  readonly owner: string
  readonly number: number
  readonly storedMs: number
  /** From when on every listing shows it. */
  readonly listedMs: number
  readonly completedMs: number
}

export const ownerOf = (name: string): string => name.slice(0, name.indexOf('/'))

export class PointChecker {
  /** Called for each new point. */
  onPoint: (point: StoredPoint) => void = () => {}
  /** The objects that were lost or corrupted, as they had been. */
  readonly originals = new Map<string, Buffer>()
  readonly #cluster: BrokerCluster
  readonly #backend: SimBackend
  readonly #keepMs: number
  readonly #epochMs: number
  #archived: ArchivedObjects | undefined
  #isCheckDue = false
  /** All manifests so far, by name. */
  readonly #arrivals = new Map<string, Arrival>()
  /** The points whose manifest exists, by its name. */
  readonly #points = new Map<string, StoredPoint & { readonly archived: ReadonlySet<string> }>()

  constructor(cluster: BrokerCluster, backend: SimBackend, keepMs: number) {
    this.#cluster = cluster
    this.#backend = backend
    this.#keepMs = keepMs
    this.#epochMs = EPOCH_MS + (cluster.nodes()[0]?.time.realtimeOffsetMs ?? 0)
  }

  /** The oldest first. */
  get points(): readonly StoredPoint[] {
    return [...this.#points.values()].filter(({ manifest }) => !this.#isPassedOver(manifest.name))
  }

  watch(archived: ArchivedObjects): void {
    this.#archived = archived
    archived.watchRemovals((names) => {
      for (const [manifest, point] of this.#points) {
        const name = this.#isPassedOver(manifest) ? undefined : names.find((one) => point.archived.has(one))
        if (name !== undefined)
          this.#cluster.world.fail(new PointViolation('archived object', `${name} is removed, but ${manifest} needs it`))
      }
    })
  }

  /** Call when an object has been stored or deleted. */
  onChange(name: string): void {
    const bytes = this.#backend.objects.get(name)?.length
    const parsed = parseManifestName(name)
    this.originals.delete(name)
    if (parsed === undefined) {
      if (bytes === undefined && name.includes('/backups/')) this.#checkAfterRemoval()
    } else if (bytes === undefined) this.#points.delete(name)
    else this.#onManifest({ ...parsed, name, bytes }).catch((error: unknown) => this.#cluster.world.fail(error))
  }

  async #onManifest(manifest: StoredManifest): Promise<void> {
    const { world, probe } = this.#cluster
    const { name, number, kind } = manifest
    const [owner, completedMs] = [ownerOf(name), manifest.completedMs + 1 - this.#epochMs]
    if ([...this.#arrivals.values()].some((other) => other.owner === owner && other.number === number)) probe.reached('points.same-number')
    this.#arrivals.set(name, {
      owner,
      number,
      completedMs,
      storedMs: world.nowMs,
      listedMs: world.nowMs + this.#backend.conditions.listLagMs,
    })
    if (kind === 'progress') return
    const reader = await this.#read(manifest, 'unreadable point', async (objects) => {
      const opened = await PointReader.open(objects, manifest)
      await opened.verify()
      return opened
    })
    if (reader === undefined) return
    const beganMs = Date.parse(reader.head.createdAt) - this.#epochMs
    const archived = new Set(kind === 'point' ? this.#archived?.neededSince(beganMs) : [])
    const point = { manifest, owner, beganMs, completedMs, reader, archived }
    if (archived.size > 0) probe.reached('points.with-archived-objects')
    this.#points.set(name, point)
    this.onPoint(point)
  }

  /** One removal changes many objects, so the check follows the last of them. Objects never change, so it need not read them again. */
  #checkAfterRemoval(): void {
    if (this.#isCheckDue) return
    this.#isCheckDue = true
    const check = async (): Promise<void> => {
      this.#isCheckDue = false
      for (const { manifest } of this.points) await this.#read(manifest, 'pruned point', (objects) => PointReader.open(objects, manifest))
    }
    Promise.resolve()
      .then(check)
      .catch((error: unknown) => this.#cluster.world.fail(error))
  }

  /** Undefined for an incomplete point that pruning has passed over. */
  async #read<Result>(
    manifest: StoredManifest,
    checker: PointViolation['checker'],
    read: (objects: BackupObjects) => Promise<Result>,
  ): Promise<Result | undefined> {
    try {
      return await read(new BackupObjects(frozenStore([...this.#backend.objects, ...this.originals]), ownerOf(manifest.name)))
    } catch (error) {
      if (this.#isPassedOver(manifest.name)) return undefined
      throw new PointViolation(checker, `point ${pointIdOf(manifest)}: ${messageOf(error)}`)
    }
  }

  /** Pruning cannot delete a manifest that it does not see, so one that listings showed only after an expired successor may be incomplete. */
  #isPassedOver(name: string): boolean {
    const own = this.#arrivals.get(name)
    const isSuccessor = ({ owner, number, storedMs }: Arrival): boolean =>
      owner === own?.owner && number > own.number && storedMs <= own.listedMs
    const expiredMs = this.#cluster.world.nowMs + 1 - this.#keepMs
    return [...this.#arrivals.values()].some((other) => isSuccessor(other) && other.completedMs <= expiredMs)
  }
}

/** A read-only copy that responds at once. */
export function frozenStore(current: Iterable<readonly [string, Buffer]>): PackStore {
  const objects = new Map(current)
  const refuse = (): Promise<never> => Promise.reject(new PlatformError(ERROR_CODES.configInvalid, 'a restore writes to its archive'))
  return {
    put: refuse,
    remove: refuse,
    read: async (name, ranges) => {
      const bytes = objects.get(name)
      if (bytes === undefined) throw new PlatformError(ERROR_CODES.notFound, `there is no object ${name}`)
      return ranges.map(({ offset, length }) => Buffer.from(bytes.subarray(offset, offset + length)))
    },
    list: async (prefix, after = '') =>
      [...objects.keys()]
        .filter((name) => name.startsWith(prefix) && name > after)
        .sort()
        .map((name) => ({ name, bytes: objects.get(name)?.length ?? 0 })),
  }
}
