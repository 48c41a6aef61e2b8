// SPDX-License-Identifier: Apache-2.0
// Holds peer addresses and opens connections with backoff. Failures are logged at most once a minute per peer. A refusal showing that
// this node has lost its disk ends the process.

import { Backoff } from '#base/async/backoff'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { NodeId } from '#base/port/peer-transport'
import type { Random } from '#base/port/random'
import { lostNodeAdvice } from '#base/recovery-advice'
import { GrpcLink, type LinkOptions } from './grpc-link.ts'
import type { GrpcMetrics } from './grpc-metrics.ts'
import { isDiskLost, type PeerRegistry } from './trust/peer-registry.ts'

const RECONNECT_BACKOFF = { initialMs: 50, maxMs: 1_000 }

const FAILURE_LOG_INTERVAL_MS = 60_000

export interface PoolPorts {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Ends the process. */
  readonly crash: (reason: Error) => void
}

/** The shared connection to a node, and the backoff state for both calls and streams. */
interface CallLink {
  readonly backoff: Backoff
  link: Promise<GrpcLink> | undefined
  /** The value of `link` once it has resolved. */
  opened: GrpcLink | undefined
  /** No attempt before this, on the monotonic clock. */
  notBeforeMs: number
  /** Why the last attempt failed. */
  reason: string
}

export class GrpcPool {
  readonly clock: Clock
  readonly #ports: PoolPorts
  readonly #registry: PeerRegistry
  readonly #options: LinkOptions
  readonly #metrics: GrpcMetrics | undefined
  #addresses: ReadonlyMap<NodeId, string> = new Map()
  readonly #calls = new Map<NodeId, CallLink>()
  readonly #loggedAtMs = new Map<NodeId, number>()

  constructor(ports: PoolPorts, registry: PeerRegistry, options: LinkOptions, metrics?: GrpcMetrics) {
    this.clock = ports.clock
    this.#ports = ports
    this.#registry = registry
    this.#options = options
    this.#metrics = metrics
  }

  /** Applies in both directions. */
  get messageBytesMax(): number {
    return this.#options.messageBytesMax
  }

  get self(): NodeId {
    return this.#registry.self.nodeId
  }

  setPeers(peers: ReadonlyMap<NodeId, string>): void {
    const before = this.#addresses
    this.#addresses = new Map(peers)
    for (const [node, { link }] of this.#calls) {
      if (this.#addresses.get(node) === before.get(node)) continue
      this.#calls.delete(node)
      closeLater(link)
    }
  }

  backoff(): Backoff {
    return new Backoff(RECONNECT_BACKOFF, this.#ports.random)
  }

  /** Opens a dedicated connection, which the caller must close. Rejects with `unreachable` or `refusedByPeer`. */
  async connect(to: NodeId): Promise<GrpcLink> {
    const address = this.#addresses.get(to)
    if (address === undefined) throw new PlatformError(ERROR_CODES.unreachable, `node ${to} is not a known member of the cluster`)
    try {
      const link = await GrpcLink.open(this.#ports, this.#registry, to, address, this.#options)
      this.#metrics?.connected.add(1)
      return link
    } catch (error) {
      this.#metrics?.failed.add(1)
      throw error
    }
  }

  /** Whether the network carries a handshake to `address`. A refusal is an answer too: another route would not change it. */
  async probe(to: NodeId, address: string): Promise<boolean> {
    try {
      const link = await GrpcLink.open(this.#ports, this.#registry, to, address, this.#options)
      link.close()
      return true
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return error.code !== ERROR_CODES.unreachable
    }
  }

  /** The shared connection to a node. Rejects like `connect`, and immediately during backoff. */
  callLink(to: NodeId): Promise<GrpcLink> {
    const entry = this.#entry(to)
    return entry.link ?? this.#openCallLink(to, entry)
  }

  /** Like `callLink`, but opens a dedicated connection, which the caller must close. */
  streamLink(to: NodeId): Promise<GrpcLink> {
    return this.#attempt(to, this.#entry(to))
  }

  /** Closes a broken shared connection. The next call opens a new one, which later failures of the old one leave alone. */
  discard(to: NodeId, link: GrpcLink): void {
    link.close()
    const entry = this.#calls.get(to)
    if (entry?.opened !== link) return
    entry.link = undefined
    entry.opened = undefined
  }

  /** Logs a connection failure with rate limiting, or ends the process if it shows that this node has lost its data. */
  reportFailure(to: NodeId, error: PlatformError): void {
    const { clock, logger, crash } = this.#ports
    const { nodeId, diskId } = this.#registry.self
    if (isDiskLost(error, nodeId) && !this.#registry.isEstablished) {
      crash(
        new PlatformError(
          ERROR_CODES.dataDamaged,
          `node ${to} knows node ${nodeId} with another disk than this one, ${diskId}: this node has lost its data, or its node_id is another's. ` +
            lostNodeAdvice(nodeId),
          { cause: error },
        ),
      )
      return
    }
    const nowMs = clock.monotonic()
    const beforeMs = this.#loggedAtMs.get(to)
    if (beforeMs !== undefined && nowMs - beforeMs < FAILURE_LOG_INTERVAL_MS) return
    this.#loggedAtMs.set(to, nowMs)
    logger.log('warn', 'cannot communicate with another node', { node: to, address: this.#addresses.get(to), reason: error.message })
  }

  close(): void {
    this.#addresses = new Map()
    for (const { link } of this.#calls.values()) closeLater(link)
    this.#calls.clear()
  }

  #entry(to: NodeId): CallLink {
    let entry = this.#calls.get(to)
    if (entry === undefined) {
      entry = { backoff: this.backoff(), link: undefined, opened: undefined, notBeforeMs: 0, reason: '' }
      this.#calls.set(to, entry)
    }
    return entry
  }

  async #openCallLink(to: NodeId, entry: CallLink): Promise<GrpcLink> {
    entry.link = this.#attempt(to, entry)
    try {
      entry.opened = await entry.link
      return entry.opened
    } catch (error) {
      entry.link = undefined
      throw error
    }
  }

  async #attempt(to: NodeId, entry: CallLink): Promise<GrpcLink> {
    if (this.clock.monotonic() < entry.notBeforeMs)
      throw new PlatformError(ERROR_CODES.unreachable, `waiting to reconnect: ${entry.reason}`, { detail: { node: to } })
    try {
      const link = await this.connect(to)
      entry.backoff.reset()
      return link
    } catch (error) {
      entry.notBeforeMs = this.clock.monotonic() + entry.backoff.next()
      if (!isPlatformError(error)) throw error
      entry.reason = error.message
      this.reportFailure(to, error)
      throw error
    }
  }
}

function closeLater(link: Promise<GrpcLink> | undefined): void {
  link?.then(
    (opened) => opened.close(),
    () => undefined,
  )
}
