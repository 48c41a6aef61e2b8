// SPDX-License-Identifier: Apache-2.0
// The views of local replicas that backups have captured and not read yet. A view pins disk space, so the views of a cut are closed when
// its backup stops renewing them.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { GroupId } from '#raft'

export const HOLD_MS = 60_000
const CUTS_MAX = 16

interface Closable {
  close(): Promise<void>
}

export class HeldViews<View extends Closable> {
  readonly #clock: Clock
  readonly #cuts = new Map<string, { readonly views: Map<GroupId, View>; readonly expiry: Timer }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Creates the cut, or postpones its expiry. Throws quotaExceeded. */
  renew(cut: string): void {
    const known = this.#cuts.get(cut)
    if (known === undefined && this.#cuts.size >= CUTS_MAX)
      throw new PlatformError(ERROR_CODES.quotaExceeded, `the node already holds data for ${CUTS_MAX} backups`)
    known?.expiry.cancel()
    this.#cuts.set(cut, { views: known?.views ?? new Map(), expiry: this.#clock.after(HOLD_MS, () => void this.release(cut)) })
  }

  /** Opens the group's view unless the cut has one. False if the cut was released. */
  add(cut: string, group: GroupId, open: () => View): boolean {
    const views = this.#cuts.get(cut)?.views
    if (views?.has(group) === false) views.set(group, open())
    return views !== undefined
  }

  /** The caller closes the view. */
  take(cut: string, group: GroupId): View | undefined {
    const views = this.#cuts.get(cut)?.views
    const view = views?.get(group)
    views?.delete(group)
    return view
  }

  async release(cut: string): Promise<void> {
    const known = this.#cuts.get(cut)
    this.#cuts.delete(cut)
    known?.expiry.cancel()
    for (const view of known?.views.values() ?? []) await view.close()
  }

  async releaseAll(): Promise<void> {
    for (const cut of this.#cuts.keys()) await this.release(cut)
  }
}
