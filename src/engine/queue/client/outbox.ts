// SPDX-License-Identifier: Apache-2.0
// A session's unanswered operations, from the call to the result. Operations enter a window in call order, except that settlements and
// credit never wait behind publishers.
import { Ring } from '#base/collection/ring'
import type { PlatformError } from '#base/error'
import type { NumberedResult, Result } from '../../log/state/queue-changes.ts'
import { costOf, type Operation, OVERHEAD_BYTES, WINDOW_BYTES } from '../protocol.ts'

export interface Call {
  readonly operation: Operation
  /** The caller has its outcome. */
  isEnded: boolean
  readonly isDeadLetter?: boolean
  onEnd?(outcome: Result | PlatformError): void
}

export function endCall(call: Call, outcome: Result | PlatformError): void {
  if (call.isEnded) return
  call.isEnded = true
  call.onEnd?.(outcome)
}

/** These last only as long as the connection. */
const isFlowControl = (kind: Operation['kind']): boolean => kind === 'flow' || kind === 'watch' || kind === 'drain'
const isUrgent = ({ kind }: Operation): boolean => kind === 'settle' || kind === 'barrier' || isFlowControl(kind)

function windowBytesOf(operation: Operation): number {
  if (operation.kind === 'enqueue') return costOf(operation)
  return isUrgent(operation) ? 0 : OVERHEAD_BYTES
}

/** Operations that end leases or consumers are sent even after their caller has given up. Credit is restated after attaching. */
const isResent = ({ operation: { kind }, isEnded }: Call): boolean =>
  kind === 'settle' || kind === 'cancel' || kind === 'close' || kind === 'rangeRelease' || (!isFlowControl(kind) && !isEnded)

export class Outbox {
  /** The number of the session's operations that have a result. */
  answered = 0
  /** Numbered from `answered + 1`. */
  readonly #sent = new Ring<Call>()
  /** The next request. */
  #admitted: Call[] = []
  readonly #waiting = new Ring<Call>()
  /** Enqueues that wait for disk space. Undefined unless the leader's disk is full, or its queues are over budget. */
  #blocked: Call[] | undefined
  #passesDeadLetters = false
  /** The size of the sent and admitted operations. */
  #windowBytes = 0

  get isBlocked(): boolean {
    return this.#blocked !== undefined
  }

  get hasAdmitted(): boolean {
    return this.#admitted.length > 0
  }

  add(call: Call): void {
    const { operation } = call
    if (this.#blocked !== undefined && operation.kind === 'enqueue' && !(this.#passesDeadLetters && call.isDeadLetter === true))
      this.#blocked.push(call)
    else if (isUrgent(operation) || (this.#waiting.size === 0 && this.#windowBytes < WINDOW_BYTES)) this.#admit(call)
    else this.#waiting.push(call)
  }

  /** Blocking applies to earlier enqueues from the next `resend`. */
  setBlocked(isBlocked: boolean, passesDeadLetters = false): void {
    const blocked = this.#blocked ?? []
    this.#blocked = isBlocked ? [] : undefined
    this.#passesDeadLetters = passesDeadLetters
    for (const call of blocked) this.add(call)
  }

  takeRequest(): Operation[] {
    const calls = this.#admitted
    this.#admitted = []
    for (const call of calls) this.#sent.push(call)
    return calls.map(({ operation }) => operation)
  }

  onApplied(applied: number, results: readonly NumberedResult[]): void {
    let at = results.findIndex(({ number }) => number > this.answered)
    while (this.answered < applied && this.#sent.size > 0) {
      const call = this.#sent.shift() as Call
      this.answered++
      this.#windowBytes -= windowBytesOf(call.operation)
      endCall(call, at >= 0 && results[at]?.number === this.answered ? (results[at++] as NumberedResult).result : 0)
    }
    while (this.#waiting.size > 0 && this.#windowBytes < WINDOW_BYTES) this.#admit(this.#waiting.shift() as Call)
  }

  /** Starts over with `first` and all unanswered operations. Call only when the sent ones can no longer take effect. */
  resend(first: readonly Call[]): void {
    const calls = [...first, ...drain(this.#sent), ...this.#takeUnsent()]
    this.#windowBytes = 0
    for (const call of calls) if (isResent(call)) this.add(call)
  }

  /** Ends all calls at once, so that none takes effect after an earlier one that did not. Sent operations keep their numbers. */
  fail(sentOutcome: Result | PlatformError, unsentOutcome: Result | PlatformError): void {
    const unsent = this.#takeUnsent()
    for (const { operation } of unsent) if (isResent({ operation, isEnded: true })) this.add({ operation, isEnded: true })
    for (const call of this.#sent.slice(0, this.#sent.size)) endCall(call, sentOutcome)
    for (const call of unsent) endCall(call, unsentOutcome)
  }

  #takeUnsent(): Call[] {
    for (const { operation } of this.#admitted) this.#windowBytes -= windowBytesOf(operation)
    return [...this.#admitted.splice(0), ...drain(this.#waiting), ...(this.#blocked?.splice(0) ?? [])]
  }

  #admit(call: Call): void {
    this.#admitted.push(call)
    this.#windowBytes += windowBytesOf(call.operation)
  }
}

function drain(ring: Ring<Call>): Call[] {
  const calls = ring.slice(0, ring.size)
  ring.clear()
  return calls
}
