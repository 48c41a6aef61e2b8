// SPDX-License-Identifier: Apache-2.0
// Sends this node's appends for one shared log to its leader. One request is in flight, and the appends that arrive meanwhile form the
// next, which keeps their order. A request is resent under the same number until it is answered or its producers have timed out.
import { sleep } from '#base/async/sleep'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { AppendOutcome } from '#contract/client/engine-client'
import type { SharedAppend } from '#contract/client/shared-partition-client'
import type { EntryNumber } from '../../log/append/append-number.ts'
import type { SharedResult } from '../../log/shared/shared-appends.ts'

/** A request becomes one chunk, of whose runs a consumer reads a whole one for each batch. A larger batch is sent alone. */
const REQUEST = { bytesMax: 256 * 1024, positionsMax: 2 ** 30 } as const
/** What an append adds to its payload, roughly. */
const APPEND_OVERHEAD_BYTES = 128
const WAITING_BYTES_MAX = 64 * 1024 * 1024
const POLL_MS = 20

export type RequestNumber = Omit<EntryNumber, 'node'>

export interface WriterDeps {
  readonly clock: Clock
  readonly crash: (reason: Error) => void
  /** Undefined while the log has no leader. */
  leader(): NodeId | undefined
  /** This node's incarnation, which may increase. A request keeps the one with which it was first sent. */
  boot(): number
  /** A rejection with outcomeUnknown means that the request may be stored. */
  send(leader: NodeId, number: RequestNumber, appends: readonly SharedAppend[]): Promise<readonly SharedResult[]>
  /** Called while appends wait, because the known leader is missing or has refused them. */
  onLeaderNeeded(): void
}

interface WaitingAppend {
  readonly append: SharedAppend
  readonly deadlineMs: number
  readonly done: (outcome: AppendOutcome) => void
}

export class SharedWriter {
  readonly #deps: WriterDeps
  readonly #waiting: WaitingAppend[] = []
  #waitingBytes = 0
  #lastNumber = 0
  #isSending = false
  /** Incremented to give up on the request in flight. */
  #abandons = 0

  constructor(deps: WriterDeps) {
    this.#deps = deps
  }

  /** False if too many bytes are waiting. */
  append(append: SharedAppend, deadlineMs: number, done: (outcome: AppendOutcome) => void): boolean {
    if (this.#waitingBytes >= WAITING_BYTES_MAX) return false
    this.#waiting.push({ append, deadlineMs, done })
    this.#waitingBytes += sizeOf(append)
    if (!this.#isSending) this.#deps.clock.endOfTurn(() => void this.#sendAll().catch(this.#deps.crash))
    this.#isSending = true
    return true
  }

  /** Rejects the waiting appends, and stops resending the request in flight. */
  abandon(): void {
    this.#abandons++
    this.#rejectWaiting()
  }

  async #sendAll(): Promise<void> {
    while (this.#waiting.length > 0) {
      const request = this.#takeRequest()
      const results = await this.#deliver(request)
      for (const [at, { done }] of request.entries()) done(typeof results === 'string' ? FAILED[results] : outcomeOf(results[at]))
      // Producers retry the failed appends, which the later ones must not overtake.
      if (typeof results === 'string') this.#rejectWaiting()
    }
    this.#isSending = false
  }

  #takeRequest(): readonly WaitingAppend[] {
    let [count, bytes, positions] = [0, 0, 0]
    for (const { append } of this.#waiting) {
      positions += append.fields.count
      if (count > 0 && (bytes + sizeOf(append) > REQUEST.bytesMax || positions > REQUEST.positionsMax)) break
      bytes += sizeOf(append)
      count++
    }
    this.#waitingBytes -= bytes
    return this.#waiting.splice(0, count)
  }

  async #deliver(request: readonly WaitingAppend[]): Promise<readonly SharedResult[] | keyof typeof FAILED> {
    const { clock } = this.#deps
    const number = { boot: this.#deps.boot(), number: ++this.#lastNumber }
    const appends = request.map(({ append }) => append)
    const deadlineMs = request.reduce((latest, one) => Math.max(latest, one.deadlineMs), 0)
    const abandons = this.#abandons
    const isWanted = (): boolean => this.#abandons === abandons && clock.monotonic() < deadlineMs
    let failure: keyof typeof FAILED = 'refused'
    for (let pauseMs = 1; isWanted(); pauseMs = Math.min(2 * pauseMs, POLL_MS)) {
      const leader = this.#deps.leader()
      if (leader !== undefined) {
        const reply = await this.#attempt(this.#deps.send(leader, number, appends), () => isWanted() && this.#deps.leader() === leader)
        if (typeof reply !== 'string') return reply
        if (reply === 'lost') failure = reply
      }
      this.#deps.onLeaderNeeded()
      await sleep(clock, pauseMs)
    }
    return failure
  }

  /** A deposed leader may never answer, so the attempt also ends when it is no longer `isCurrent`. */
  #attempt(sending: Promise<readonly SharedResult[]>, isCurrent: () => boolean): Promise<readonly SharedResult[] | keyof typeof FAILED> {
    const { clock, crash } = this.#deps
    return new Promise((resolve) => {
      let timer: Timer
      const poll = (): void => {
        timer = clock.after(POLL_MS, () => (isCurrent() ? poll() : resolve('lost')))
      }
      const settle = (reply: readonly SharedResult[] | keyof typeof FAILED): void => {
        timer.cancel()
        resolve(reply)
      }
      poll()
      sending.then(settle, (error: Error) => {
        if (!isPlatformError(error)) crash(error)
        settle(isPlatformError(error, ERROR_CODES.notLeader) || isPlatformError(error, ERROR_CODES.unreachable) ? 'refused' : 'lost')
      })
    })
  }

  #rejectWaiting(): void {
    this.#waitingBytes = 0
    for (const { done } of this.#waiting.splice(0)) done(FAILED.refused)
  }
}

const FAILED = { refused: { kind: 'rejected', reason: 'busy' }, lost: { kind: 'unknown' } } as const satisfies Record<string, AppendOutcome>

const sizeOf = ({ payload }: SharedAppend): number => payload.length + APPEND_OVERHEAD_BYTES

function outcomeOf(result: SharedResult | undefined): AppendOutcome {
  if (typeof result === 'number') return { kind: 'appended', basePosition: result }
  return result === undefined || result === 'unknown' ? FAILED.lost : { kind: 'rejected', reason: result }
}
