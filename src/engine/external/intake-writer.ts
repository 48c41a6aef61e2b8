// SPDX-License-Identifier: Apache-2.0
// Gathers the payloads that this broker receives for one archive, of all logs, into intake objects. An object is uploaded when it has
// `flush_bytes`, or `flush_interval` after it was begun.
import { BACKPRESSURE_BYTES } from '#base/async/write-budget'
import type { Timer } from '#base/port/clock'
import type { LogIntake } from '#contract/client/log-intake'
import { externalPayloadsOf, type IntakeObject, withPointers } from '#contract/record/external-record'
import type { RecordBatch } from '#contract/record/record-batch'
import type { IntakeMetrics } from './intake-metrics.ts'
import { type IntakePorts, Upload, type UploadDeps, type UploadResult } from './upload.ts'

export interface WriterDeps extends UploadDeps {
  /** Receives each stored object, before its pointers are appended. */
  readonly remember: (object: IntakeObject, bytes: Buffer) => void
}

export interface WaitingBatch {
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
}

/** More would only divide a slow store's bandwidth, until every upload misses its deadline. */
const UPLOADS_MAX = 4
/** Publishers that do not pause at the budget are rejected here. */
const BYTES_MAX = 2 * BACKPRESSURE_BYTES
const PROBE_INTERVAL_MS = 1_000
/** A failure is forgotten after this long without a publisher, since the archive may no longer be in use. */
const FAILURE_TTL_MS = 300_000
const PROBE = Buffer.of(0)

export class IntakeWriter implements LogIntake {
  /** The size of the batches that have no outcome yet. */
  bytes = 0
  failure: string | undefined
  readonly #ports: IntakePorts
  readonly #deps: WriterDeps
  readonly #metrics: IntakeMetrics
  readonly #archive: string
  #open: Member[] = []
  #openBytes = 0
  /** Full objects that wait for a free upload slot. */
  readonly #sealed: (readonly Member[])[] = []
  readonly #uploads = new Set<Upload>()
  #submitters: (() => void)[] = []
  #flushTimer: Timer | undefined
  /** The flush interval has passed. The open object keeps growing until an upload slot is free. */
  #isDue = false
  #probeTimer: Timer | undefined
  #usedMs = 0
  #isStopped = false

  constructor(ports: IntakePorts, deps: WriterDeps, metrics: IntakeMetrics, archive: string) {
    this.#ports = ports
    this.#deps = deps
    this.#metrics = metrics
    this.#archive = archive
  }

  get isFull(): boolean {
    return this.bytes >= BACKPRESSURE_BYTES
  }

  get isOverLimit(): boolean {
    return this.bytes >= BYTES_MAX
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
    this.#open.push({ batch, waiting, payloads, payloadBytes })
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

  stop(): void {
    this.#isStopped = true
    this.#flushTimer?.cancel()
    this.#probeTimer?.cancel()
    for (const upload of this.#uploads) upload.cancel()
  }

  #startInterval(): void {
    if (this.#flushTimer !== undefined) return
    this.#flushTimer = this.#ports.clock.after(this.#deps.stores.find(this.#archive)?.flushIntervalMs ?? 0, () => {
      this.#isDue = true
      this.#startUploads()
    })
  }

  #seal(): void {
    if (this.#open.length > 0) this.#sealed.push(this.#open)
    this.#open = []
    this.#openBytes = 0
    // The interval keeps running for the batches that publishers still hold open.
    if (this.#submitters.length > 0) return
    this.#flushTimer?.cancel()
    this.#flushTimer = undefined
    this.#isDue = false
  }

  #startUploads(): void {
    while (this.#uploads.size < UPLOADS_MAX) {
      const members = this.#sealed.shift()?.filter(({ waiting }) => !waiting.isRejected)
      if (members === undefined) {
        if (this.#isDue) this.flush()
        return
      }
      if (members.length > 0) this.#upload(members, Buffer.concat(members.flatMap(({ payloads }) => payloads)))
    }
  }

  #upload(members: readonly Member[], bytes: Buffer): void {
    const upload = new Upload(this.#ports, this.#deps, this.#metrics, this.#archive, bytes, (result: UploadResult) => {
      this.#uploads.delete(upload)
      if (result.kind === 'stored') this.#stored(members, result.object, bytes)
      else this.#failed(members, result.reason)
      this.#startUploads()
    })
    this.#uploads.add(upload)
  }

  #stored(members: readonly Member[], object: IntakeObject, bytes: Buffer): void {
    if (this.failure !== undefined) this.#ports.logger.log('info', 'an external store accepts uploads again', { archive: this.#archive })
    this.failure = undefined
    if (members.length > 0) this.#deps.remember(object, bytes)
    let offset = 0
    for (const { batch, waiting, payloadBytes } of members) {
      if (!waiting.isRejected) waiting.uploaded(withPointers(batch, object, offset))
      offset += payloadBytes
    }
  }

  /** Also fails the batches whose upload has not begun, so that no publisher waits out one deadline after another. */
  #failed(members: readonly Member[], reason: string): void {
    const archive = this.#archive
    if (this.failure === undefined) this.#ports.logger.log('warn', 'an external store does not accept uploads', { archive, reason })
    this.failure = `the external topics of archive '${archive}' accept no messages: ${reason}`
    this.collect()
    this.#seal()
    for (const { waiting } of [members, ...this.#sealed.splice(0)].flat()) if (!waiting.isRejected) waiting.failed()
    this.#probeTimer ??= this.#ports.clock.after(PROBE_INTERVAL_MS, this.#probe)
  }

  /** Finds out when the store is back, because publishers that are refused at once cause no upload. */
  readonly #probe = (): void => {
    this.#probeTimer = undefined
    if (this.#ports.clock.monotonic() - this.#usedMs > FAILURE_TTL_MS) this.failure = undefined
    if (this.failure !== undefined && this.#uploads.size === 0) this.#upload([], PROBE)
  }
}
