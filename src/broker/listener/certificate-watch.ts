// SPDX-License-Identifier: Apache-2.0
// Keeps listeners up to date with their certificate files.
import type { Clock, Timer } from '#base/port/clock'
import type { Listener } from '#base/port/network'
import type { CertificateFiles } from './certificate-files.ts'

/** How often the files are checked for changes. */
const WATCH_MS = 30_000

export class CertificateWatch {
  readonly #clock: Clock
  readonly #watched = new Map<Pick<Listener, 'setTls'>, CertificateFiles>()
  #timer: Timer | undefined
  #refreshing: Promise<void> = Promise.resolve()
  #isStopped = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(listener: Pick<Listener, 'setTls'>, certificates: CertificateFiles): void {
    this.#watched.set(listener, certificates)
    if (this.#timer === undefined) this.#arm()
  }

  /** Reloads all certificates, changed or not. Invalid files are logged, not thrown. */
  refresh(): Promise<void> {
    return this.#refresh(true)
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  /** Serialized, so that an older read cannot overwrite a newer one. */
  #refresh(force: boolean): Promise<void> {
    this.#refreshing = this.#refreshing.then(async () => {
      for (const [listener, certificates] of this.#watched) if (!this.#isStopped) await certificates.refresh(listener, force)
    })
    return this.#refreshing
  }

  #arm(): void {
    if (!this.#isStopped) this.#timer = this.#clock.after(WATCH_MS, () => void this.#refresh(false).then(() => this.#arm()))
  }
}
