// SPDX-License-Identifier: Apache-2.0
// Client of one meta group. Batches the commands of an event-loop turn into Raft entries and provides a linearizable read barrier.
// While the group has no leader, requests are retried for a limited time, but only if the attempt certainly had no effect.
import { assert, must } from '#base/assert'
import type { LoopShare } from '#base/async/loop-share'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { Counter } from '#base/port/metrics'
import type { AppliedSignal } from '../applied-signal.ts'
import { GroupKeys } from '../codec/key.ts'
import { type Command, encodeEntry, type RawCommand } from '../command/command.ts'
import type { GroupAccess, Page, RetainedSearch, StateCounters } from './group/group-access.ts'
import type { VersionGate } from './member/version-gate.ts'
import type { ProposalWaiter, Proposer } from './proposer.ts'
import { readsThrough } from './replica-reads.ts'

/** Limits per entry. An entry is applied without yielding and must not block the event loop for long. */
const ENTRY_BYTES = 1 << 18
const ENTRY_COMMANDS = 256
/** Longer than a normal election. */
const RETRY_MS = 5000
const RETRY_DELAY_MS = 50

/** How long reads wait for a leader. */
export class LeaderTimeout {
  ms = RETRY_MS

  /** Waits indefinitely until `reset`. Used during start-up. */
  disable(): void {
    this.ms = Number.POSITIVE_INFINITY
  }

  reset(): void {
    this.ms = RETRY_MS
  }

  /** Makes waiting reads fail. */
  abort(): void {
    this.ms = 0
  }
}

/** Dependencies shared by all group clients of a node. */
export interface GroupClientPorts {
  readonly leaderTimeout: LeaderTimeout
  readonly clock: Clock
  readonly gate: VersionGate
  /** Spreads the delivery of replies over event-loop turns. */
  readonly share: LoopShare
}

export interface GroupCounters {
  readonly commands: Counter
  readonly entries: Counter
}

interface Submitted extends RawCommand {
  /** Whether to propose the command again if the group has no leader. */
  readonly isRetriable: boolean
  readonly resolve: (reply: unknown) => void
  readonly reject: (error: PlatformError) => void
}

export class GroupClient {
  readonly keys: GroupKeys
  /** On a node without a replica, reads reject like `barrier`. */
  readonly kv = readsThrough((read) => this.#withLeader(() => read(this.#access.kv)))
  /** Raised by the local replica, if there is one. */
  readonly signal: AppliedSignal
  readonly #access: GroupAccess
  readonly #clock: Clock
  readonly #gate: VersionGate
  readonly #share: LoopShare
  readonly #leaderTimeout: LeaderTimeout
  readonly #counters: GroupCounters
  /** Commands to propose at the end of this event-loop turn (D-335). */
  #submitted: Submitted[] = []
  #inFlight = 0
  /** Applied entries whose replies are being delivered, oldest first. */
  readonly #applied: AppliedEntry[] = []
  #stopping = false
  #idle: (() => void) | undefined
  /** Scheduled retries. They run immediately when the service stops. */
  readonly #retries = new Map<() => void, Timer>()

  constructor(access: GroupAccess, { clock, gate, share, leaderTimeout }: GroupClientPorts, counters: GroupCounters) {
    this.#leaderTimeout = leaderTimeout
    this.keys = new GroupKeys(access.id)
    this.signal = access.signal
    this.#access = access
    this.#clock = clock
    this.#gate = gate
    this.#share = share
    this.#counters = counters
  }

  /** Whether this node leads the group and therefore runs its singleton tasks. */
  get leads(): boolean {
    return this.#access.isLeader
  }

  get isRemote(): boolean {
    return this.#access.isRemote
  }

  get stateCounters(): StateCounters {
    return this.#access.counters
  }

  /** True during start-up, when reads wait for a leader without a timeout. */
  get waitsIndefinitely(): boolean {
    return this.#leaderTimeout.ms === Number.POSITIVE_INFINITY
  }

  /** Resolves with the reply once the command is committed and applied. */
  submit<Reply>(command: Command<Reply>): Promise<Reply> {
    return this.#submit(command, true)
  }

  /** Submits without retries, for last-write-wins commands: a retry could be reordered after a newer command and overwrite it. */
  submitOnce<Reply>(command: Command<Reply>): Promise<Reply> {
    return this.#submit(command, false)
  }

  #submit<Reply>(command: Command<Reply>, isRetriable: boolean): Promise<Reply> {
    if (this.#stopping) return Promise.reject(stopping())
    const refusal = this.#gate.refusal(command)
    if (refusal !== undefined) return Promise.reject(refusal)
    return new Promise((resolve, reject) => {
      if (this.#submitted.length === 0) this.#clock.endOfTurn(() => this.#flush())
      this.#submitted.push({ type: command.type, body: command.body, isRetriable, resolve: resolve as (reply: unknown) => void, reject })
      this.#inFlight++
    })
  }

  /** Resolves when a read of the store sees all that was committed before the call. */
  barrier(): Promise<void> {
    return this.#withLeader(() => (this.#stopping ? Promise.reject(stopping()) : this.#access.readIndex()))
  }

  loadCounters(): Promise<void> {
    return this.#withLeader(() => this.#access.loadCounters())
  }

  /** Runs where the state is, so that only the matches cross the network. */
  searchRetained(search: RetainedSearch): Promise<Page> {
    return this.#withLeader(() => this.#access.searchRetained(search))
  }

  async #withLeader<T>(read: () => Promise<T>): Promise<T> {
    const sinceMs = this.#clock.monotonic()
    for (;;) {
      try {
        return await read()
      } catch (error) {
        if (!isPlatformError(error) || !this.mayRetry(error, sinceMs + this.#leaderTimeout.ms)) throw error
      }
      await new Promise<void>((resolve) => this.scheduleRetry(resolve))
    }
  }

  /** Refuses new commands; resolves when the outcome of all earlier ones is known. */
  stop(): Promise<void> {
    this.#stopping = true
    for (const [retry, timer] of this.#retries) {
      timer.cancel()
      retry()
    }
    this.#retries.clear()
    if (this.#inFlight === 0) return Promise.resolve()
    return new Promise((resolve) => {
      this.#idle = resolve
    })
  }

  /** Whether the attempt had no effect for lack of a leader, and time remains. */
  mayRetry({ code }: PlatformError, deadlineAtMs: number): boolean {
    const hadNoEffect = code === ERROR_CODES.notLeader || code === ERROR_CODES.notReady
    return hadNoEffect && !this.#stopping && this.#clock.monotonic() < deadlineAtMs
  }

  scheduleRetry(retry: () => void): void {
    const timer = this.#clock.after(RETRY_DELAY_MS, () => {
      this.#retries.delete(retry)
      retry()
    })
    this.#retries.set(retry, timer)
  }

  /** Delivers the replies in order, yielding to the event loop if there are many. */
  deliverReplies(commands: readonly Submitted[], replies: readonly unknown[]): void {
    this.#applied.push({ commands, replies })
    if (this.#applied.length === 1) void this.#deliverAll()
  }

  async #deliverAll(): Promise<void> {
    for (let first = this.#applied[0]; first !== undefined; first = this.#applied[0]) {
      const { commands, replies } = first
      for (let at = 0; at < commands.length; at++) {
        const turn = this.#share.enter()
        if (turn !== undefined) await turn
        must(commands[at], 'below the length').resolve(replies[at])
      }
      this.settled(commands.length)
      this.#applied.shift()
    }
  }

  settled(count: number): void {
    this.#inFlight -= count
    assert(this.#inFlight >= 0, 'each command is settled once')
    if (this.#inFlight === 0) this.#idle?.()
  }

  #flush(): void {
    const all = this.#submitted
    this.#submitted = []
    this.#counters.commands.add(all.length)
    let from = 0
    let bytes = 0
    for (const [at, { body }] of all.entries()) {
      if (at > from && (bytes + body.length > ENTRY_BYTES || at - from === ENTRY_COMMANDS)) {
        this.#propose(all.slice(from, at))
        from = at
        bytes = 0
      }
      bytes += body.length
    }
    this.#propose(all.slice(from))
  }

  #propose(commands: readonly Submitted[]): void {
    this.#counters.entries.add(1)
    new EntryWaiter(this, this.#access, commands, this.#clock.monotonic() + RETRY_MS).propose()
  }
}

interface AppliedEntry {
  readonly commands: readonly Submitted[]
  readonly replies: readonly unknown[]
}

/** Proposes one entry, retries it if safe, and passes on the replies to its commands. */
class EntryWaiter implements ProposalWaiter {
  readonly #client: GroupClient
  readonly #proposer: Proposer
  readonly #commands: readonly Submitted[]
  readonly #data: Buffer
  readonly #deadlineAtMs: number

  constructor(client: GroupClient, proposer: Proposer, commands: readonly Submitted[], deadlineAtMs: number) {
    this.#client = client
    this.#proposer = proposer
    this.#commands = commands
    this.#data = encodeEntry(commands)
    this.#deadlineAtMs = deadlineAtMs
  }

  propose(): void {
    this.#proposer.propose(this.#data, this)
  }

  committed(_index: number, reply: unknown): void {
    const replies = reply as readonly unknown[]
    assert(replies.length === this.#commands.length, 'an entry has one reply for each command')
    this.#client.deliverReplies(this.#commands, replies)
  }

  failed(error: PlatformError): void {
    const mayRetry = this.#client.mayRetry(error, this.#deadlineAtMs)
    const retried: Submitted[] = []
    for (const command of this.#commands) {
      if (mayRetry && command.isRetriable) retried.push(command)
      else command.reject(error)
    }
    const rejectedCount = this.#commands.length - retried.length
    if (retried.length > 0) {
      const next = rejectedCount === 0 ? this : new EntryWaiter(this.#client, this.#proposer, retried, this.#deadlineAtMs)
      this.#client.scheduleRetry(() => next.propose())
    }
    this.#client.settled(rejectedCount)
  }
}

const stopping = (): PlatformError => new PlatformError(ERROR_CODES.stopping, 'the meta service of this node is stopping; ask another node')
