// SPDX-License-Identifier: Apache-2.0
// Keeps the identity marker in the store of external logs. The marker is the oldest object there, and so the first that a lifecycle rule
// removes (D-2874).
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { archiveIdOf, intakeNameOf, pointersIn } from '#contract/record/external-record'
import { intakeOwnerOf } from '../../external/intake-epochs.ts'
import { PackList } from '../../log/archived/pack-list.ts'
import { FilterSet } from '../../log/read/filter-set.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import { type ArchiveContext, isExternal } from '../archive-context.ts'
import { parsePackName } from '../pack-name.ts'

const CHECK_MS = 10_000
/** Lifecycle rules count in days, from an object's last write. */
const RENEWAL_MS = 6 * 3_600_000
const WITNESSES_MAX = 4

export interface MarkedStores {
  /** Resolves with whether the marker was written. Rejects with configInvalid if the store has neither the marker nor a witness. */
  checkMarker(archive: string, renews: boolean): Promise<boolean>
  /** A witness is an object whose presence proves the store's identity. */
  useWitnesses(witnesses: (archive: string) => Promise<readonly string[]>): void
}

interface Watch {
  /** Monotonic. */
  checkAtMs: number
  renewAtMs: number
  problem: string | undefined
}

export class MarkerKeeper {
  readonly #context: ArchiveContext
  readonly #stores: MarkedStores
  /** By archive. */
  readonly #watches = new Map<string, Watch>()

  constructor(context: ArchiveContext, stores: MarkedStores) {
    this.#context = context
    this.#stores = stores
    stores.useWitnesses((archive) => this.#witnessesIn(archive))
  }

  warnings(): readonly string[] {
    return this.#context.archives.all().flatMap(({ name }) => this.#watches.get(name)?.problem ?? [])
  }

  /** Checks the marker when that is due. Calls for one archive must not overlap. */
  async poll(archive: string): Promise<void> {
    const nowMs = this.#context.clock.monotonic()
    const watch = this.#watches.get(archive) ?? { checkAtMs: nowMs + CHECK_MS, renewAtMs: nowMs, problem: undefined }
    this.#watches.set(archive, watch)
    if (nowMs < watch.checkAtMs) return
    watch.checkAtMs = nowMs + CHECK_MS
    try {
      const isInUse = this.#externalLogsIn(archive).length > 0
      if (isInUse && (await this.#stores.checkMarker(archive, nowMs >= watch.renewAtMs))) watch.renewAtMs = nowMs + RENEWAL_MS
      watch.problem = undefined
    } catch (error) {
      if (!isPlatformError(error, ERROR_CODES.configInvalid)) throw error
      watch.problem = error.message
    }
  }

  #externalLogsIn(archive: string): readonly StripeMachine[] {
    return this.#context.logs.all
      .map(({ machine }) => machine)
      .filter((machine) => machine.archive.series.some((series) => series.archive === archive) && isExternal(this.#context, machine.log))
  }

  async #witnessesIn(archive: string): Promise<readonly string[]> {
    const owner = await this.#context.owner()
    const names: string[] = []
    for (const machine of this.#externalLogsIn(archive)) {
      if (names.length >= WITNESSES_MAX) break
      if (machine.isAbandoned) continue
      const name = (await intakeObjectIn(machine, archive, owner)) ?? (await this.#lastPackIn(machine, archive, owner))
      if (name !== undefined) names.push(name)
    }
    return names
  }

  /** A pack from the time when the log was local proves nothing, because its writer did not look for the marker. */
  async #lastPackIn(machine: StripeMachine, archive: string, owner: string): Promise<string | undefined> {
    const series = machine.archive.series.findLast((one) => one.archive === archive && one.selection.takesAll && one.progress.packs > 0)
    if (series === undefined || machine.tables.intake.releasedTo <= series.from) return undefined
    const [pack] = await new PackList(this.#context.kv, machine).after(series.id, series.progress.packedTo - 1, 1)
    return pack !== undefined && parsePackName(pack.name)?.owner === owner ? pack.name : undefined
  }
}

async function intakeObjectIn(machine: StripeMachine, archive: string, owner: string): Promise<string | undefined> {
  const span = machine.tables.intake.spans.at(-1)
  if (span === undefined) return undefined
  const { batches } = await machine.catchUp.read({ from: span.to - 1, filters: [], bytesMax: 1, asStored: true }, new FilterSet('all'))
  const pointer = batches
    .flatMap((batch) => pointersIn(batch))
    .find(({ object }) => object.archive === archiveIdOf(archive) && object.owner === intakeOwnerOf(owner))
  return pointer && intakeNameOf(pointer.object)
}
