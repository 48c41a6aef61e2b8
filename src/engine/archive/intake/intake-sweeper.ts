// SPDX-License-Identifier: Apache-2.0
// Deletes the intake objects of retired epochs, whether a log ever referred to them or not. Retirement is permanent, so safety needs no
// clock; `delete_after` only spares readers a detour. Every sweep lists from the first epoch on, and so finds an object that was put
// late, or that an earlier listing omitted (D-2020).

import type { RecoveryPoints } from '#contract/client/kept-points'
import type { Archive } from '#contract/client/pack-store'
import { intakeEpochPrefixOf, intakePrefixOf, parseIntakeName } from '#contract/record/external-record'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { type IntakeEpochs, sealedBefore } from '../../external/intake-epochs.ts'
import type { ArchiveContext } from '../archive-context.ts'
import type { SoleWriter } from '../sole-writer.ts'

const DELETED_AT_ONCE = 256
const EPOCH_MAX = 2 ** 32 - 1

/** The epochs before `sealedBefore` that are not pinned are retired. */
interface Retirement {
  readonly sealedBefore: number
  readonly pinned: ReadonlySet<number>
  /** Monotonic. */
  readonly seenAtMs: number
}

export class IntakeSweeper {
  readonly #context: ArchiveContext
  readonly #epochs: IntakeEpochs
  readonly #writer: SoleWriter
  readonly #points: RecoveryPoints
  /** By archive: what the next sweep deletes. */
  readonly #pending = new Map<string, Retirement>()
  /** Objects deleted since the start. */
  deleted = 0

  constructor(context: ArchiveContext, epochs: IntakeEpochs, writer: SoleWriter, points: RecoveryPoints) {
    this.#points = points
    this.#context = context
    this.#epochs = epochs
    this.#writer = writer
  }

  /** Sweeps once in each `delete_after`. Calls for one archive must not overlap. */
  async run(archive: Archive): Promise<void> {
    if (this.#writer.conflictIn(archive.name) !== undefined) return
    const pending = this.#pending.get(archive.name)
    if (pending === undefined) await this.#checkEpochs(archive.name)
    else {
      if (this.#context.clock.monotonic() - pending.seenAtMs < archive.deleteAfterMs) return
      await this.#sweep(archive.name, pending)
    }
    this.#pending.set(archive.name, await this.#readRetirement())
  }

  /** An object of an epoch that this cluster has not reached is another writer's. */
  async #checkEpochs(archive: string): Promise<void> {
    const owner = await this.#epochs.owner()
    const currentEpoch = async (): Promise<number> => (await this.#epochs.counter())?.epoch ?? 0
    const after = `${intakeEpochPrefixOf({ owner, tenant: DEFAULT_TENANT, epoch: await currentEpoch() })}z`
    const objects = await this.#context.access.use(archive, 'deleting', ({ store }) => store.list(intakePrefixOf(owner), after))
    if (objects.length === 0) return
    const reached = await currentEpoch()
    const ahead = objects.findLast(({ name }) => (parseIntakeName(name)?.epoch ?? 0) > reached)
    if (ahead !== undefined) await this.#writer.reportAhead(archive, ahead.name)
  }

  /** All reads are linearizable, and the counter comes first: no pin of a sealed epoch can be added after that. */
  async #readRetirement(): Promise<Retirement> {
    const counter = await this.#epochs.counter()
    const pinned = new Set((await this.#epochs.pins()).map(({ epoch }) => epoch))
    // Recovery points refer to the objects of the epochs that were pinned at their time.
    const neededFrom = (await this.#points.confirmKept())?.intakeFrom ?? Number.POSITIVE_INFINITY
    return {
      sealedBefore: counter === undefined ? 0 : Math.min(sealedBefore(counter), neededFrom),
      pinned,
      seenAtMs: this.#context.clock.monotonic(),
    }
  }

  async #sweep(archive: string, { sealedBefore, pinned }: Retirement): Promise<void> {
    const { access, isStopping } = this.#context
    const owner = await this.#epochs.owner()
    for (let after: string | undefined; !isStopping(); ) {
      const objects = await access.use(archive, 'deleting', ({ store }) => store.list(intakePrefixOf(owner), after))
      const named = objects.map(({ name }) => ({ name, epoch: parseIntakeName(name)?.epoch }))
      const retired = named.filter(({ epoch }) => epoch !== undefined && epoch < sealedBefore && !pinned.has(epoch))
      await this.#remove(
        archive,
        retired.map(({ name }) => name),
      )
      after = objects.at(-1)?.name
      if (after === undefined) return
      const last = parseIntakeName(after)
      // Skips the tenant's remaining epochs, or the rest of a pinned one.
      if (last !== undefined && last.epoch >= sealedBefore) after = `${intakeEpochPrefixOf({ ...last, epoch: EPOCH_MAX })}z`
      else if (last !== undefined && pinned.has(last.epoch)) after = `${intakeEpochPrefixOf(last)}z`
    }
  }

  async #remove(archive: string, names: readonly string[]): Promise<void> {
    const { probe } = this.#context
    for (let at = 0; at < names.length; at += DELETED_AT_ONCE) {
      const some = names.slice(at, at + DELETED_AT_ONCE)
      await this.#writer.remove(archive, some)
      this.deleted += some.length
      probe.reached('engine.intake.swept')
    }
  }
}
