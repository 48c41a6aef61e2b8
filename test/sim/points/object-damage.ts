// SPDX-License-Identifier: Apache-2.0
// Loses and corrupts the objects that the newest point needs, and checks that a point which the status calls `ok` restores from what is
// left. The writer gets the time to notice a loss by itself. It would find a flipped bit within a week, so an operator asks for a point.
import { PointReader } from '#backup'
import { messageOf } from '#base/error'
import { entryObjectsOf, loadManifest, partsOfBase } from '../../../src/backup/continuous/manifest.ts'
import { BackupObjects, pointIdOf } from '../../../src/backup/continuous/object-names.ts'
import type { SimBackend } from '../archive/backend.ts'
import type { OperationContext } from '../operation/operation.ts'
import type { SimRandom } from '../world/random.ts'
import { frozenStore, type PointChecker, type StoredPoint } from './point-checker.ts'
import type { PointConfiguration } from './point-configuration.ts'
import { PointViolation } from './violation.ts'

/** Beyond the lag of listings. Covers a pause between two verifications, and a poll. */
const NOTICE_MS = 12_000
/** A slower store does not serve all objects in the time for which an operator waits. */
const CORRUPTING_DELAY_MS_MAX = 10

export class ObjectDamage {
  readonly #backend: SimBackend
  readonly #checker: PointChecker
  readonly #configuration: PointConfiguration
  readonly #random: SimRandom
  #hasLoss = false
  #hasCorruption = false

  constructor(backend: SimBackend, checker: PointChecker, configuration: PointConfiguration, random: SimRandom) {
    this.#backend = backend
    this.#checker = checker
    this.#configuration = configuration
    this.#random = random
  }

  /** Until the fault phase ends. */
  async run({ cluster, admin }: OperationContext): Promise<void> {
    const { damagePeriodMs } = this.#configuration.faults
    while (damagePeriodMs > 0) {
      await admin.sleep(this.#random.delayMs(damagePeriodMs))
      const point = this.#checker.points.findLast(({ manifest }) => manifest.kind === 'point')
      const names = point === undefined ? [] : this.#random.pick(await this.#needsOf(point))
      if (!cluster.isInFaultPhase) return
      const name = names.length === 0 ? '' : this.#random.pick(names)
      const bytes = this.#backend.objects.get(name)
      if (bytes === undefined || this.#checker.originals.has(name)) continue
      const corrupts = this.#configuration.backend.delayMs <= CORRUPTING_DELAY_MS_MAX && this.#random.chance(0.5)
      this.#checker.originals.set(name, bytes)
      this.#backend.damage(name, corrupts ? this.#flipped(bytes) : undefined)
      // A point without a manifest is gone, and pruning may delete its objects.
      if (!corrupts && name === point?.manifest.name) this.#checker.onChange(name)
      if (corrupts) this.#hasCorruption = true
      else this.#hasLoss = true
      cluster.probe.reached(corrupts ? 'points.object-corrupted' : 'points.object-lost')
    }
  }

  /** Call after the fault phase. `untilOk` resolves with the `newestAt` of the first status that is `ok`. */
  async check({ cluster, admin }: OperationContext, untilOk: () => Promise<string | undefined>): Promise<void> {
    const checkOk = async (repaired: Iterable<readonly [string, Buffer]>): Promise<void> => {
      const newestMs = Date.parse((await untilOk()) ?? '')
      const point = this.#checker.points.find(({ manifest }) => manifest.completedMs === newestMs)
      if (point === undefined) return
      await requireRestorable(point, [...this.#backend.objects, ...repaired])
      cluster.probe.reached('points.ok-after-damage')
    }
    if (this.#hasLoss) {
      await admin.sleep(this.#configuration.backend.listLagMs + NOTICE_MS)
      await checkOk([...this.#checker.originals].filter(([name]) => this.#backend.objects.has(name)))
    }
    if (this.#hasCorruption) {
      await admin.request('POST /backups/points', {})
      await checkOk([])
    }
    this.#hasLoss = this.#hasCorruption = false
  }

  /** By kind, so that each is hit as often. */
  async #needsOf({ owner, manifest: stored }: StoredPoint): Promise<readonly (readonly string[])[]> {
    const objects = new BackupObjects(frozenStore([...this.#backend.objects, ...this.#checker.originals]), owner)
    const { manifest, rows } = await loadManifest(objects.store, stored)
    return [
      [stored.name, manifest.table.name],
      [...rows.values()].flatMap(({ base }) => (base === undefined ? [] : partsOfBase(objects, base))),
      entryObjectsOf(objects, manifest, rows.values()).map(({ name }) => name),
    ]
  }

  #flipped(bytes: Buffer): Buffer {
    const copy = Buffer.from(bytes)
    const at = this.#random.range(0, copy.length - 1)
    copy.writeUInt8(copy.readUInt8(at) ^ (1 << this.#random.range(0, 7)), at)
    return copy
  }
}

async function requireRestorable({ owner, manifest }: StoredPoint, stored: Iterable<readonly [string, Buffer]>): Promise<void> {
  try {
    await (await PointReader.open(new BackupObjects(frozenStore(stored), owner), manifest)).verify()
  } catch (error) {
    throw new PointViolation('ok point', `the status is ok, but point ${pointIdOf(manifest)} does not restore: ${messageOf(error)}`)
  }
}
