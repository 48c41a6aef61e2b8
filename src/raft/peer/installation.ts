// SPDX-License-Identifier: Apache-2.0
// Installs a received snapshot: first into the state machine, then as the new start of the log. After a crash in between, the
// installation is repeated.
import type { Applier } from '../applier.ts'
import type { Conditions } from '../conditions.ts'
import type { Ready } from '../core/ready.ts'
import type { PeerLink } from './group-peers.ts'

export interface InstallationOptions {
  readonly applier: Applier
  readonly conditions: Conditions
  readonly link: PeerLink
  /** Called when the state is installed, so that `take` returns the log write. */
  readonly onInstalled: () => void
  readonly crash: (reason: Error) => void
}

export class Installation {
  readonly #options: InstallationOptions
  /** Held from `begin` until its write starts. */
  #ready: Ready | undefined
  #isInstalled = false
  #isClearing = false

  constructor(options: InstallationOptions) {
    this.#options = options
  }

  get isInProgress(): boolean {
    return this.#ready !== undefined
  }

  /** While true, no other snapshot may be accepted. */
  get isBusy(): boolean {
    return this.isInProgress || this.#isClearing
  }

  /** Installs the snapshot of `ready`, whose write is held back until then. */
  begin(ready: Ready): void {
    const { applier, conditions, link, onInstalled, crash } = this.#options
    this.#ready = ready
    this.#isInstalled = false
    conditions
      .until(() => applier.isIdle)
      .then(async () => {
        applier.suspend()
        await link.install()
        if (applier.isHalted) return
        this.#isInstalled = true
        onInstalled()
      })
      .catch((error: Error) => crash(error))
  }

  /** The held write, once the state is installed. */
  take(): Ready | undefined {
    if (!this.#isInstalled) return undefined
    const ready = this.#ready
    this.#ready = undefined
    return ready
  }

  /** Resumes applying, once state and log durably reflect the snapshot. */
  done(): void {
    const { applier, conditions, link, crash } = this.#options
    applier.resume()
    this.#isClearing = true
    link
      .installed()
      .then(() => {
        this.#isClearing = false
        conditions.check()
      })
      .catch((error: Error) => crash(error))
  }
}
