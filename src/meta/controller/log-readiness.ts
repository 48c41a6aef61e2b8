// SPDX-License-Identifier: Apache-2.0
// Whether a broker or an engine can store messages, and what is missing if it cannot (D-022).

import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import type { Ports } from '#base/port/ports'
import type { MemberRoles } from './node-profiles.ts'

const LOG_INTERVAL_MS = 5_000

/** An initial stripe, whether or not this node hosts it. */
interface Stripe {
  readonly id: number
  readonly hasLeader: boolean
  /** Whether it has ever had a leader. */
  readonly hasStarted: boolean
}

export class LogReadiness implements Component {
  readonly name = 'logs'
  readonly #logger: Ports['logger']
  readonly #stripes: () => readonly Stripe[]
  readonly #members: () => MemberRoles
  readonly #rounds: PeriodicTask
  #loggedReason: string | undefined

  /** Only stripes count: an unavailable log of a single topic must not take every node out of the load balancer. */
  constructor({ clock, logger }: Pick<Ports, 'clock' | 'logger'>, stripes: () => readonly Stripe[], members: () => MemberRoles) {
    this.#logger = logger.scope('controller')
    this.#stripes = stripes
    this.#members = members
    this.#rounds = new PeriodicTask(clock, LOG_INTERVAL_MS, async () => this.#logChange())
  }

  async start(): Promise<void> {
    this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  unready(): string | undefined {
    const leaderless = this.#stripes().filter(({ hasLeader }) => !hasLeader)
    if (leaderless.length === 0) return undefined
    const { engines, eligible, unreported } = this.#members()
    if (engines.length === 0) return 'the cluster has no engine: add a node with the role "engine"'
    const problem = `no leader for the logs of raft groups ${leaderless.map(({ id }) => id).join(', ')}`
    if (eligible.length === 0) return `${problem}: no engine may vote until you run robustmq ctl cluster promote ${engines.join(' ')}`
    const isNew = leaderless.some(({ hasStarted }) => !hasStarted)
    if (isNew && unreported.length > 0) return `${problem}: waiting for the first start of node ${unreported.join(', ')}`
    return `${problem}: waiting for ${isNew ? 'the' : 'a quorum of the'} engines (node ${engines.join(', ')})`
  }

  #logChange(): void {
    const reason = this.unready()
    if (reason === this.#loggedReason) return
    this.#loggedReason = reason
    if (reason === undefined) this.#logger.log('info', 'messages can be stored')
    else this.#logger.log('warn', 'messages cannot be stored', { reason })
  }
}
