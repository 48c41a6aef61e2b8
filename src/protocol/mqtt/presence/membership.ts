// SPDX-License-Identifier: Apache-2.0
// The broker as one of several: whether it may take clients, and what it does when the others take it for dead or it has lost the metadata.
import { errorOf, isPlatformError } from '#base/error'
import type { Logger } from '#base/port/logger'
import type { ClusterStanding } from '#contract/client/cluster/cluster-standing'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import type { DelayedWatch, SessionWatch } from '#contract/client/cluster/state-watch'
import type { Displace } from '#contract/client/meta-client'
import type { BrokerIdentity } from '#contract/record/session'

/** What the broker of a cluster is given, and a single node is not. */
export interface ClusterSide {
  readonly standing: ClusterStanding
  readonly sessionWatch: SessionWatch
  readonly delayedWatch: DelayedWatch
  readonly server: RpcServer
  readonly client: Pick<RpcClient, 'unary' | 'duplex'>
  /** The other nodes of the cluster, as of now. */
  readonly others: () => readonly number[]
  /** They end with this one. */
  readonly isAlone: () => boolean
}

export class Membership {
  readonly #standing: ClusterStanding
  readonly #sendAway: () => Promise<void>
  readonly #logger: Logger
  readonly #crash: (reason: Error) => void
  /** Asks the broker of another node to give a session up. */
  readonly displace: Displace
  #life: BrokerIdentity | undefined
  #renewing: Promise<void> | undefined

  /** `sendAway` closes all connections, so that the clients go to other nodes. */
  constructor(
    standing: ClusterStanding,
    displace: Displace,
    sendAway: () => Promise<void>,
    logger: Logger,
    crash: (reason: Error) => void,
  ) {
    this.#standing = standing
    this.displace = displace
    this.#sendAway = sendAway
    this.#logger = logger
    this.#crash = crash
  }

  /** Follows what the cluster thinks of this broker. */
  start(): void {
    this.#life = this.#standing.life
    this.#standing.follow({ fenced: () => this.#review(), cutOff: () => this.#leaveAlone() })
    this.#review()
  }

  get life(): BrokerIdentity {
    return this.#life ?? this.#standing.life
  }

  /** Whether sessions can be opened here. */
  get takesClients(): boolean {
    return this.#renewing === undefined && this.#standing.hasMetadata
  }

  #review(): void {
    if (this.#renewing !== undefined || !this.#standing.isFenced(this.life)) return
    this.#logger.log('warn', 'the other nodes took this broker for dead and have closed its sessions: its clients connect anew')
    this.#renewing = this.#renew().then(
      () => {
        this.#renewing = undefined
        this.#review()
      },
      (error: unknown) => {
        if (!isPlatformError(error)) this.#crash(errorOf(error))
      },
    )
  }

  async #renew(): Promise<void> {
    await this.#sendAway()
    this.#life = await this.#standing.renew()
  }

  #leaveAlone(): void {
    // Isolation may last for hours, and the controller logs it once.
    if (!this.#standing.isIsolated) this.#logger.log('warn', 'clients are better off at the other nodes, and are sent there')
    this.#sendAway().catch((error: unknown) => this.#crash(errorOf(error)))
  }
}
