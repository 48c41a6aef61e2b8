// SPDX-License-Identifier: Apache-2.0
// Builds one pack, uploads it and proposes it to the log's Raft group. The object is not part of the log until the group accepts it.
//
// A pack that keeps failing is given up, and the next is built afresh and smaller. It may then cross a link that keeps breaking, or fit
// into a nearly full store. It also omits what has expired meanwhile, so a full store is freed without a write (D-2872).

import { backoffMs } from '#base/async/backoff'
import { Semaphore } from '#base/async/semaphore'
import { sleep } from '#base/async/sleep'
import { ageOf } from '#base/clock-correction'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { expiryTime } from '#base/port/clock'
import type { Position } from '#contract/client/engine-client'
import type { Archive } from '#contract/client/pack-store'
import type { RecordBatch } from '#contract/record/record-batch'
import type { Pack } from '../../log/archived/pack.ts'
import type { Series } from '../../log/archived/series.ts'
import { FilterSet } from '../../log/read/filter-set.ts'
import { firstRecordOf } from '../../log/read/record-selection.ts'
import type { Range } from '../../log/search/last-match.ts'
import type { Stripe } from '../../log/stripe.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import { withoutAborted } from '../../log/transaction/aborted-index.ts'
import { type ArchiveContext, expiresByAge, externalRetentionOf } from '../archive-context.ts'
import type { PackPayloads } from '../intake/pack-payloads.ts'
import { type Exclusion, mergeRecords } from '../merge-records.ts'
import { writePack } from '../pack/pack-writer.ts'
import { formatPackName, newStamp } from '../pack-name.ts'
import { packedBefore } from './backlog.ts'
import type { Sweeper } from './sweeper.ts'

/** No batch of a pack starts this far into it, since it stores 32-bit distances. The gaps of a copied log can be larger. */
const POSITIONS_MAX = 2 ** 31
const READ_BYTES = 256 * 1024
/** The payloads of a page are fetched in parallel. */
const EXTERNAL_READ_BYTES = 8 * 1024 * 1024
const NEVER = Number.POSITIVE_INFINITY
const RETRY_BACKOFF = { initialMs: 500, maxMs: 15_000 }
/** How often a retry delay checks for cancellation. */
const STEP_MS = 250
const ATTEMPTS_MAX = 6
const UPLOADS_AT_ONCE = 2
/** How the size limit of packs follows failures and successes. */
const RESIZING = { bytesMin: 256 * 1024, onFailure: 0.25, onSuccess: 1.25 } as const

/** The uploads to one archive. */
interface Lane {
  readonly slots: Semaphore
  bytesMax: number
  /** The number of packs that were given up. */
  failures: number
}

interface Draft {
  readonly stripe: Stripe
  readonly series: Series
  /** The positions by which the series grows. */
  readonly range: Range
  /** Not empty, until they are encoded. */
  readonly batches: RecordBatch[]
  readonly isWanted: () => boolean
}

export class Packer {
  readonly #context: ArchiveContext
  readonly #sweeper: Sweeper
  readonly #payloads: PackPayloads
  /** By archive. */
  readonly #lanes = new Map<string, Lane>()
  /** Totals of accepted packs since the node started. */
  readonly written = { packs: 0, bytes: 0 }

  constructor(context: ArchiveContext, sweeper: Sweeper, payloads: PackPayloads) {
    this.#context = context
    this.#sweeper = sweeper
    this.#payloads = payloads
  }

  /**
   * Packs about `bytesMax` from `range`, with a few retries. The series must select nothing between its end and the
   * range. Resolves with whether the series grew. Rejects if local records are unreadable or the group is unavailable.
   */
  async pack(stripe: Stripe, series: Series, range: Range, bytesMax: number): Promise<boolean> {
    const { isStopping } = this.#context
    const { machine } = stripe
    const from = series.progress.end
    const isWanted = (): boolean =>
      stripe.leading && !machine.isAbandoned && !isStopping() && series.progress.isOpen && series.progress.end === from
    const lane = this.#lanes.get(series.archive) ?? {
      slots: new Semaphore(UPLOADS_AT_ONCE),
      bytesMax: Number.POSITIVE_INFINITY,
      failures: 0,
    }
    this.#lanes.set(series.archive, lane)
    const { failures } = lane
    const limit = Math.min(bytesMax, Math.ceil(lane.bytesMax))
    const { batches, to } = await machine.replacement.read(() => this.#gather(machine, series, range, limit, isWanted))
    if (!isWanted()) return false
    if (batches.length === 0) return await stripe.changeArchive({ kind: 'extend', series: series.id, from, to })
    const draft = { stripe, series, range: { from, to }, batches, isWanted }
    // The packs that have queued behind a failed one do not each wait out the retries.
    return await lane.slots.run(async () => isWanted() && (await this.#store(draft, lane, lane.failures === failures ? ATTEMPTS_MAX : 1)))
  }

  async #store(draft: Draft, lane: Lane, attempts: number): Promise<boolean> {
    const { clock, random, probe, owner, allowances } = this.#context
    const { stripe, series, range, batches, isWanted } = draft
    const { packedTo } = series.progress
    const location = { log: stripe.machine.log, series: series.id, from: firstRecordOf(batches[0] as RecordBatch).position, to: range.to }
    const { tenant } = stripe.machine
    const name = formatPackName({ ...location, tenant, owner: await owner(), stamp: newStamp(random) })
    const { parts, facts } = await writePack(clock, { ...location, selection: series.selection.rules, after: packedTo }, batches.splice(0))
    const pack: Pack = {
      name,
      from: location.from,
      to: range.to,
      ...facts,
      ...(series.queueTopic !== undefined && { coversFrom: range.from }),
    }
    let isAccepted = false
    try {
      if (await this.#put(draft, name, parts, attempts)) {
        lane.bytesMax *= RESIZING.onSuccess
        isAccepted = await stripe.changeArchive({ kind: 'extend', series: series.id, ...range, pack })
      } else if (isWanted()) {
        lane.failures++
        lane.bytesMax = Math.max(RESIZING.bytesMin, pack.bytes * RESIZING.onFailure)
      }
    } finally {
      if (!isAccepted) await this.#sweeper.addCandidates(series.archive, [name])
    }
    probe.reached(isAccepted ? 'engine.archive.packed' : 'engine.archive.pack-abandoned')
    // External payloads have counted since their upload.
    if (isAccepted && location.from >= stripe.machine.tables.intake.end) allowances.spend(tenant, pack.bytes)
    this.written.packs += Number(isAccepted)
    this.written.bytes += isAccepted ? pack.bytes : 0
    return isAccepted
  }

  /** Retries with the same name and bytes, so that lost responses leave a single object. False if cancelled or given up. */
  async #put({ stripe, series: { archive }, isWanted }: Draft, name: string, parts: readonly Buffer[], attempts: number): Promise<boolean> {
    const { access, clock, random } = this.#context
    const upload = new AbortController()
    const options = { signal: upload.signal, onProgress: () => isWanted() || upload.abort() }
    const put = async ({ store }: Archive): Promise<boolean> => {
      // A reload may have changed the archive's location since the last attempt.
      await this.#payloads.verifyStore(stripe.machine.log, archive)
      try {
        await store.put(name, parts, options)
        return true
      } catch (error) {
        // A cancellation is no failure of the archive.
        if (upload.signal.aborted) return false
        throw error
      }
    }
    for (let retry = 0; isWanted(); retry++) {
      try {
        return await access.use(archive, 'writing', put)
      } catch (error) {
        if (!isPlatformError(error, ERROR_CODES.notReady)) throw error
      }
      if (retry + 1 === attempts) break
      for (let leftMs = backoffMs(RETRY_BACKOFF, retry, random); leftMs > 0 && isWanted(); leftMs -= STEP_MS) await sleep(clock, STEP_MS)
    }
    return false
  }

  /** Reads the records for a pack, with their payloads. `to` is the end of the range covered. */
  async #gather(
    machine: StripeMachine,
    series: Series,
    { from: begin, to: wantedEnd }: Range,
    bytesMax: number,
    isWanted: () => boolean,
  ): Promise<{ readonly batches: RecordBatch[]; readonly to: Position }> {
    const filters = new FilterSet(series.selection.takesAll ? 'all' : series.selection.filters)
    const leftOut = this.#exclusionOf(machine, series)
    const resolve = await this.#payloads.resolverFor(machine, series.archive)
    const { intake, trim } = machine.tables
    const pageBytes = begin < intake.end ? EXTERNAL_READ_BYTES : READ_BYTES
    const batches: RecordBatch[] = []
    let end = wantedEnd
    // Trimmed records need no payloads. A read from inside a packed record returns it whole.
    let to = begin < intake.end ? Math.min(end, Math.max(begin, trim.position)) : begin
    for (let bytes = 0; to < end && bytes < bytesMax && isWanted(); ) {
      const request = { from: to, filters: [], bytesMax: Math.min(pageBytes, bytesMax - bytes), asStored: 'stable' } as const
      const page = await machine.catchUp.read(request, filters)
      end = Math.min(end, page.batches.find(({ basePosition }) => basePosition - begin >= POSITIONS_MAX)?.basePosition ?? end)
      const next = Math.min(page.next, end)
      // A pack has no aborted messages, so it can be read and restored without the log's index.
      const committed = page.aborted === undefined ? page.batches : withoutAborted(page.batches, page.aborted, next)
      const needsFiltering = page.next > end || committed.some((batch) => leftOut(batch))
      const taken = await resolve(needsFiltering ? mergeRecords([committed], next, leftOut).batches : committed)
      for (const batch of taken) bytes += batch.bytes.length
      batches.push(...taken)
      to = next
    }
    return { batches, to }
  }

  /** Leaves out what is archived or deleted already, and expired external records, whose objects a restored cluster may not find. */
  #exclusionOf(machine: StripeMachine, series: Series): Exclusion {
    const context = this.#context
    const plan = context.plan(machine.log)
    const nowMs = expiryTime(context.clock)
    const expires = expiresByAge(context, machine.log)
    const retentionMs = externalRetentionOf(context, machine.log)?.maxAgeMs || NEVER
    return ({ topics, basePosition, hasPointers, appendTimeMs }) => {
      const isExpired = (topic: string): boolean => ageOf(context.clock, nowMs, appendTimeMs) > Math.min(retentionMs, plan.maxAgeMs(topic))
      const before = topics.map((topic) => (hasPointers && expires && isExpired(topic) ? NEVER : packedBefore(machine, series, topic)))
      return before.some((position) => position > basePosition) ? before : undefined
    }
  }
}
