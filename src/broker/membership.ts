// SPDX-License-Identifier: Apache-2.0
// The broker's membership in a cluster: tracks its incarnation, and makes clients fail over when the broker is fenced or loses the metadata.
import { errorOf, isPlatformError } from '#base/error'
import type { Logger } from '#base/port/logger'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { ClusterRoster } from '#contract/client/cluster/cluster-roster'
import type { PlacementAdmin } from '#contract/client/cluster/placement-admin'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import type { BrokerIdentity } from '#contract/record/session'

/** The dependencies that a broker has only in a cluster. */
export interface ClusterDeps {
  readonly liveness: ClusterLiveness
  readonly roster: ClusterRoster
  /** Available once the node is composed. */
  readonly placement: () => PlacementAdmin
  readonly server: RpcServer
  readonly client: RpcClient
  /** The ids of the other nodes that currently take part in messaging. */
  readonly others: () => readonly number[]
  /** The node that started this process, if it is a worker. */
  readonly parent: number | undefined
  /** Whether the cluster is only one node and its workers, which all stop together. */
  readonly isAlone: () => boolean
}

export class Membership {
  readonly #liveness: ClusterLiveness
  readonly #failOverClients: () => Promise<void>
  readonly #logger: Logger
  readonly #crash: (reason: Error) => void
  #incarnation: BrokerIdentity | undefined
  #renewing: Promise<void> | undefined

  constructor(liveness: ClusterLiveness, failOverClients: () => Promise<void>, logger: Logger, crash: (reason: Error) => void) {
    this.#liveness = liveness
    this.#failOverClients = failOverClients
    this.#logger = logger
    this.#crash = crash
  }

  start(): void {
    this.#incarnation = this.#liveness.incarnation
    this.#liveness.watch({ fenced: () => this.#renewIfFenced(), cutOff: () => this.#onCutOff() })
    this.#renewIfFenced()
  }

  get incarnation(): BrokerIdentity {
    return this.#incarnation ?? this.#liveness.incarnation
  }

  get canOpenSessions(): boolean {
    return this.#renewing === undefined && this.#liveness.hasMetadata
  }

  /** Set while a fenced incarnation is being replaced. Never rejects. */
  get renewing(): Promise<void> | undefined {
    return this.#renewing
  }

  #renewIfFenced(): void {
    if (this.#renewing !== undefined || !this.#liveness.isFenced(this.incarnation)) return
    this.#logger.log('warn', 'the cluster has fenced this broker and closed its sessions; its clients must reconnect')
    this.#renewing = this.#renew().then(
      () => {
        this.#renewing = undefined
        this.#renewIfFenced()
      },
      (error: unknown) => {
        if (!isPlatformError(error)) this.#crash(errorOf(error))
      },
    )
  }

  async #renew(): Promise<void> {
    await this.#failOverClients()
    this.#incarnation = await this.#liveness.renew()
  }

  #onCutOff(): void {
    // Isolation may last for hours, and the controller logs it once.
    if (!this.#liveness.isIsolated)
      this.#logger.log('warn', 'this broker cannot reach the metadata; disconnecting its clients so that they fail over')
    this.#failOverClients().catch((error: unknown) => this.#crash(errorOf(error)))
  }
}
