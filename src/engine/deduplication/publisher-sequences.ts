// SPDX-License-Identifier: Apache-2.0
// Queries and releases, across a tenant's local and remote logs, the sequences that deduplicate a publisher's retransmissions.
import { sleep } from '#base/async/sleep'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { LogId, UnreleasedSequence } from '#contract/client/engine-client'
import type { LogTable } from '../catalogue/log-table.ts'
import type { StripeAddress } from '../catalogue/stripe-routes.ts'
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import { findSequences, type RemoteSequences, type SequenceLookup } from '../cluster/remote-sequences.ts'
import type { Release, ReleaseOutcome } from '../log/state/sequence-table.ts'
import type { Stripe } from '../log/stripe.ts'

/** Lookups before a release gives up. Each waits about a second for missing leaders, so this outlasts an election. */
const RELEASE_LOOKUPS_MAX = 5
/** How long a release waits for a split to be completed. */
const SPLIT_WAIT_MS = 10_000
const SPLIT_RETRY_MS = 20

export interface SequenceLogs {
  /** Returns the serving replicas that can hold sequences, or throws notReady or stopping. */
  readonly local: () => readonly Stripe[]
  /** Undefined on a standalone node. */
  readonly remote: RemoteSequences | undefined
}

export class PublisherSequences {
  readonly #clock: Clock
  readonly #table: LogTable
  readonly #cluster: EngineCluster | undefined
  readonly #logs: SequenceLogs

  constructor(clock: Clock, table: LogTable, cluster: EngineCluster | undefined, logs: SequenceLogs) {
    this.#clock = clock
    this.#table = table
    this.#cluster = cluster
    this.#logs = logs
  }

  release(publisher: number, sequence: number, log: LogId | undefined, epoch = 0): Promise<boolean> {
    const release = { publisher, sequence, epoch }
    return log === undefined ? this.#releaseAnywhere(release) : this.#releaseIn(log, release)
  }

  async forget(publishers: readonly number[]): Promise<void> {
    const { found, behind } = await this.#lookUp(publishers)
    const forgetIn = (log: LogId): Promise<void> =>
      this.#atLog(
        log,
        async (stripe) => stripe?.forget(publishers),
        (remote) => remote.forget(log, publishers),
      )
    await Promise.all([...new Set(found.map(({ log }) => log))].map(forgetIn))
    requireNone(behind)
  }

  async unreleased(publisher: number): Promise<readonly UnreleasedSequence[]> {
    const { found, behind } = await this.#lookUp([publisher])
    requireNone(behind)
    return found.flatMap(({ log, sequences, positions }) =>
      sequences.map((sequence, at) => ({ sequence, log, ...(positions && { position: positions[at] }) })),
    )
  }

  async #lookUp(publishers: readonly number[]): Promise<SequenceLookup> {
    const stripes = this.#logs.local()
    const cluster = this.#cluster
    const sequences = this.#logs.remote
    if (cluster === undefined || sequences === undefined) return { found: findSequences(stripes, publishers), behind: [] }
    const { switches } = this.#table
    const [remote] = await Promise.all([sequences.lookUp(publishers), cluster.catchUp(stripes.map(({ machine }) => machine.log))])
    // A log that switched between host and client meanwhile may have been searched in neither way.
    if (this.#table.switches !== switches) return await this.#lookUp(publishers)
    return { found: [...findSequences(stripes, publishers), ...remote.found], behind: remote.behind }
  }

  /** A log that was split may not have the sequence because the message was rerouted to a child. */
  async #releaseIn(log: LogId, release: Release): Promise<boolean> {
    const outcome = await this.#releaseOnly(log, release)
    const { routes } = this.#table
    const description = outcome === true ? undefined : this.#table.describe(log)
    const address = description && (outcome === 'shared' || routes.hasChildren(description.id)) && routes.addressOf(description)
    return address ? await this.#releaseInFamily(address, release) : outcome === true
  }

  /** Descendants come first, and a log refuses while it has a child that this node does not route to yet. */
  async #releaseInFamily(member: StripeAddress, release: Release): Promise<boolean> {
    const deadlineMs = this.#clock.monotonic() + SPLIT_WAIT_MS
    let isKnown = false
    do {
      const { stripes, through } = this.#table.routes.familyOf(member)
      let outcome: ReleaseOutcome = false
      for (const { id } of stripes) {
        outcome = await this.#releaseOnly(id, { ...release, through })
        if (outcome === 'shared') break
        isKnown ||= outcome
      }
      if (outcome !== 'shared') return isKnown
      await sleep(this.#clock, SPLIT_RETRY_MS)
    } while (this.#clock.monotonic() < deadlineMs)
    throw new PlatformError(ERROR_CODES.notReady, `stripe ${member.index} is being split; try again`)
  }

  #releaseOnly(log: LogId, release: Release): Promise<ReleaseOutcome> {
    return this.#atLog(
      log,
      (stripe) => this.#releaseLocally(stripe, release),
      (remote, id) => remote.release(id, release),
    )
  }

  async #releaseLocally(stripe: Stripe | undefined, { publisher, sequence, epoch, through }: Release): Promise<ReleaseOutcome> {
    if (stripe === undefined) return false
    const outcome = await stripe.release(publisher, sequence, epoch, through)
    if (outcome !== false || this.#cluster?.has(stripe.machine.log) !== true) return outcome
    // Another node may lead the log, and have stored the message a moment ago.
    await this.#cluster.catchUp([stripe.machine.log])
    return await stripe.release(publisher, sequence, epoch, through)
  }

  async #releaseAnywhere(release: Release, lookupsLeft = RELEASE_LOOKUPS_MAX): Promise<boolean> {
    const { found, behind } = await this.#lookUp([release.publisher])
    const holders = found.filter(({ sequences }) => sequences.includes(release.sequence))
    if (holders.length > 0) return (await Promise.all(holders.map(({ log }) => this.#releaseIn(log, release)))).includes(true)
    if (behind.length > 0 && lookupsLeft > 1) return await this.#releaseAnywhere(release, lookupsLeft - 1)
    requireNone(behind)
    return false
  }

  /** Runs an operation on the local replica or remotely, and again if it failed because the node switched between the two. */
  #atLog<Result>(
    log: LogId,
    locally: (stripe: Stripe | undefined) => Promise<Result>,
    remotely: (remote: RemoteSequences, log: LogId) => Promise<Result>,
  ): Promise<Result> {
    const sequences = this.#logs.remote
    if (sequences === undefined) return locally(this.#table.get(log))
    return this.#table.acrossSwitches(log, (remote) =>
      remote === undefined ? locally(this.#table.get(log)) : remotely(sequences, remote.log),
    )
  }
}

function requireNone([log]: readonly LogId[]): void {
  if (log !== undefined) throw new PlatformError(ERROR_CODES.notReady, `this node does not reach a leader of log ${log}; try again`)
}
