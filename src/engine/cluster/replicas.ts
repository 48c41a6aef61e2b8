// SPDX-License-Identifier: Apache-2.0
// Tracks the leader of each replicated log, and lets callers wait for the local replica to catch up.
import { must } from '#base/assert'
import { CoalescedCall } from '#base/async/coalesced-call'
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId } from '#contract/client/engine-client'
import type { Proposer } from '../log/append/append.ts'

/** The Raft group of a replicated log. */
export interface ReplicaGroup extends Proposer {
  /** 0 if no leader is known. */
  readonly leader: NodeId
  /** Whether this replica leads, or has heard from its leader within the election timeout. */
  readonly hearsLeader: boolean
  readonly applied: number
  /** Resolves when this replica has applied all that was committed at the time of the call. */
  readIndex(): Promise<void>
  status(): ReturnType<Proposer['status']> & { readonly conf: { readonly voters: readonly NodeId[] }; readonly absent?: readonly NodeId[] }
}

/** A leaderless log stops blocking subscribers after this long. They still get everything published later. */
export const CATCH_UP_TIMEOUT_MS = 1_000
const RETRY_MS = 20

interface Replica {
  readonly group: Pick<ReplicaGroup, 'leader' | 'readIndex'>
  /** Resolves with whether the replica has caught up. */
  readonly catchingUp: CoalescedCall<boolean>
}

export class Replicas {
  readonly #clock: Clock
  readonly #replicas = new Map<LogId, Replica>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  has(log: LogId): boolean {
    return this.#replicas.has(log)
  }

  add(log: LogId, group: Replica['group']): void {
    this.#replicas.set(log, { group, catchingUp: new CoalescedCall(() => this.#read(group)) })
  }

  remove(log: LogId): void {
    this.#replicas.delete(log)
  }

  leaderOf(log: LogId): NodeId {
    // A log may be removed while a remote read of it is retried.
    return this.#replicas.get(log)?.group.leader ?? 0
  }

  /** Waits until the local replicas have everything committed before the call. Resolves with the logs that timed out. */
  async catchUp(logs: readonly LogId[]): Promise<readonly LogId[]> {
    const replicated = logs.filter((log) => this.#replicas.has(log))
    const reached = await Promise.all(replicated.map((log) => must(this.#replicas.get(log), 'the replica is registered').catchingUp.join()))
    return replicated.filter((_, at) => !reached[at])
  }

  #read(group: Replica['group']): Promise<boolean> {
    return new Promise((resolve) => {
      let isSettled = false
      const end = (reached: boolean): void => {
        isSettled = true
        timeout.cancel()
        resolve(reached)
      }
      const timeout = this.#clock.after(CATCH_UP_TIMEOUT_MS, () => end(false))
      const attempt = (): void => {
        group.readIndex().then(
          () => end(true),
          (error: unknown) => {
            if (!isPlatformError(error)) throw error
            if (!isSettled) this.#clock.after(RETRY_MS, () => isSettled || attempt())
          },
        )
      }
      attempt()
    })
  }
}
