// SPDX-License-Identifier: Apache-2.0
// Gathers the payloads that this broker receives for one archive, of all logs of one tenant, into intake objects. An object is uploaded
// when it has `flush_bytes`, or `flush_interval` after it was begun. A slow store gets it as several smaller objects.

import type { Timer } from '#base/port/clock'
import type { LogId } from '#contract/client/engine-client'
import type { LogIntake } from '#contract/client/log-intake'
import { externalPayloadsOf, type IntakeObject, withPointers } from '#contract/record/external-record'
import type { RecordBatch } from '#contract/record/record-batch'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { Allowances } from '../archive/allowances.ts'
import { ASK_OPERATOR } from '../archive/tenant-errors.ts'
import type { IntakeMetrics } from './intake-metrics.ts'
import { type IntakePorts, Upload, type UploadDeps, type UploadResult } from './upload.ts'
import { type UploadEnd, UploadWindow } from './upload-window.ts'

export interface WriterDeps extends UploadDeps {
  readonly allowances: Pick<Allowances, 'refusalOf' | 'spend'>
  /** Receives each stored object, before its pointers are appended. */
  readonly remember: (object: IntakeObject, bytes: Buffer) => void
}

export interface WriterTarget {
  readonly tenant: TenantId
  readonly archive: string
  /** The size of the unanswered batches at which publishers pause. */
  readonly budgetBytes: () => number
}

export interface WaitingBatch {
  readonly log: LogId
  /** When the producer stops waiting for the outcome. */
  readonly deadlineMs: number
  /** Set once nobody waits for the batch, whose payloads then need no upload. */
  readonly isRejected: boolean
  uploaded(withPointers: RecordBatch): void
  failed(): void
}

interface Member {
  readonly batch: RecordBatch
  readonly waiting: WaitingBatch
  readonly payloads: readonly Buffer[]
  readonly payloadBytes: number
  /** Where the payloads start in their object. */
  offset: number
}

/** Batches that are due for upload. */
interface Sealed {
  readonly members: Member[]
  /** Monotonic. */
  readonly atMs: number
}

interface Flight {
  readonly upload: Upload
  readonly sealedMs: number
  /** Includes every batch that still needs the upload. Empty for a probe. */
  readonly wanted: WaitingBatch[]
  readonly leaveWindow: (end: UploadEnd) => void
}

const UPLOADS_MAX = 4
/** A store counts as too slow while a batch has been due for this long. */
const SLOW_MS = 5_000
/** Publishers that do not pause at the budget are rejected at this multiple of it. */
const BUDGETS_MAX = 2
const PROBE_INTERVAL_MS = 1_000
/** A failure is forgotten after this long without a publisher, since the archive may no longer be in use. */
const FAILURE_TTL_MS = 300_000
const PROBE = Buffer.of(0)

export class IntakeWriter implements LogIntake {
  /** The size of the batches that have no outcome yet. */
  bytes = 0
  /** `failure` with the store's error, for operators of the cluster. */
  problem: string | undefined
  readonly #ports: IntakePorts
  readonly #deps: WriterDeps
  readonly #metrics: IntakeMetrics
  readonly #tenant: TenantId
  readonly #archive: string
  readonly #budgetBytes: () => number
  #open: Member[] = []
  #openBytes = 0
  readonly #sealed: Sealed[] = []
  /** The oldest first. */
  readonly #flights = new Set<Flight>()
  readonly #window: UploadWindow
  /** The last upload succeeded. */
  #isWorking = false
  #submitters: (() => void)[] = []
  #flushTimer: Timer | undefined
  /** The flush interval has passed. The open object keeps growing until an upload slot is free. */
  #isDue = false
  #probeTimer: Timer | undefined
  #usedMs = 0
  #isStopped = false

  constructor(ports: IntakePorts, deps: WriterDeps, metrics: IntakeMetrics, { tenant, archive, budgetBytes }: WriterTarget) {
    this.#ports = ports
    this.#deps = deps
    this.#metrics = metrics
    this.#tenant = tenant
    this.#archive = archive
    this.#budgetBytes = budgetBytes
    this.#window = new UploadWindow(ports.clock)
  }

  get failure(): string | undefined {
    if (this.problem === undefined || this.#tenant === DEFAULT_TENANT) return this.problem
    return `the external topics of archive '${this.#archive}' accept no messages now; ${ASK_OPERATOR}`
  }

  get refusal(): string | undefined {
    return this.#deps.allowances.refusalOf(this.#tenant, this.#archive)
  }

  get isFull(): boolean {
    return this.bytes >= this.#budgetBytes()
  }

  get isOverLimit(): boolean {
    return this.bytes >= BUDGETS_MAX * this.#budgetBytes()
  }

  /** Undefined while the store keeps up, or has failed. */
  get slowness(): string | undefined {
    const [oldest] = this.#flights
    const waitedMs = oldest === undefined ? 0 : this.#ports.clock.monotonic() - oldest.sealedMs
    if (waitedMs < SLOW_MS || this.problem !== undefined) return undefined
    const backlog = `${Math.ceil(this.bytes / 1024)} KiB have waited up to ${Math.round(waitedMs / 1000)} s for their upload`
    return `archive '${this.#archive}' is too slow for its external topics: ${backlog}`
  }

  /** Notes that a publisher wants this archive. */
  touch(): void {
    this.#usedMs = this.#ports.clock.monotonic()
  }

  beforeUpload(submit: () => void): void {
    if (this.#isStopped) this.#ports.clock.endOfTurn(submit)
    else {
      this.#submitters.push(submit)
      this.#startInterval()
    }
  }

  add(batch: RecordBatch, waiting: WaitingBatch): void {
    const payloads = externalPayloadsOf(batch)
    if (payloads.length === 0) {
      waiting.uploaded(batch)
      return
    }
    const payloadBytes = payloads.reduce((sum, { length }) => sum + length, 0)
    this.#deps.allowances.spend(this.#tenant, payloadBytes)
    this.#open.push({ batch, waiting, payloads, payloadBytes, offset: 0 })
    this.#openBytes += payloadBytes
    if (this.#openBytes < (this.#deps.stores.find(this.#archive)?.flushBytes ?? 0)) this.#startInterval()
    else {
      this.#seal()
      this.#startUploads()
    }
  }

  /** Makes the publishers append their open batches. */
  collect(): void {
    const submitters = this.#submitters
    this.#submitters = []
    for (const submit of submitters) submit()
  }

  /** Does not wait for the flush interval. */
  flush(): void {
    this.collect()
    this.#seal()
    this.#startUploads()
  }

  /** Cancels the uploads whose batches have all been rejected. */
  cancelUnwanted(): void {
    for (const flight of this.#flights) {
      const { wanted } = flight
      if (wanted.length === 0) continue
      while (wanted.at(-1)?.isRejected === true) wanted.pop()
      if (wanted.length === 0) this.#end(flight, 'cancelled')
    }
    this.#startUploads()
  }

  stop(): void {
    this.#isStopped = true
    this.#flushTimer?.cancel()
    this.#probeTimer?.cancel()
    for (const { upload } of this.#flights) upload.cancel()
  }

  #startInterval(): void {
    if (this.#flushTimer !== undefined) return
    this.#flushTimer = this.#ports.clock.after(this.#deps.stores.find(this.#archive)?.flushIntervalMs ?? 0, () => {
      this.#isDue = true
      this.#startUploads()
    })
  }

  #seal(): void {
    if (this.#open.length > 0) this.#sealed.push({ members: this.#open, atMs: this.#ports.clock.monotonic() })
    this.#open = []
    this.#openBytes = 0
    // The interval keeps running for the batches that publishers still hold open.
    if (this.#submitters.length > 0) return
    this.#flushTimer?.cancel()
    this.#flushTimer = undefined
    this.#isDue = false
  }

  #startUploads(): void {
    while (this.#flights.size < UPLOADS_MAX && this.#window.isOpen && !this.#isStopped) {
      const sealed = this.#sealed[0]
      if (sealed === undefined) {
        if (this.#isDue) this.flush()
        return
      }
      const members = this.#takeObject(sealed)
      if (sealed.members.length === 0) this.#sealed.shift()
      if (members.length > 0) this.#upload(members, layOut(members), sealed.atMs)
    }
  }

  /** Takes what the window allows for one object. Fails the batches whose producers would give up during the upload. */
  #takeObject({ members, atMs }: Sealed): readonly Member[] {
    const nowMs = this.#ports.clock.monotonic()
    const { objectBytesMax, lastUploadMs } = this.#window
    let [count, bytes] = [0, 0]
    for (const { waiting, payloadBytes } of members) {
      if (bytes > 0 && bytes + payloadBytes > objectBytesMax) break
      count++
      // A batch that has hardly waited is always tried, or one slow upload would refuse all that follow.
      const neededMs = Math.min(2 * lastUploadMs, 3 * (nowMs - atMs))
      if (!waiting.isRejected && waiting.deadlineMs - nowMs < neededMs) waiting.failed()
      if (!waiting.isRejected) bytes += payloadBytes
    }
    return members.splice(0, count).filter(({ waiting }) => !waiting.isRejected)
  }

  #upload(members: readonly Member[], bytes: Buffer, sealedMs: number): void {
    const drainMs = this.#window.drainMs(bytes.length)
    const request = { archive: this.#archive, tenant: this.#tenant, bytes, drainMs, wasWorking: this.#isWorking }
    const upload = new Upload(this.#ports, this.#deps, this.#metrics, request, (result: UploadResult) => {
      this.#end(flight, result.kind)
      this.#isWorking = result.kind === 'stored'
      if (result.kind === 'stored') this.#stored(members, result.object, bytes)
      else this.#failed(members, result.reason)
      this.#startUploads()
    })
    const flight: Flight = {
      upload,
      sealedMs,
      wanted: members.map(({ waiting }) => waiting),
      leaveWindow: this.#window.begin(bytes.length),
    }
    this.#flights.add(flight)
  }

  #end(flight: Flight, end: UploadEnd): void {
    flight.upload.cancel()
    flight.leaveWindow(end)
    this.#flights.delete(flight)
  }

  #stored(members: readonly Member[], object: IntakeObject, bytes: Buffer): void {
    if (this.problem !== undefined) this.#ports.logger.log('info', 'an external store accepts uploads again', { archive: this.#archive })
    this.problem = undefined
    if (members.length > 0) this.#deps.remember(object, bytes)
    for (const { batch, waiting, offset } of members) if (!waiting.isRejected) waiting.uploaded(withPointers(batch, object, offset))
  }

  /** Also fails the batches whose upload has not begun, so that no publisher waits out one timeout after another. */
  #failed(members: readonly Member[], reason: string): void {
    const archive = this.#archive
    if (this.problem === undefined) this.#ports.logger.log('warn', 'an external store does not accept uploads', { archive, reason })
    this.problem = `the external topics of archive '${archive}' accept no messages: ${reason}`
    this.collect()
    this.#seal()
    const queued = this.#sealed.splice(0).flatMap((sealed) => sealed.members)
    for (const { waiting } of [...members, ...queued]) if (!waiting.isRejected) waiting.failed()
    this.#probeTimer ??= this.#ports.clock.after(PROBE_INTERVAL_MS, this.#probe)
  }

  /** Finds out when the store is back, because publishers that are refused at once cause no upload. */
  readonly #probe = (): void => {
    this.#probeTimer = undefined
    if (this.#ports.clock.monotonic() - this.#usedMs > FAILURE_TTL_MS || this.refusal !== undefined) this.problem = undefined
    if (this.problem === undefined) return
    if (this.#flights.size === 0) this.#upload([], PROBE, this.#ports.clock.monotonic())
    // The uploads in flight may be cancelled before they have an outcome.
    else this.#probeTimer = this.#ports.clock.after(PROBE_INTERVAL_MS, this.#probe)
  }
}

/** Joins the payloads and sets their offsets. They are sorted by log, so that logs which are packed together read one range. */
function layOut(members: readonly Member[]): Buffer {
  const sorted = members.toSorted((a, b) => a.waiting.log - b.waiting.log)
  let offset = 0
  for (const member of sorted) {
    member.offset = offset
    offset += member.payloadBytes
  }
  return Buffer.concat(sorted.flatMap(({ payloads }) => payloads))
}
