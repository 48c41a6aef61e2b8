// SPDX-License-Identifier: Apache-2.0
// Which sites are connected, as state topics, metrics and an alarm. A site's node announces each connection and its end. A killed
// node announces nothing, so every broker also compares the topics with the sites' saved owners.

import { poll } from '#base/async/poller'
import { ignoreFailure } from '#base/error'
import { type Clock, expiryTime, type Timer } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import { formatRfc3339 } from '#base/text/rfc3339'
import { PUBLISHER_NONE } from '#contract/record/record-batch'
import type { ConnectorHost } from '../run/connectors.ts'
import { connectorNameOf } from '../run/hold/filter-change.ts'
import type { Presence, ProgressStore } from '../run/progress-store.ts'
import { retainedOf } from '../run/retained-before.ts'

const SWEEP_MS = 5_000
const SITES_PER_SWEEP = 500
/** Longer than it takes to detect a dead connection and to reconnect. */
const SILENT_MS = 60_000

const PAYLOADS = { connected: '1', offline: '0', removed: '' } as const
const NO_HEADERS = Buffer.alloc(0)

type SiteState = keyof typeof PAYLOADS

export interface PresenceDeps extends Pick<ConnectorHost, 'liveness' | 'retained' | 'scopes'> {
  readonly progress: Pick<ProgressStore, 'read' | 'presenceOf'>
  readonly sites: () => ReadonlyMap<string, unknown>
  readonly isConnectedHere: (site: string) => boolean
}

/** Where bridges publish their state too, because rules and sinks can read nothing else below $SYS. */
const stateTopicOf = (site: string): string => `$SYS/broker/connection/${connectorNameOf(site)}/state`

export class SitePresence {
  readonly #clock: Clock
  readonly #deps: PresenceDeps
  /** The last contact of each offline site, in ms since 1970; 0 for never. */
  readonly #offline = new Map<string, number>()
  /** What each site's topic was found to say since this node last wrote it. */
  readonly #verified = new Map<string, SiteState>()
  /** What this node last wrote. A quota may have kept it from being retained, which repeating would not change. */
  readonly #announced = new Map<string, SiteState>()
  /** The sites that the current round of sweeps has yet to check. */
  #unchecked: string[] = []
  #timer: Timer | undefined

  constructor({ clock, metrics }: Pick<Ports, 'clock' | 'metrics'>, deps: PresenceDeps) {
    this.#clock = clock
    this.#deps = deps
    metrics.gauge('robustmq_sites', 'Sites that link to this cluster, connected or not.', () => deps.sites().size)
    metrics.gauge('robustmq_sites_silent', 'Sites that have had no contact with this cluster for a minute.', () => this.#silent().length)
  }

  start(): void {
    const hasSites = (): boolean => this.#deps.sites().size + this.#offline.size + this.#verified.size + this.#announced.size > 0
    this.#timer = poll(this.#clock, SWEEP_MS, () => void this.#sweep(), hasSites)
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** If the write fails, a later sweep repeats it. */
  async announce(site: string, state: SiteState): Promise<void> {
    if (state !== 'offline') this.#offline.delete(site)
    const message = {
      ...{ topic: stateTopicOf(site), payload: Buffer.from(PAYLOADS[state]), headers: NO_HEADERS, qos: 1, retain: true },
      ...{ publisher: PUBLISHER_NONE, expiryMs: 0, sequence: -1 },
      author: { clientId: undefined, address: `connector ${connectorNameOf(site)}` },
    }
    const scope = this.#deps.scopes.connector
    const [outcome] = scope.refusal() === undefined ? await scope.submitAll([message]) : []
    if (outcome?.kind === 'appended') this.#announced.set(site, state)
    this.#verified.delete(site)
  }

  /** The site that fell silent last comes first. */
  problems(): readonly string[] {
    return this.#silent()
      .sort(([, a], [, b]) => b - a)
      .map(([site, atMs]) => `the site '${site}' has been silent since ${atMs === 0 ? 'its first login' : formatRfc3339(atMs)}`)
  }

  #silent(): (readonly [site: string, contactMs: number])[] {
    const nowMs = this.#clock.realtime()
    return [...this.#offline].filter(([, contactMs]) => nowMs - contactMs >= SILENT_MS)
  }

  async #sweep(): Promise<void> {
    if (this.#unchecked.length === 0)
      this.#unchecked = [
        ...new Set([...this.#deps.sites().keys(), ...this.#offline.keys(), ...this.#verified.keys(), ...this.#announced.keys()]),
      ]
    for (const site of this.#unchecked.splice(-SITES_PER_SWEEP)) if (this.#timer !== undefined) await this.#check(site).catch(ignoreFailure)
    if (this.#timer !== undefined) this.start()
  }

  async #check(site: string): Promise<void> {
    const { progress, retained, isConnectedHere } = this.#deps
    const saved = isConnectedHere(site) ? undefined : await progress.presenceOf(connectorNameOf(site))
    const state = this.#stateOf(site, saved)
    if (state === 'offline') this.#offline.set(site, saved?.contactMs ?? 0)
    else this.#offline.delete(site)
    if (this.#verified.get(site) === state) return
    const published = await retainedOf(retained, stateTopicOf(site), expiryTime(this.#clock))
    if (state === 'removed') this.#announced.delete(site)
    const current = published?.payload.toString() ?? PAYLOADS[this.#announced.get(site) ?? 'removed']
    if (current !== PAYLOADS[state]) {
      const confirmed = this.#stateOf(site, (await progress.read(connectorNameOf(site)))?.progress)
      if (confirmed === state && this.#timer !== undefined) await this.announce(site, state)
    } else if (state === 'removed') this.#verified.delete(site)
    else this.#verified.set(site, state)
  }

  #stateOf(site: string, saved: Pick<Presence, 'owner'> | undefined): SiteState {
    const { liveness, sites, isConnectedHere } = this.#deps
    if (!sites().has(site)) return 'removed'
    const owner = saved?.owner
    const isElsewhere = owner !== undefined && liveness?.isFenced(owner) === false && owner.node !== liveness.incarnation.node
    return isElsewhere || isConnectedHere(site) ? 'connected' : 'offline'
  }
}
