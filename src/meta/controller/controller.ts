// SPDX-License-Identifier: Apache-2.0
// Tracks broker liveness on every node: sends heartbeats, runs the failure detector while this node leads the metadata, and notifies
// the local broker of fencing and isolation.
import type { Component } from '#base/component'
import { errorOf } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { ClusterStanding, StandingFollower } from '#contract/client/cluster/cluster-standing'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { RpcClient, RpcPeer, RpcServer } from '#contract/client/cluster/rpc'
import type { BrokerIdentity } from '#contract/record/session'
import { ALIVE_METHOD, ALIVE_SERVICE, decodeBeat, EMPTY_MESSAGE, encodeContact } from './alive-wire.ts'
import { BootJudge, JUDGE_INTERVAL_MS, type MetadataView } from './boot-judge.ts'
import { FencedBoots } from './fenced-boots.ts'
import { type ContactView, MetaContact } from './meta-contact.ts'
import { type QuorumView, QuorumWatch } from './quorum-watch.ts'

const LOST = 'this node does not reach the metadata: clients that connect are refused until it does'
const NO_QUORUM = 'this node reaches no quorum of the meta nodes: clients are disconnected and refused until it does'
const FOUND = 'this node reaches the metadata again'

/** This node's registration with the cluster. */
export interface Registration {
  /** The current incarnation. */
  readonly life: BrokerIdentity
  /** Starts a new incarnation. */
  register(): Promise<BrokerIdentity>
}

export class Controller implements Component, ClusterStanding {
  readonly name = 'controller'
  readonly #ports: Pick<Ports, 'clock' | 'crash'>
  readonly #logger: Logger
  readonly #registration: Registration
  readonly #view: MetadataView
  readonly #fenced: FencedBoots
  readonly #judge: BootJudge
  readonly #contact: MetaContact
  /** Undefined if the node keeps its clients without a quorum. */
  readonly #quorum: QuorumWatch | undefined
  readonly #followers: StandingFollower[] = []
  #timer: Timer | undefined
  #state: 'new' | 'started' | 'stopped' = 'new'
  #loggedProblem: string | undefined
  #isRemoved = false

  /** The node must have registered before this is started. */
  constructor(
    ports: Pick<Ports, 'clock' | 'logger' | 'crash'>,
    tables: ClusterTables,
    rpc: { readonly server: RpcServer; readonly client: Pick<RpcClient, 'unary'> },
    view: MetadataView & ContactView & QuorumView,
    registration: Registration,
    { disconnectWithoutQuorum }: { readonly disconnectWithoutQuorum: boolean },
  ) {
    const { clock } = ports
    this.#ports = ports
    this.#logger = ports.logger.scope('controller')
    this.#registration = registration
    this.#view = view
    this.#fenced = new FencedBoots(tables)
    this.#judge = new BootJudge(clock, this.#logger, view, this.#fenced)
    this.#contact = new MetaContact(clock, rpc.client, view, this.#judge)
    this.#quorum = disconnectWithoutQuorum ? new QuorumWatch(rpc.client, view) : undefined
    const beat = async (request: Buffer, { nodeId }: RpcPeer): Promise<Buffer> => {
      await this.#judge.hear({ node: nodeId, bootEpoch: decodeBeat(request) })
      return EMPTY_MESSAGE
    }
    const contact = async (): Promise<Buffer> => encodeContact(this.#state === 'started' && this.#contact.isSound)
    const unary = new Map([
      [ALIVE_METHOD.beat as string, beat],
      [ALIVE_METHOD.contact, contact],
    ])
    rpc.server.register(ALIVE_SERVICE, { unary, serverStream: new Map() })
  }

  async start(): Promise<void> {
    await this.#fenced.follow(() => {
      for (const follower of this.#followers) follower.fenced()
    })
    this.#state = 'started'
    this.#turn()
  }

  async stop(): Promise<void> {
    this.#state = 'stopped'
    this.#timer?.cancel()
  }

  unready(): string | undefined {
    if (this.isIsolated) return NO_QUORUM
    return this.#contact.isLost ? LOST : undefined
  }

  get isIsolated(): boolean {
    return this.#contact.isLost && this.#quorum?.isLost === true
  }

  get hasMetadata(): boolean {
    return !this.#contact.isLost && !this.#isRemoved
  }

  get life(): BrokerIdentity {
    return this.#registration.life
  }

  /** A node that was removed from the cluster disconnects its clients before it exits, so that they move to other nodes. */
  setRemoved(isRemoved: boolean): void {
    this.#isRemoved = isRemoved
    if (isRemoved) this.#tellCutOff()
  }

  renew(): Promise<BrokerIdentity> {
    return this.#registration.register()
  }

  /** Fences a node immediately because its supervisor saw the process exit. */
  async end(node: number): Promise<void> {
    const life = (await this.#view.lives()).find((known) => known.node === node)
    if (life !== undefined) await this.#fenced.add(life)
  }

  isFenced(life: BrokerIdentity): boolean {
    return this.#fenced.covers(life)
  }

  /** The boot epoch of the node's latest fenced incarnation; 0 for none. */
  lastFenced(node: number): number {
    return this.#fenced.lastOf(node)
  }

  follow(follower: StandingFollower): void {
    this.#followers.push(follower)
  }

  readonly #turn = (): void => {
    if (this.#state === 'stopped') return
    this.#timer = this.#ports.clock.after(JUDGE_INTERVAL_MS, this.#turn)
    const steps = [this.#tellLife(), this.#judge.judge(), this.#quorum?.turn(this.#contact.unansweredTurns)]
    Promise.all(steps).catch((error: unknown) => this.#ports.crash(errorOf(error)))
    if (this.isIsolated) this.#tellCutOff()
  }

  async #tellLife(): Promise<void> {
    await this.#contact.beat(this.life)
    const problem = this.unready()
    if (problem !== this.#loggedProblem) this.#logger.log(problem === undefined ? 'info' : 'warn', problem ?? FOUND)
    this.#loggedProblem = problem
    if (!this.#contact.isLost || !(await this.#contact.othersReachIt())) return
    if (this.#contact.isCutOff) this.#tellCutOff()
  }

  #tellCutOff(): void {
    if (this.#state === 'started') for (const follower of this.#followers) follower.cutOff()
  }
}
