// SPDX-License-Identifier: Apache-2.0
// The hub's end of links: admits each site on one node at a time, and keeps the messages of offline sites in the logs.

import { type Alarms, summarize } from '#base/alarms'
import type { Component } from '#base/component'
import { isPlatformError, messageOf } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Channel } from '#base/port/network'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { ClusterTable } from '#contract/client/cluster/cluster-table'
import type { RetentionHoldSink } from '#contract/client/retention-holds'
import type { FrameOf } from '../link/frames.ts'
import { LinkConnection } from '../link/link-connection.ts'
import { PartialBatches } from '../link/partial-batches.ts'
import { lossProblems } from '../run/connector-health.ts'
import type { ConnectorHost, Connectors } from '../run/connectors.ts'
import type { Selection } from '../run/hold/filter-change.ts'
import { connectorNameOf } from '../run/hold/filter-change.ts'
import { ConnectorRetentionHolds } from '../run/hold/retention-holds.ts'
import type { SavedProgress } from '../run/progress-store.ts'
import type { MarkedScope } from '../sink/sink.ts'
import { SharedScan } from './shared-scan.ts'
import { readSiteEntry, type SiteEntry } from './site-entry.ts'
import { SitePresence } from './site-presence.ts'
import { type SiteConnection, SiteSession } from './site-session.ts'

const SITES_MAX = 10_000
const HELLO_MS_MAX = 10_000
/** How long a connection has to show that it is alive before another one replaces it. */
const PROBE_MS = 10_000
const RELEASE_MS_MAX = PROBE_MS + 10_000
const CLOSE_MS_MAX = 2_000
const QUEUED_BYTES_MAX = 32 * 1024
/** Record buffer limits, for all sites of a node and for one. */
const BUFFERS_BYTES = 64 * 1024 * 1024
const BUFFER_BYTES_MAX = 8 * 1024 * 1024
/** Longer than a refused edge waits before it tries again. */
const CLONE_ALARM_MS = 90_000

interface Refusal {
  readonly reason: string
  readonly isRetriable: boolean
}

/** An edge's connection, which the broker authenticates. */
export interface EdgeClient {
  readonly channel: Channel
  readonly userName: string | undefined
  readonly scope: MarkedScope | undefined
  login(
    login: Pick<FrameOf<'hello'>, 'link' | 'username' | 'password'> & { readonly filters: readonly string[] },
  ): Promise<Refusal | undefined>
  mayRead(topic: string, headers: Buffer): boolean
}

type SiteRequests = {
  /** Ends the site's session on that node, unless it belongs to another run that is alive. `run` is absent for a removal. */
  readonly release: (site: string, run: string | undefined) => Promise<boolean>
}

export class Sites implements Component {
  readonly name = 'sites'
  readonly entries: ClusterTable<SiteEntry>
  readonly #connectors: Connectors
  readonly #host: ConnectorHost
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #scan: SharedScan
  readonly #partialBatches: PartialBatches
  readonly #presence: SitePresence
  readonly #retentionHolds: ConnectorRetentionHolds
  readonly #self: number
  readonly #nodes: ClusterQueryClient<SiteRequests>
  /** By site: the connection that is being admitted or served. `done` resolves once the site is released. */
  readonly #claims = new Map<string, { readonly peer: SiteConnection; readonly done: Promise<void>; session?: SiteSession }>()
  /** By site: when a second edge was last refused. */
  readonly #clones = new Map<string, number>()
  #isOpen = false

  constructor(ports: Pick<Ports, 'clock' | 'logger' | 'metrics'>, connectors: Connectors, host: ConnectorHost, nodes: ClusterQueries) {
    const { clock, logger } = ports
    this.#connectors = connectors
    this.#host = host
    this.#clock = clock
    this.#logger = logger.scope('connector')
    this.#scan = new SharedScan(clock, host.store)
    this.#partialBatches = new PartialBatches(clock)
    this.#self = nodes.self
    this.#nodes = nodes.share<SiteRequests>('sites', { release: (site, run) => this.#release(site, run) })
    this.entries = host.tables.table('sites', readSiteEntry)
    this.#retentionHolds = new ConnectorRetentionHolds(connectors, this.entries, host.kv, clock)
    this.#presence = new SitePresence(ports, {
      ...host,
      progress: connectors.progress,
      sites: () => this.entries.entries,
      isConnectedHere: (site) => this.sessionOf(site) !== undefined,
    })
  }

  /** Starts before clients are served: from then on messages of QoS 0 have to be stored for the sites. */
  get definitions(): Component {
    const filters = (): readonly string[] => [...this.entries.entries.values()].flatMap(({ down }) => down.map(({ filter }) => filter))
    const start = (): Promise<void> => this.entries.watch(() => this.#host.storeWhole('sites', filters()))
    return { name: 'site definitions', start, stop: async () => {} }
  }

  /** The sites that are connected to this node. */
  get sessions(): readonly SiteSession[] {
    return [...this.#claims.values()].flatMap(({ session }) => session ?? [])
  }

  sessionOf(site: string): SiteSession | undefined {
    return this.#claims.get(site)?.session
  }

  async start(): Promise<void> {
    this.#isOpen = true
    if (this.#connectors.runsHere) this.#presence.start()
  }

  async stop(): Promise<void> {
    this.#isOpen = false
    this.#presence.stop()
    for (const { peer } of this.#claims.values()) peer.connection.refuse('the node is stopping', true)
    await Promise.all([...this.#claims.values()].map(({ done }) => done))
  }

  /** Serves a new connection. */
  readonly accept = (client: EdgeClient) => {
    const { channel } = client
    let isDetached = false
    const write = (bytes: Buffer): boolean => {
      if (!isDetached) channel.write(bytes)
      return channel.queuedBytes() < QUEUED_BYTES_MAX
    }
    const close = (): void => void (isDetached || channel.end(CLOSE_MS_MAX))
    const connection = new LinkConnection(this.#clock, { write, close, scope: () => client.scope })
    const served = this.#serve(client, connection).catch((error: unknown) => refuseFor(connection, error))
    return {
      onData: (chunk: Buffer) => connection.received(chunk),
      onDrain: () => connection.drained(),
      detach: (): void => {
        isDetached = true
        connection.close('another tenant serves the site')
      },
      disconnect: ({ reason, isRetriable }: Refusal): Promise<void> => {
        connection.refuse(reason, isRetriable)
        return served
      },
    }
  }

  /** Forgets a site and its backlog. Returns false if there is none. An edge that still runs connects again, as a new site. */
  async remove(site: string): Promise<boolean> {
    await this.entries.refresh(site)
    if (!this.entries.entries.has(site)) return false
    await this.#nodes.all('release', [site, undefined], { withinMs: RELEASE_MS_MAX })
    await this.#connectors.forget(connectorNameOf(site))
    await this.entries.remove(site)
    if (this.#connectors.runsHere) await this.#presence.announce(site, 'removed')
    return true
  }

  reportAlarms(alarms: Alarms): void {
    const nowMs = this.#clock.realtime()
    for (const [site, atMs] of this.#clones) if (this.#clock.monotonic() - atMs > CLONE_ALARM_MS) this.#clones.delete(site)
    const problems = [
      ...this.#connectors.linkProblems(),
      ...[...this.#clones.keys()].map(
        (site) => `a second edge tries to link as the site '${site}': give it its own user and data directory`,
      ),
      ...this.sessions.flatMap(({ peer, end }) => lossProblems(`the site '${peer.site}'`, end, nowMs)),
    ]
    alarms.report('site_link', summarize(problems))
    alarms.report('site_silent', summarize(this.#presence.problems()))
  }

  /** Covers connectors and links too, whose progress is stored with that of the sites. */
  reportRetentionHolds(sink: RetentionHoldSink): Promise<void> {
    return this.#retentionHolds.reportRetentionHolds(sink)
  }

  async #serve(client: EdgeClient, connection: LinkConnection): Promise<void> {
    const timer = this.#clock.after(HELLO_MS_MAX, () => connection.close('no hello'))
    const hello = await connection.expect('hello')
    timer.cancel()
    if (hello === undefined) return
    const refusal = await client.login({ ...hello, filters: hello.down.map(({ filter }) => filter) })
    if (refusal !== undefined) return connection.refuse(refusal.reason, refusal.isRetriable)
    const { obstacle } = this.#connectors
    if (obstacle !== undefined) return connection.refuse(obstacle, true)
    const peer: SiteConnection = {
      ...{ site: client.userName as string, scope: client.scope as MarkedScope, address: client.channel.remote, connection },
      hello: { ...hello, password: undefined },
      mayRead: (topic, headers) => client.mayRead(topic, headers),
    }
    if (!(await this.#release(peer.site, hello.run))) return this.#refuseClone(peer)
    if (connection.end !== undefined) return
    if (!this.#isOpen || this.#claims.has(peer.site)) return connection.refuse('the hub is not ready for the site', true)
    const done = this.#claimAndRun(peer).catch((error: unknown) => refuseFor(connection, error))
    this.#claims.set(peer.site, { peer, done: done.finally(() => this.#claims.delete(peer.site)) })
    await done
  }

  async #claimAndRun(peer: SiteConnection): Promise<void> {
    const { site, hello, connection, address } = peer
    const deps = await this.#connectors.supervisorDeps()
    if (!this.entries.entries.has(site) && this.entries.entries.size >= SITES_MAX)
      return connection.refuse(`the hub has ${SITES_MAX} sites already`, false)
    const found = await this.#takeOver(peer)
    if (found === 'alive') return this.#refuseClone(peer)
    const entry = { link: hello.link, cluster: hello.cluster, up: hello.up, down: hello.down }
    const known = this.entries.entries.get(site)
    if (JSON.stringify(entry) !== JSON.stringify(known)) {
      const edit = { origin: 'site', before: selectionOf(known?.down), after: selectionOf(hello.down) } as const
      await this.#connectors.holds.record(connectorNameOf(site), edit)
      await this.entries.put(site, entry)
    }
    const bufferBytes = (): number => Math.min(BUFFER_BYTES_MAX, BUFFERS_BYTES / this.#claims.size)
    const session = await SiteSession.claim({ ...deps, scan: this.#scan, partialBatches: this.#partialBatches, bufferBytes }, peer, found)
    if (session === undefined) return connection.refuse('the site has just connected to another node', true)
    Object.assign(this.#claims.get(site) ?? {}, { session })
    this.#logger.log('info', 'a site has connected', { site, address })
    void this.#presence.announce(site, 'connected')
    await session.run()
    void this.#presence.announce(site, 'offline')
    this.#logger.log('info', 'a site has disconnected', { site, reason: connection.end?.reason })
  }

  /** Asks the site's last node to release it, and returns the progress as that node left it. */
  async #takeOver({ site, hello }: SiteConnection): Promise<SavedProgress | undefined | 'alive'> {
    const read = (): Promise<SavedProgress | undefined> => this.#connectors.progress.read(connectorNameOf(site))
    const found = await read()
    const owner = found?.progress.owner
    if (owner === undefined || owner.node === this.#self || this.#host.liveness?.isFenced(owner) !== false) return found
    const isReleased = await this.#nodes.at(owner.node, 'release', [site, hello.run], RELEASE_MS_MAX).catch((error: unknown) => {
      if (!isPlatformError(error)) throw error
    })
    return isReleased === false ? 'alive' : await read()
  }

  async #release(site: string, run: string | undefined): Promise<boolean> {
    const claim = this.#claims.get(site)
    if (claim === undefined) return true
    const { connection, hello } = claim.peer
    if (run !== undefined && run !== hello.run && claim.session !== undefined && (await connection.probe(PROBE_MS))) return false
    connection.refuse(run === undefined ? 'an operator has removed the site' : 'the site has connected again', true)
    await claim.done
    return true
  }

  #refuseClone({ site, address, connection }: SiteConnection): void {
    if (!this.#clones.has(site)) this.#logger.log('warn', 'refused a second edge with the user of a connected site', { site, address })
    this.#clones.set(site, this.#clock.monotonic())
    connection.refuse(`another edge is connected as the site '${site}'; each needs its own user and data directory`, true)
  }
}

const selectionOf = (down: SiteEntry['down'] = []): Selection => ({ filters: down.map(({ filter }) => filter), settings: { down } })

function refuseFor(connection: LinkConnection, error: unknown): void {
  if (!isPlatformError(error)) throw error
  connection.refuse(messageOf(error), true)
}
