// SPDX-License-Identifier: Apache-2.0
// Registers this node and maintains the cluster version: the lowest program version that the members have announced.
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { BrokerIdentity } from '#contract/record/session'
import type { AppliedSignal } from '../../applied-signal.ts'
import { decodeClusterVersion } from '../../codec/cluster-version-codec.ts'
import { nodeOfKey } from '../../codec/key.ts'
import { decodeNode } from '../../codec/node-codec.ts'
import { type RegisterReply, raiseClusterVersion, registerNode } from '../../command/node-command.ts'
import { scanRange } from '../../scan.ts'
import type { GroupClient } from '../group-client.ts'
import type { VersionGate } from './version-gate.ts'

export class NodeService {
  readonly #group: GroupClient
  readonly #gate: VersionGate
  readonly #members: (() => readonly number[]) | undefined
  readonly #stopListening: () => void
  readonly #crash: (reason: Error) => void
  #isInterrupted = false
  #reading = false
  #isDirty = false

  /** `members` includes learners. It defaults to every node that has ever registered. */
  constructor(
    group: GroupClient,
    gate: VersionGate,
    signal: AppliedSignal,
    members: (() => readonly number[]) | undefined,
    crash: (reason: Error) => void,
  ) {
    this.#group = group
    this.#gate = gate
    this.#members = members
    this.#crash = crash
    this.#stopListening = signal.listen(() => this.#onApplied())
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
        const done = isFirst ? undefined : await this.#registered(node, nowMs)
        const reply = done ?? (await this.#group.submit(registerNode(node, nowMs, this.#gate.programVersion)))
        this.#gate.raise(reply.clusterVersion)
        if (reply.clusterVersion < this.#gate.programVersion) await this.raiseClusterVersion()
        return { node, bootEpoch: reply.bootEpoch }
      } catch (error) {
        if (!isPlatformError(error) || !RETRIABLE.includes(error.code)) throw error
      }
      if (this.#isInterrupted) throw new PlatformError(ERROR_CODES.stopping, 'the node stops before it has registered')
      await new Promise<void>((resolve) => this.#group.scheduleRetry(resolve))
    }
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

  /** Raises the cluster version to the lowest announced version, if that is higher. Call after a member joins, leaves or restarts. */
  async raiseClusterVersion(): Promise<void> {
    await this.#group.barrier()
    const announced = new Map<number, number>()
    await scanRange(this.#group.kv, this.#group.keys.nodes(), ({ key, value }) => {
      announced.set(nodeOfKey(key), decodeNode(value).programVersion)
      return true
    })
    const members = this.#members?.() ?? [...announced.keys()]
    const lowest = Math.min(...members.map((node) => announced.get(node) ?? 0))
    const known = Math.min(lowest, this.#gate.programVersion)
    if (members.length > 0 && known > this.#gate.clusterVersion)
      this.#gate.raise(await this.#group.submit(raiseClusterVersion(known, members)))
  }

  /** Picks up a cluster version raised by another node, until it equals this program's version. */
  #onApplied(): void {
    this.#isDirty = true
    if (this.#reading || this.#gate.clusterVersion >= this.#gate.programVersion) return
    this.#reading = true
    this.#read().catch(this.#crash)
  }

  async #read(): Promise<void> {
    while (this.#isDirty) {
      this.#isDirty = false
      this.#gate.raise(decodeClusterVersion(await this.#group.kv.get(this.#group.keys.clusterVersion)))
    }
    this.#reading = false
  }
}

/** The group had no leader, or the outcome is unknown. */
const RETRIABLE: readonly unknown[] = [ERROR_CODES.notLeader, ERROR_CODES.notReady, ERROR_CODES.proposalDropped, ERROR_CODES.outcomeUnknown]
