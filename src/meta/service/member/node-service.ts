// SPDX-License-Identifier: Apache-2.0
// Registers this node and maintains the cluster version. That version is at least this program's floor, and rises further only when
// all members support it: at once in a new installation, and otherwise when the upgrade is finalized (D-1720, D-1721, D-2601).

import { Compatibility, type InstallationVersions } from '#base/compatibility/compatibility'
import { releaseOf } from '#base/compatibility/releases'
import type { Release, TopicHashing } from '#base/compatibility/table'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { BrokerIdentity } from '#contract/record/session'
import type { ClusterVersions, MemberVersions } from '../../cluster-versions.ts'
import { decodeClusterVersion } from '../../codec/cluster-version-codec.ts'
import { decodeNode } from '../../codec/node-codec.ts'
import { type RegisterReply, raiseClusterVersion, registerNode } from '../../command/node-command.ts'
import type { GroupClient } from '../group-client.ts'
import { Installation, readRegistrations } from './installation.ts'
import { UpgradeTimer } from './upgrade-timer.ts'
import type { VersionGate } from './version-gate.ts'

/** The current membership of the root metadata group. */
export interface RootMembership {
  /** Includes learners. Defaults to every node that has ever registered. */
  readonly members?: () => readonly number[]
  readonly voters?: () => readonly number[]
}

export class NodeService implements ClusterVersions, InstallationVersions {
  readonly compatibility = new Compatibility(this)
  readonly upgradeTimer: UpgradeTimer
  readonly #group: GroupClient
  readonly #gate: VersionGate
  readonly #installation: Installation
  readonly #membership: RootMembership
  readonly #stopListening: () => void
  readonly #crash: (reason: Error) => void
  #isInterrupted = false
  #reading = false
  #isDirty = false

  constructor(group: GroupClient, gate: VersionGate, membership: RootMembership, crash: (reason: Error) => void) {
    this.#group = group
    this.#gate = gate
    this.#installation = new Installation(group, gate.programVersion, () => membership.members?.())
    this.upgradeTimer = new UpgradeTimer(group)
    this.#membership = membership
    this.#crash = crash
    this.#stopListening = group.signal.listen(() => this.#onApplied())
  }

  get clusterVersion(): number {
    return this.#gate.clusterVersion
  }

  get createdAtVersion(): number {
    return this.#installation.createdAtVersion
  }

  get topicHashing(): TopicHashing {
    return this.#installation.origin.topicHashing
  }

  get rollbackTarget(): Release | undefined {
    return this.#isFinal ? undefined : releaseOf(Math.max(this.clusterVersion, this.#gate.floor))
  }

  get #isFinal(): boolean {
    return this.#gate.clusterVersion >= this.#gate.programVersion
  }

  /** Reads the versions from the local replica, which must have caught up. Rejects with `dataVersion` if this program cannot join. */
  async load(): Promise<void> {
    await this.#installation.load()
    await this.#readClusterVersion()
  }

  stop(): void {
    this.#stopListening()
  }

  /** Makes a pending registration reject with `stopping`. */
  interrupt(): void {
    this.#isInterrupted = true
  }

  /**
   * Retries until it succeeds or the service stops; a duplicate merely skips a boot epoch. `nowMs` identifies this registration, so an
   * attempt that timed out but committed is recognized. In a persistently slow cluster every attempt may time out.
   */
  async register(node: number, nowMs: number): Promise<BrokerIdentity> {
    for (let isFirst = true; ; isFirst = false) {
      try {
        await this.#installation.record()
        await this.#resetTimerIfUpgraded(node)
        const done = isFirst ? undefined : await this.#registered(node, nowMs)
        const reply = done ?? (await this.#group.submit(registerNode(node, nowMs, this.#gate.programVersion)))
        this.#gate.raise(reply.clusterVersion)
        await this.raiseClusterVersion()
        return { node, bootEpoch: reply.bootEpoch }
      } catch (error) {
        if (!isPlatformError(error) || !RETRIABLE.includes(error.code)) throw error
      }
      if (this.#isInterrupted) throw new PlatformError(ERROR_CODES.stopping, 'the node stops before it has registered')
      await new Promise<void>((resolve) => this.#group.scheduleRetry(resolve))
    }
  }

  /** After a rollback of all nodes, the registration that is about to be replaced is the only trace of it. */
  async #resetTimerIfUpgraded(node: number): Promise<void> {
    const stored = await this.#group.kv.get(this.#group.keys.node(node))
    if (stored !== undefined && decodeNode(stored).programVersion < this.#gate.programVersion) await this.upgradeTimer.reset()
  }

  /** Looks for this registration in the local replica. */
  async #registered(node: number, nowMs: number): Promise<RegisterReply | undefined> {
    const { kv, keys } = this.#group
    const stored = await kv.get(keys.node(node))
    if (stored === undefined) return undefined
    const { bootEpoch, registeredAtMs } = decodeNode(stored)
    if (registeredAtMs !== nowMs) return undefined
    return { bootEpoch, clusterVersion: decodeClusterVersion(await kv.get(keys.clusterVersion)) }
  }

  /** Raises the cluster version as far as it rises without finalizing. Call after a member joins, leaves or restarts. */
  async raiseClusterVersion(): Promise<void> {
    if (this.createdAtVersion === this.#gate.programVersion) await this.finalize()
    await this.raiseToFloor()
  }

  async raiseToFloor(): Promise<void> {
    const gate = this.#gate
    if (gate.clusterVersion < gate.floor) gate.raise(await this.#group.submit(raiseClusterVersion(gate.floor, [])))
  }

  /** Raises the cluster version to this program's, unless a member has not announced as much. `rollbackTarget` has the outcome. */
  async finalize(): Promise<void> {
    if (this.#isFinal) return
    await this.#group.barrier()
    const { members, older, unregistered } = await this.memberVersions()
    if (members.length === 0 || older.length + unregistered.length > 0) return
    this.#gate.raise(await this.#group.submit(raiseClusterVersion(this.#gate.programVersion, members)))
  }

  /** Reads the local replica. */
  async memberVersions(): Promise<MemberVersions> {
    const announced = await readRegistrations(this.#group)
    const all = this.#membership.members?.() ?? [...announced.keys()]
    const voters = this.#membership.voters?.() ?? []
    const absent = voters.filter((node) => !announced.has(node))
    const members = absent.length < voters.length / 2 ? all.filter((node) => !absent.includes(node)) : all
    const { programVersion } = this.#gate
    return {
      members,
      older: members.filter((node) => (announced.get(node)?.programVersion ?? programVersion) < programVersion),
      unregistered: members.filter((node) => !announced.has(node)),
    }
  }

  /** Picks up a cluster version raised by another node, until it equals this program's version. */
  #onApplied(): void {
    this.#isDirty = true
    if (this.#reading || this.#isFinal) return
    this.#reading = true
    this.#read().catch(this.#crash)
  }

  async #read(): Promise<void> {
    while (this.#isDirty) {
      this.#isDirty = false
      await this.#readClusterVersion()
    }
    this.#reading = false
  }

  async #readClusterVersion(): Promise<void> {
    this.#gate.raise(decodeClusterVersion(await this.#group.kv.get(this.#group.keys.clusterVersion)))
  }
}

/** The group had no leader, or the outcome is unknown. */
const RETRIABLE: readonly unknown[] = [ERROR_CODES.notLeader, ERROR_CODES.notReady, ERROR_CODES.proposalDropped, ERROR_CODES.outcomeUnknown]
