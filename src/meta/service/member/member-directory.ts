// SPDX-License-Identifier: Apache-2.0
// Registers this node and keeps the transport's peer list in sync with the member addresses in the metadata. Also publishes configured
// addresses that the metadata lacks, and has the cluster version reconsidered when the membership changes.
//
// An address in meta_addrs overrides the stored one: if all nodes have moved, no quorum exists to update the metadata.
import { must } from '#base/assert'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { errorOf, isPlatformError } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { NodeId, PeerTransport } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import type { BrokerIdentity } from '#contract/record/session'
import type { AppliedSignal } from '../../applied-signal.ts'
import type { MetaService } from '../meta-service.ts'

/** Coalesces refreshes, so that a busy store is not scanned after every write. */
const REFRESH_DELAY_MS = 100
/** Delay after a failed metadata update. */
const RETRY_MS = 5000

/** Locally persisted peer addresses, which let a node reach its peers before a leader is elected. */
export interface AddressBook {
  readonly addresses: ReadonlyMap<NodeId, string>
  /** Replaces the addresses and resolves when they are durable. */
  rememberAddresses(addresses: ReadonlyMap<NodeId, string>): Promise<void>
  /** Makes the handshake refuse older programs, at once and after a restart. Resolves when the version is durable. */
  rememberClusterVersion(clusterVersion: number): Promise<void>
}

export interface MemberDirectoryOptions {
  /** Undefined disables persistence. */
  readonly book: AddressBook | undefined
  readonly transport: Pick<PeerTransport, 'setPeers'>
  /** The root metadata group's signal. */
  readonly signal: AppliedSignal
  /** The root metadata group's members, including learners. */
  readonly members: () => readonly NodeId[]
}

export class MemberDirectory implements Component {
  readonly name = 'members'
  readonly #ports: Pick<Ports, 'clock' | 'logger' | 'crash'>
  readonly #meta: MetaService
  readonly #options: MemberDirectoryOptions
  readonly #self: NodeId
  readonly #configured: ReadonlyMap<NodeId, string>
  /** As last given to the transport. */
  #peers: ReadonlyMap<NodeId, string> = new Map()
  #remembered: ReadonlyMap<NodeId, string>
  #incarnation: BrokerIdentity | undefined
  #isStopped = false
  #timer: Timer | undefined
  #retry: Timer | undefined
  #refreshing: Promise<void> | undefined
  /** The metadata may have changed since the current refresh started. */
  #isDirty = false
  #isAnnouncing = false
  /** The members for which the cluster version was last considered. */
  #versionedMembers = ''
  readonly #stopListening: () => void

  /** Starts connecting to persisted and configured peers immediately. */
  constructor(
    ports: Pick<Ports, 'clock' | 'logger' | 'crash'>,
    { nodeId, metaAddrs }: Config,
    meta: MetaService,
    options: MemberDirectoryOptions,
  ) {
    this.#ports = { ...ports, logger: ports.logger.scope('members') }
    this.#meta = meta
    this.#options = options
    this.#self = nodeId
    this.#configured = addressesOf(metaAddrs)
    this.#remembered = options.book?.addresses ?? new Map()
    this.#connect(new Map([...this.#remembered, ...this.#configured]))
    this.#stopListening = options.signal.listen(() => this.#scheduleRefresh())
    meta.watchClusterVersion((version) => options.book?.rememberClusterVersion(version).catch((error) => ports.crash(errorOf(error))))
  }

  /** All other nodes with a known address. */
  get others(): readonly NodeId[] {
    return [...this.#peers.keys()]
  }

  /** Rejects with `dataVersion` if the cluster version is newer than this program. */
  async start(): Promise<void> {
    await this.register()
    this.#scheduleRefresh()
  }

  /** Starts a new incarnation of this node. */
  async register(): Promise<BrokerIdentity> {
    this.#incarnation = await this.#meta.registerNode(this.#self, this.#ports.clock.realtime())
    return this.#incarnation
  }

  /** The current incarnation. */
  get incarnation(): BrokerIdentity {
    return must(this.#incarnation, 'a node has registered when it has started')
  }

  interrupt(): void {
    this.#meta.interruptRegistration()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#stopListening()
    this.#timer?.cancel()
    this.#retry?.cancel()
    await this.#refreshing
  }

  #scheduleRefresh(): void {
    this.#isDirty = true
    if (this.#isStopped || this.#timer !== undefined || this.#refreshing !== undefined) return
    this.#timer = this.#ports.clock.after(REFRESH_DELAY_MS, () => {
      this.#timer = undefined
      this.#isDirty = false
      this.#refreshing = this.#refresh().then(
        () => {
          this.#refreshing = undefined
          if (this.#isDirty) this.#scheduleRefresh()
        },
        (error: unknown) => this.#ports.crash(errorOf(error)),
      )
    })
  }

  async #refresh(): Promise<void> {
    const stored = await this.#meta.members.addresses()
    const members = this.#options.members()
    const isMember = members.includes(this.#self)
    const known = new Map([...this.#remembered, ...stored, ...this.#configured])
    // Disconnect from removed nodes. A node that has not joined yet does not know the membership and keeps all peers.
    const peers = isMember ? new Map([...known].filter(([node]) => members.includes(node) || stored.has(node))) : known
    this.#connect(peers)
    if (!isMember) return
    await this.#remember(peers)
    if (this.#incarnation === undefined) return
    this.#announce(stored, members)
    this.#reconsiderVersion(members.join())
  }

  /** Runs in the background. A member that has left, such as a dead broker, may have been the last one on an older program. */
  #reconsiderVersion(members: string): void {
    if (members === this.#versionedMembers) return
    this.#versionedMembers = members
    this.#meta.members.raiseClusterVersion().catch((error: unknown) => {
      this.#versionedMembers = ''
      this.#retryLater('could not raise the cluster version yet', error)
    })
  }

  #connect(addresses: ReadonlyMap<NodeId, string>): void {
    const peers = new Map([...addresses].filter(([node]) => node !== this.#self).sort(([a], [b]) => a - b))
    if (isSame(peers, this.#peers)) return
    this.#peers = peers
    this.#ports.logger.log('info', 'peer addresses updated', {
      addresses: [...peers].map(([node, address]) => `${node}=${address}`).join(','),
    })
    this.#options.transport.setPeers(peers)
  }

  async #remember(addresses: ReadonlyMap<NodeId, string>): Promise<void> {
    if (isSame(addresses, this.#remembered)) return
    this.#remembered = addresses
    await this.#options.book?.rememberAddresses(addresses)
  }

  /** Publishes in the background this node's own address, and the configured address of any member that has none stored. */
  #announce(stored: ReadonlyMap<NodeId, string>, members: readonly NodeId[]): void {
    const needsUpdate = (node: NodeId, address: string): boolean =>
      node === this.#self ? stored.get(node) !== address : members.includes(node) && !stored.has(node)
    const updates = [...this.#configured].filter(([node, address]) => needsUpdate(node, address))
    if (updates.length === 0 || this.#isAnnouncing) return
    this.#isAnnouncing = true
    Promise.all(updates.map(([node, address]) => this.#meta.members.setAddress(node, address))).then(
      () => {
        this.#isAnnouncing = false
      },
      (error: unknown) => {
        this.#isAnnouncing = false
        this.#retryLater('could not announce addresses yet', error)
      },
    )
  }

  #retryLater(message: string, error: unknown): void {
    if (!isPlatformError(error)) {
      this.#ports.crash(errorOf(error))
      return
    }
    if (this.#isStopped) return
    this.#ports.logger.log('debug', message, { reason: error.message })
    this.#retry?.cancel()
    this.#retry = this.#ports.clock.after(RETRY_MS, () => this.#scheduleRefresh())
  }
}

const addressesOf = (nodes: Config['metaAddrs']): ReadonlyMap<NodeId, string> => new Map(nodes.map(({ node, address }) => [node, address]))

const isSame = (some: ReadonlyMap<NodeId, string>, others: ReadonlyMap<NodeId, string>): boolean =>
  some.size === others.size && [...some].every(([node, address]) => others.get(node) === address)
