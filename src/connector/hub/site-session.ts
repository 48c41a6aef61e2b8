// SPDX-License-Identifier: Apache-2.0
// A site while it is connected to this node. It needs no lease: origin marks make a former owner's writes harmless, and its next save
// fails.

import { Sleeper } from '#base/async/sleep'
import { groupBy } from '#base/collection/group-by'
import { isPlatformError } from '#base/error'
import type { KvRevision } from '#contract/client/kv-client'
import type { BrokerIdentity } from '#contract/record/session'
import type { FrameOf } from '../link/frames.ts'
import type { LinkConnection } from '../link/link-connection.ts'
import type { LinkState } from '../link/link-state.ts'
import type { PartialBatches } from '../link/partial-batches.ts'
import type { SupervisorDeps } from '../run/connector-supervisor.ts'
import { hasEndedHold, reportGivenUp, withLinkRoutes } from '../run/hold/edited-progress.ts'
import { connectorNameOf } from '../run/hold/filter-change.ts'
import { LinkEnd } from '../run/link-end.ts'
import { addTotals, isUnchanged, NO_TOTALS, type Progress, publisherOf, rewoundFilters, type SavedProgress } from '../run/progress-store.ts'
import type { MarkedScope } from '../sink/sink.ts'
import type { SharedScan } from './shared-scan.ts'

/** A thousand busy sites cost the metadata 200 writes per second. */
const SAVE_MS = 5_000
const IDLE_SAVE_MS = 60_000

export interface SiteConnection {
  readonly site: string
  readonly hello: FrameOf<'hello'>
  readonly connection: LinkConnection
  readonly address: string
  readonly scope: MarkedScope
  readonly mayRead: (topic: string, headers: Buffer) => boolean
}

export interface SessionDeps extends SupervisorDeps {
  readonly scan: SharedScan
  readonly partialBatches: PartialBatches
  readonly bufferBytes: () => number
}

export class SiteSession {
  readonly peer: SiteConnection
  readonly end: LinkEnd
  readonly #deps: SessionDeps
  readonly #owner: BrokerIdentity
  readonly #before: Progress
  readonly #sleeper: Sleeper
  /** By priority. */
  readonly #watches = new Map<number, ReturnType<SharedScan['watch']>>()
  #saved: Progress
  #savedAtMs = 0
  #checkedCount = 0
  #revision: KvRevision
  #isSaveDue = false

  private constructor(deps: SessionDeps, peer: SiteConnection, { progress, revision, created }: SavedProgress) {
    const { services, scan, bufferBytes } = deps
    const { up, down: routes, batchMs = 0 } = peer.hello
    this.peer = peer
    this.#deps = deps
    this.#owner = progress.owner as BrokerIdentity
    this.#before = this.#saved = progress
    this.#revision = revision
    this.#sleeper = new Sleeper(services.ports.clock)
    for (const [priority, group] of groupBy(routes, (route) => route.priority))
      this.#watches.set(priority, scan.watch(group.map(({ filter }) => filter)))
    this.end = new LinkEnd(
      progress.link as LinkState,
      {
        ...{ name: connectorNameOf(peer.site), routes, batchMs, incomingRoutes: up.length, scope: peer.scope, before: progress.totals },
        kept: deps.partialBatches.of(peer.site),
        redact: (text) => text,
        mayRead: ({ topic, headers }) => peer.mayRead(topic, headers),
        storeFor: (priority) => this.#watches.get(priority)?.store ?? services.store,
        saveSoon: () => this.#saveSoon(),
      },
      { ...services, bufferBytes, mayWrite: () => true, publisher: publisherOf(created) },
    )
  }

  /** Makes this node the site's owner. Undefined if another node has written since `found` was read. */
  static async claim(deps: SessionDeps, peer: SiteConnection, found: SavedProgress | undefined): Promise<SiteSession | undefined> {
    const key = connectorNameOf(peer.site)
    const before = found?.progress ?? { owner: undefined, filters: [], places: [], totals: NO_TOTALS }
    await deps.holds.sync(key)
    const owner = deps.incarnation()
    const progress = { ...(await withLinkRoutes(deps, key, before, peer.hello.down)), owner }
    const revision = await deps.progress.save(key, found?.revision ?? 0, progress, owner)
    if (revision === undefined) return undefined
    reportGivenUp(deps, key, before, progress)
    return new SiteSession(deps, peer, { progress, revision, created: found?.created ?? revision })
  }

  get progress(): Progress {
    return { ...this.#before, totals: addTotals(this.#before.totals, this.end.stats()), link: this.end.state() }
  }

  /** Resolves when the connection has ended and the site is released. */
  async run(): Promise<void> {
    const { connection, hello, site } = this.peer
    connection.admit(hello.byteRate)
    connection.send({ type: 'welcome', site })
    const saving = this.#keepSaving()
    await this.end.serve(connection, site)
    this.#saveSoon()
    await Promise.all([saving, this.end.stop()])
    await this.#save({ ...this.progress, owner: undefined })
    for (const watch of this.#watches.values()) watch.close()
  }

  #saveSoon(): void {
    this.#isSaveDue = true
    this.#sleeper.wake()
  }

  async #keepSaving(): Promise<void> {
    const { clock } = this.#deps.services.ports
    for (;;) {
      if (!this.#isSaveDue) await this.#sleeper.sleep(SAVE_MS)
      this.#isSaveDue = false
      if (this.peer.connection.end !== undefined) return
      const { progress } = this
      if (hasEndedHold(this.#deps, connectorNameOf(this.peer.site), progress))
        return this.peer.connection.refuse('the hub gives up the backlog of a removed route', true)
      // Retention keeps skipped records until the offsets are saved.
      const hasFinished = this.#checkedCount !== this.end.finishedCount()
      this.#checkedCount = this.end.finishedCount()
      if (hasFinished || !isUnchanged(progress, this.#saved) || clock.monotonic() - this.#savedAtMs >= IDLE_SAVE_MS)
        await this.#save(progress)
    }
  }

  async #save(progress: Progress): Promise<void> {
    try {
      const revision = await this.#deps.progress.save(connectorNameOf(this.peer.site), this.#revision, progress, this.#owner)
      if (revision === undefined) return this.peer.connection.refuse('the site was removed, or has connected to another node', true)
      this.#revision = revision
      await this.#deps.announceReader(rewoundFilters(this.#saved, progress))
      this.#saved = progress
      this.#savedAtMs = this.#deps.services.ports.clock.monotonic()
      this.end.saved(progress.link as LinkState)
    } catch (error) {
      // The next save covers this one.
      if (!isPlatformError(error)) throw error
    }
  }
}
