// SPDX-License-Identifier: Apache-2.0
// The upload of one intake object. Publishers wait for it, so it soon fails without progress, and a silent attempt gets a second beside it.
// All attempts write the same bytes under the same name, so it does not matter which of them reach the store.

import { ProgressTimeout } from '#base/async/progress-timeout'
import { errorOf, isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import { archiveIdOf, type IntakeObject, intakeNameOf } from '#contract/record/external-record'
import type { TenantId } from '#contract/record/tenant'
import type { ExternalStores } from './external-stores.ts'
import type { IntakeMetrics } from './intake-metrics.ts'

export type IntakePorts = Pick<Ports, 'clock' | 'logger' | 'metrics' | 'crash' | 'probe'>

export interface UploadDeps {
  readonly stores: Pick<ExternalStores, 'find' | 'verified'>
  /** Names a new object of the current epoch. */
  readonly newObject: () => Promise<Omit<IntakeObject, 'archive' | 'tenant'>>
}

export type UploadResult = { readonly kind: 'stored'; readonly object: IntakeObject } | { readonly kind: 'failed'; readonly reason: string }

export interface UploadRequest {
  readonly archive: string
  readonly tenant: TenantId
  readonly bytes: Buffer
  /** Extends the timeouts by the time in which buffers may hide the progress. */
  readonly drainMs: number
  /** The previous upload succeeded, so even an error that needs an operator may be passing, as during the rotation of a key. */
  readonly wasWorking: boolean
}

/** An upload fails after this long without progress, or with nothing but errors. */
const GIVE_UP_MS = 10_000
const HEDGE_MS = 2_000
const RETRY_MS = 500

export class Upload {
  readonly #ports: IntakePorts
  readonly #deps: UploadDeps
  readonly #metrics: IntakeMetrics
  readonly #request: UploadRequest
  readonly #startMs: number
  readonly #timeout: ProgressTimeout
  /** The attempts in flight: the oldest, and at most one hedge. */
  #attempts: readonly AbortController[] = []
  /** Undefined once the upload has ended. */
  #done: ((result: UploadResult) => void) | undefined
  #nextAttempt: ProgressTimeout | undefined
  #object: IntakeObject | undefined
  #firstErrorMs: number | undefined
  #reason: string

  /** Starts the upload. `done` is called once, and never before the constructor returns. */
  constructor(ports: IntakePorts, deps: UploadDeps, metrics: IntakeMetrics, request: UploadRequest, done: (result: UploadResult) => void) {
    const idleMs = GIVE_UP_MS + request.drainMs
    this.#ports = ports
    this.#deps = deps
    this.#metrics = metrics
    this.#request = request
    this.#done = done
    this.#startMs = ports.clock.monotonic()
    this.#reason = `no answer within ${Math.round(idleMs / 1000)} s`
    this.#timeout = new ProgressTimeout(ports.clock, idleMs, () => this.#fail())
    this.#attempt()
  }

  /** `done` is not called. The object may still reach the store. */
  cancel(): void {
    this.#done = undefined
    this.#timeout.cancel()
    this.#nextAttempt?.cancel()
    for (const attempt of this.#attempts) attempt.abort()
  }

  #attempt(): void {
    const attempt = new AbortController()
    this.#attempts[1]?.abort()
    this.#attempts = [...this.#attempts.slice(0, 1), attempt]
    this.#attemptAfter(HEDGE_MS + this.#request.drainMs)
    this.#put(attempt)
      .then(
        (object) => this.#succeed(object),
        (error: unknown) => this.#attemptFailed(attempt, error),
      )
      .catch((error: unknown) => this.#ports.crash(errorOf(error)))
  }

  #attemptAfter(idleMs: number): void {
    this.#nextAttempt?.cancel()
    this.#nextAttempt = new ProgressTimeout(this.#ports.clock, idleMs, () => {
      this.#ports.probe.reached('engine.external.upload-retried')
      this.#attempt()
    })
  }

  async #put(attempt: AbortController): Promise<IntakeObject | undefined> {
    const { stores, newObject } = this.#deps
    const { archive, tenant, bytes } = this.#request
    const options = { signal: attempt.signal, onProgress: () => this.#progressed(attempt) }
    try {
      const { store } = await stores.verified(archive)
      const name = this.#object ?? (await newObject())
      if (attempt.signal.aborted) return undefined
      this.#object ??= { ...name, tenant, archive: archiveIdOf(archive) }
      this.#metrics.puts.add(1)
      await store.put(intakeNameOf(this.#object), [bytes], options)
      return this.#object
    } finally {
      this.#attempts = this.#attempts.filter((other) => other !== attempt)
    }
  }

  /** A hedge does not extend the timeout, because every new connection to a hung store takes some bytes. */
  #progressed(attempt: AbortController): void {
    this.#nextAttempt?.progressed()
    if (attempt === this.#attempts[0]) this.#timeout.progressed()
  }

  #succeed(object: IntakeObject | undefined): void {
    if (this.#done === undefined || object === undefined) return
    this.#metrics.uploadedBytes.add(this.#request.bytes.length)
    this.#metrics.uploadSeconds.observe((this.#ports.clock.monotonic() - this.#startMs) / 1000)
    this.#end({ kind: 'stored', object })
  }

  #attemptFailed(attempt: AbortController, error: unknown): void {
    if (!isPlatformError(error)) throw error
    if (this.#done === undefined || attempt.signal.aborted) return
    this.#reason = error.message
    if (this.#attempts.length > 0) return
    const nowMs = this.#ports.clock.monotonic()
    this.#firstErrorMs ??= nowMs
    const isFinal = error.code === ERROR_CODES.configInvalid && !this.#request.wasWorking
    if (isFinal || nowMs - this.#firstErrorMs >= GIVE_UP_MS) this.#fail()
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
