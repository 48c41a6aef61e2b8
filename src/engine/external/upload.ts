// SPDX-License-Identifier: Apache-2.0
// The upload of one intake object. Publishers wait for it, so it has a short deadline, and a slow attempt gets a second one beside it.
// All attempts write the same bytes under the same name, so it does not matter which of them reach the store.
import { errorOf, isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import { archiveIdOf, type IntakeObject, intakeNameOf } from '#contract/record/external-record'
import type { ExternalStores } from './external-stores.ts'
import type { IntakeMetrics } from './intake-metrics.ts'

export type IntakePorts = Pick<Ports, 'clock' | 'logger' | 'metrics' | 'crash' | 'probe'>

export interface UploadDeps {
  readonly stores: Pick<ExternalStores, 'find' | 'verified'>
  /** Names a new object of the current epoch. */
  readonly newObject: () => Promise<Omit<IntakeObject, 'archive'>>
}

export type UploadResult = { readonly kind: 'stored'; readonly object: IntakeObject } | { readonly kind: 'failed'; readonly reason: string }

export const UPLOAD_DEADLINE_MS = 10_000
const RETRY_MS = 500
/** An attempt is slow after two seconds, plus one for each MiB. */
const slowAfterMs = (bytes: number): number => 2_000 + Math.floor(bytes / 1024)

export class Upload {
  readonly #ports: IntakePorts
  readonly #deps: UploadDeps
  readonly #metrics: IntakeMetrics
  readonly #archive: string
  readonly #bytes: Buffer
  readonly #startMs: number
  readonly #deadline: Timer
  /** Undefined once the upload has ended. */
  #done: ((result: UploadResult) => void) | undefined
  #nextAttempt: Timer | undefined
  #object: IntakeObject | undefined
  #reason = `no answer within ${UPLOAD_DEADLINE_MS / 1000} s`

  /** Starts the upload. `done` is called once, and never before the constructor returns. */
  constructor(
    ports: IntakePorts,
    deps: UploadDeps,
    metrics: IntakeMetrics,
    archive: string,
    bytes: Buffer,
    done: (result: UploadResult) => void,
  ) {
    this.#ports = ports
    this.#deps = deps
    this.#metrics = metrics
    this.#archive = archive
    this.#bytes = bytes
    this.#done = done
    this.#startMs = ports.clock.monotonic()
    this.#deadline = ports.clock.after(UPLOAD_DEADLINE_MS, () => this.#fail())
    this.#attempt()
  }

  /** `done` is not called. The object may still reach the store. */
  cancel(): void {
    this.#done = undefined
    this.#deadline.cancel()
    this.#nextAttempt?.cancel()
  }

  #attempt(): void {
    this.#attemptAfter(slowAfterMs(this.#bytes.length))
    this.#put()
      .then(
        (object) => this.#succeed(object),
        (error: unknown) => this.#attemptFailed(error),
      )
      .catch((error: unknown) => this.#ports.crash(errorOf(error)))
  }

  #attemptAfter(delayMs: number): void {
    this.#nextAttempt?.cancel()
    this.#nextAttempt = this.#ports.clock.after(delayMs, () => {
      this.#ports.probe.reached('engine.external.upload-retried')
      this.#attempt()
    })
  }

  async #put(): Promise<IntakeObject | undefined> {
    const { stores, newObject } = this.#deps
    const { store } = await stores.verified(this.#archive)
    const name = this.#object ?? (await newObject())
    if (this.#done === undefined) return undefined
    this.#object ??= { ...name, archive: archiveIdOf(this.#archive) }
    this.#metrics.puts.add(1)
    await store.put(intakeNameOf(this.#object), [this.#bytes])
    return this.#object
  }

  #succeed(object: IntakeObject | undefined): void {
    if (this.#done === undefined || object === undefined) return
    this.#metrics.uploadedBytes.add(this.#bytes.length)
    this.#metrics.uploadSeconds.observe((this.#ports.clock.monotonic() - this.#startMs) / 1000)
    this.#end({ kind: 'stored', object })
  }

  #attemptFailed(error: unknown): void {
    if (!isPlatformError(error)) throw error
    if (this.#done === undefined) return
    this.#reason = error.message
    if (error.code === ERROR_CODES.configInvalid) this.#fail()
    else this.#attemptAfter(RETRY_MS)
  }

  #fail(): void {
    this.#metrics.failedUploads.add(1)
    this.#ports.probe.reached('engine.external.upload-failed')
    this.#end({ kind: 'failed', reason: this.#reason })
  }

  #end(result: UploadResult): void {
    const done = this.#done
    this.cancel()
    done?.(result)
  }
}
