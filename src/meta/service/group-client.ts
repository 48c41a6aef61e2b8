// SPDX-License-Identifier: Apache-2.0
// Client of one meta group. Batches the commands of an event-loop turn into Raft entries and provides a linearizable read barrier.
// While the group has no leader, requests are retried for a limited time, but only if the attempt certainly had no effect.
//
// Commands beyond the window of outstanding entries wait here in order, where they can still be cancelled (D-2902).
import { assert, must } from '#base/assert'
import { withTimeout } from '#base/async/deadline'
import type { LoopShare } from '#base/async/loop-share'
import { WRITE_BACKLOG_BYTES_MAX } from '#base/async/write-budget'
import { Ring } from '#base/collection/ring'
import { STOP_PATIENCE_MS } from '#base/component'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { Counter } from '#base/port/metrics'
import type { AppliedSignal } from '../applied-signal.ts'
import { GroupKeys } from '../codec/key.ts'
import { type Command, encodeEntry, type RawCommand } from '../command/command.ts'
import type { GroupAccess, Page, RetainedSearch, StateCounters } from './group/group-access.ts'
import { ProposalWindow } from './group/proposal-window.ts'
import type { VersionGate } from './member/version-gate.ts'
import { readsThrough } from './replica-reads.ts'

/** Limits per entry. An entry is applied without yielding and must not block the event loop for long. */
const ENTRY_BYTES = 1 << 18
const ENTRY_COMMANDS = 256
/** The memory of a waiting command besides its body. */
const COMMAND_BYTES = 1024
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
  readonly retryUntilMs: number
  /** When the caller stops waiting, on the monotonic clock. */
  readonly abandonedAtMs: number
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
  /** Commands to propose at the end of this event-loop turn (D-335), or when the window opens. */
  readonly #waiting = new Ring<Submitted>()
  readonly #window = new ProposalWindow()
  #waitingBytes = 0
  #isFlushDue = false
  #inFlight = 0
  /** Applied entries whose replies are being delivered, oldest first. */
  readonly #applied: AppliedEntry[] = []
  #stopping = false
  #idle: Promise<void> | undefined
  #onIdle: (() => void) | undefined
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

  /** Resolves with the reply once the command is committed and applied. From `abandonedAtMs` on, the command is no longer proposed. */
  submit<Reply>(command: Command<Reply>, abandonedAtMs?: number): Promise<Reply> {
    return this.#submit(command, true, abandonedAtMs)
  }

  /** Submits without retries, for last-write-wins commands: a retry could be reordered after a newer command and overwrite it. */
  submitOnce<Reply>(command: Command<Reply>): Promise<Reply> {
    return this.#submit(command, false)
  }

  #submit<Reply>(command: Command<Reply>, isRetriable: boolean, abandonedAtMs = Number.POSITIVE_INFINITY): Promise<Reply> {
    if (this.#stopping) return Promise.reject(stopping())
    const refusal = this.#gate.refusal(command)
    if (refusal !== undefined) return Promise.reject(refusal)
    if (this.#waitingBytes > WRITE_BACKLOG_BYTES_MAX) return Promise.reject(this.#dropped())
    const { type, body } = command
    const retryUntilMs = this.#clock.monotonic() + RETRY_MS
    return new Promise((resolve, reject) => {
      this.#waiting.push({ type, body, isRetriable, retryUntilMs, abandonedAtMs, resolve: resolve as (reply: unknown) => void, reject })
      this.#waitingBytes += body.length + COMMAND_BYTES
      this.#scheduleFlush()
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
        if (!isPlatformError(error) || !this.#mayRetry(error, sinceMs + this.#leaderTimeout.ms)) throw error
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
    this.#scheduleFlush()
    if (this.#inFlight === 0) return Promise.resolve()
    this.#idle ??= new Promise((resolve) => {
      this.#onIdle = resolve
    })
    return this.#idle
  }

  /** Probes the group while its users stop, and stops early if it has no quorum, so that their last requests fail at once. */
  async stopWithoutQuorum(onLost: () => void): Promise<void> {
    while (!this.#stopping) {
      const [{ status }] = await Promise.allSettled([withTimeout(this.#clock, STOP_PATIENCE_MS, this.barrier(), stopping)])
      if (this.#stopping) return
      // A leader without a quorum has stepped down by now, so this one is only slow.
      if (status === 'fulfilled' || this.leads) await new Promise<void>((resolve) => this.scheduleRetry(resolve))
      else {
        onLost()
        await this.stop()
      }
    }
  }

  /** Whether the attempt had no effect for lack of a leader, and time remains. */
  #mayRetry({ code }: PlatformError, deadlineAtMs: number): boolean {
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
  #deliverReplies(commands: readonly Submitted[], replies: readonly unknown[]): void {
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
      this.#settled(commands.length)
      this.#applied.shift()
    }
  }

  #settled(count: number): void {
    this.#inFlight -= count
    assert(this.#inFlight >= 0, 'each command is settled once')
    if (this.#inFlight === 0) this.#onIdle?.()
  }

  #scheduleFlush(): void {
    if (this.#isFlushDue || this.#waiting.size === 0) return
    this.#isFlushDue = true
    this.#clock.endOfTurn(() => this.#flush())
  }

  /** A stopping node ignores the window, so that it waits for at most one timeout. */
  #flush(): void {
    this.#isFlushDue = false
    while (this.#waiting.size > 0 && (this.#window.isOpen || this.#stopping)) {
      const commands = this.#takeEntry()
      if (commands.length === 0) return
      this.#counters.commands.add(commands.length)
      this.#counters.entries.add(1)
      this.#window.proposed()
      this.#propose(commands, encodeEntry(commands))
    }
  }

  #takeEntry(): readonly Submitted[] {
    const nowMs = this.#clock.monotonic()
    const commands: Submitted[] = []
    let bytes = 0
    for (let next = this.#waiting.at(0); next !== undefined && commands.length < ENTRY_COMMANDS; next = this.#waiting.at(0)) {
      if (next.abandonedAtMs <= nowMs) this.#reject(this.#takeCommand(), this.#dropped())
      else {
        bytes += next.body.length
        if (commands.length > 0 && bytes > ENTRY_BYTES) break
        commands.push(this.#takeCommand())
      }
    }
    return commands
  }

  #takeCommand(): Submitted {
    const command = must(this.#waiting.shift(), 'a command is waiting')
    this.#waitingBytes -= command.body.length + COMMAND_BYTES
    return command
  }

  #propose(commands: readonly Submitted[], data: Buffer): void {
    const startMs = this.#clock.monotonic()
    this.#access.propose(data, {
      committed: (_index, reply) => {
        const replies = reply as readonly unknown[]
        assert(replies.length === commands.length, 'an entry has one reply for each command')
        this.#window.committed(this.#clock.monotonic() - startMs)
        this.#scheduleFlush()
        this.#deliverReplies(commands, replies)
      },
      failed: (error) => this.#onFailed(commands, data, error),
    })
  }

  /** An entry keeps its place in the window while it is retried. */
  #onFailed(commands: readonly Submitted[], data: Buffer, error: PlatformError): void {
    const retried: Submitted[] = []
    for (const command of commands) {
      const untilMs = Math.min(command.retryUntilMs, command.abandonedAtMs)
      if (command.isRetriable && this.#mayRetry(error, untilMs)) retried.push(command)
      else this.#reject(command, error)
    }
    if (retried.length > 0) {
      this.scheduleRetry(() => this.#propose(retried, retried.length === commands.length ? data : encodeEntry(retried)))
      return
    }
    const isUnknown = error.code === ERROR_CODES.outcomeUnknown
    this.#window.failed(isUnknown)
    if (isUnknown) this.#dropOverdue()
    this.#scheduleFlush()
  }

  /** While entries time out, a command would otherwise wait one timeout for each entry ahead of it. */
  #dropOverdue(): void {
    const nowMs = this.#clock.monotonic()
    const error = this.#dropped()
    while ((this.#waiting.at(0)?.retryUntilMs ?? nowMs) < nowMs) this.#reject(this.#takeCommand(), error)
  }

  #reject(command: Submitted, error: PlatformError): void {
    command.reject(error)
    this.#settled(1)
  }

  #dropped(): PlatformError {
    const group = this.#access.id
    const message = `raft group ${group} has a backlog, and the command was not applied; try again later`
    return new PlatformError(ERROR_CODES.proposalDropped, message, { detail: { group } })
  }
}

interface AppliedEntry {
  readonly commands: readonly Submitted[]
  readonly replies: readonly unknown[]
}

const stopping = (): PlatformError => new PlatformError(ERROR_CODES.stopping, 'the meta service of this node is stopping; ask another node')
