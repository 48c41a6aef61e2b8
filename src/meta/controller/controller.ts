// SPDX-License-Identifier: Apache-2.0
// Tracks broker liveness on every node: sends heartbeats, runs the failure detector while this node leads the metadata, and notifies
// the local broker of fencing and isolation.
import { sleep } from '#base/async/sleep'
import type { Component } from '#base/component'
import { errorOf, ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { ClusterLiveness, LivenessListener } from '#contract/client/cluster/cluster-liveness'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { RpcClient, RpcPeer, RpcServer } from '#contract/client/cluster/rpc'
import type { BrokerIdentity } from '#contract/record/session'
import { FailureDetector, HEARTBEAT_INTERVAL_MS, type MetadataView } from './failure-detector.ts'
import { FencedIncarnations } from './fenced-incarnations.ts'
import { type ContactView, HeartbeatSender } from './heartbeat-sender.ts'
import { decodeHeartbeat, EMPTY_MESSAGE, encodeContact, HEARTBEAT_METHOD, HEARTBEAT_SERVICE } from './heartbeat-wire.ts'
import { type QuorumView, QuorumWatch } from './quorum-watch.ts'
import { WriterGenerations } from './writer-generations.ts'

const LOST = 'this node does not reach the metadata: clients that connect are refused until it does'
const NO_QUORUM = 'this node reaches no quorum of the meta nodes: clients are disconnected and refused until it does'
const UNUSABLE_DISK = 'the disk of this node hangs or is full: clients are disconnected and refused, so that they use other nodes'
const FOUND = 'this node reaches the metadata again'

/** This node's registration with the cluster. */
export interface Registration {
  /** The current incarnation. */
  readonly incarnation: BrokerIdentity
  /** Starts a new incarnation. */
  register(): Promise<BrokerIdentity>
}

export interface ControllerOptions {
  readonly disconnectWithoutQuorum: boolean
  /** On other nodes the broker calls `renew` after a fence, once it has disconnected its clients. */
  readonly isMetaOnly: boolean
}

export class Controller implements Component, ClusterLiveness {
  readonly name = 'controller'
  readonly appendRights: WriterGenerations
  readonly #ports: Pick<Ports, 'clock' | 'crash'>
  readonly #logger: Logger
  readonly #registration: Registration
  readonly #view: MetadataView & Pick<ContactView, 'isHung'>
  readonly #fenced: FencedIncarnations
  readonly #detector: FailureDetector
  readonly #contact: HeartbeatSender
  /** Undefined if the node keeps its clients without a quorum. */
  readonly #quorum: QuorumWatch | undefined
  readonly #listeners: LivenessListener[] = []
  readonly #isMetaOnly: boolean
  #timer: Timer | undefined
  #state: 'new' | 'started' | 'stopped' = 'new'
  #loggedProblem: string | undefined
  #isRemoved = false
  #isRenewing = false

  /** The node must have registered before this is started. */
  constructor(
    ports: Pick<Ports, 'clock' | 'logger' | 'crash'>,
    tables: ClusterTables,
    rpc: { readonly server: RpcServer; readonly client: Pick<RpcClient, 'unary'> },
    view: MetadataView & ContactView & QuorumView,
    registration: Registration,
    { disconnectWithoutQuorum, isMetaOnly }: ControllerOptions,
  ) {
    const { clock } = ports
    this.#ports = ports
    this.#logger = ports.logger.scope('controller')
    this.#registration = registration
    this.#view = view
    this.#isMetaOnly = isMetaOnly
    this.#fenced = new FencedIncarnations(tables)
    this.appendRights = new WriterGenerations(tables, this.#fenced, registration)
    this.#detector = new FailureDetector(clock, this.#logger, view, this.#fenced)
    this.#contact = new HeartbeatSender(clock, rpc.client, view, this.#detector)
    this.#quorum = disconnectWithoutQuorum ? new QuorumWatch(rpc.client, view) : undefined
    const beat = async (request: Buffer, { nodeId }: RpcPeer): Promise<Buffer> => {
      await this.#detector.onHeartbeat({ node: nodeId, bootEpoch: decodeHeartbeat(request) })
      return EMPTY_MESSAGE
    }
    const contact = async (): Promise<Buffer> => encodeContact(this.#state === 'started' && this.#contact.isHealthy)
    const unary = new Map([
      [HEARTBEAT_METHOD.beat as string, beat],
      [HEARTBEAT_METHOD.contact, contact],
    ])
    rpc.server.register(HEARTBEAT_SERVICE, { unary, serverStream: new Map() })
  }

  async start(): Promise<void> {
    await this.appendRights.start()
    await this.#fenced.watch(() => {
      for (const listener of this.#listeners) listener.fenced()
    })
    this.#state = 'started'
    this.#tick()
  }

  async stop(): Promise<void> {
    this.#state = 'stopped'
    this.#timer?.cancel()
  }

  unready(): string | undefined {
    if (this.isIsolated) return this.#view.isHung?.() === true ? UNUSABLE_DISK : NO_QUORUM
    return this.#contact.isLost ? LOST : undefined
  }

  get isIsolated(): boolean {
    return this.#contact.isLost && (this.#quorum?.isLost === true || this.#view.isHung?.() === true)
  }

  get hasMetadata(): boolean {
    return !this.#contact.isLost && !this.#isRemoved
  }

  get incarnation(): BrokerIdentity {
    return this.#registration.incarnation
  }

  /** A node that was removed from the cluster disconnects its clients before it exits, so that they move to other nodes. */
  setRemoved(isRemoved: boolean): void {
    this.#isRemoved = isRemoved
    if (isRemoved) this.#notifyCutOff()
  }

  /** Waits while the disk is unusable: a new incarnation would be given work that it cannot do, and be fenced again. */
  async renew(): Promise<BrokerIdentity> {
    while (this.#view.isHung?.() === true) {
      await sleep(this.#ports.clock, HEARTBEAT_INTERVAL_MS)
      if (this.#state === 'stopped') throw new PlatformError(ERROR_CODES.stopping, 'this node is stopping')
    }
    return await this.#registration.register()
  }

  /** Fences a node immediately because its supervisor saw the process exit. */
  async end(node: number): Promise<void> {
    const incarnation = (await this.#view.incarnations()).find((known) => known.node === node)
    if (incarnation !== undefined) await this.#fenced.add(incarnation)
  }

  isFenced(incarnation: BrokerIdentity): boolean {
    return this.#fenced.covers(incarnation)
  }

  /** The boot epoch of the node's latest fenced incarnation; 0 for none. */
  lastFenced(node: number): number {
    return this.#fenced.lastOf(node)
  }

  watch(listener: LivenessListener): void {
    this.#listeners.push(listener)
  }

  readonly #tick = (): void => {
    if (this.#state === 'stopped') return
    this.#timer = this.#ports.clock.after(HEARTBEAT_INTERVAL_MS, this.#tick)
    const steps = [this.#sendHeartbeat(), this.#detector.tick(), this.#quorum?.tick(this.#contact.unansweredTicks), this.#renewIfFenced()]
    Promise.all(steps).catch((error: unknown) => this.#ports.crash(errorOf(error)))
    if (this.isIsolated) this.#notifyCutOff()
  }

  /** A node that stays fenced counts as offline, and is drained. */
  async #renewIfFenced(): Promise<void> {
    if (!this.#isMetaOnly || this.#isRenewing || this.#isRemoved || !this.isFenced(this.incarnation)) return
    this.#isRenewing = true
    await this.renew().catch(ignoreFailure)
    this.#isRenewing = false
  }

  async #sendHeartbeat(): Promise<void> {
    await this.#contact.beat(this.incarnation)
    const problem = this.unready()
    if (problem !== this.#loggedProblem) this.#logger.log(problem === undefined ? 'info' : 'warn', problem ?? FOUND)
    this.#loggedProblem = problem
    if (!this.#contact.isLost || !(await this.#contact.peersReachLeader())) return
    if (this.#contact.isCutOff) this.#notifyCutOff()
  }

  #notifyCutOff(): void {
    if (this.#state === 'started') for (const listener of this.#listeners) listener.cutOff()
  }
}
