// SPDX-License-Identifier: Apache-2.0
// A linearizability checker (T12): Wing and Gong's search with Lowe's memoization of (linearized set, state), in Porcupine's layout. Calls
// and returns form a time-ordered list. A call is lifted out when its step succeeds, and put back on backtracking. Implemented from the
// algorithm's description.

/** The sequential specification of an object. States with equal keys are equal. */
export interface Model<State, Input, Output> {
  readonly initial: State
  /** Returns the state after the call, or undefined if this state cannot produce the output. An undefined output means unknown. */
  step(state: State, input: Input, output: Output | undefined): State | undefined
  keyOf(state: State): string
  /** Whether a call with this output leaves every state unchanged. If omitted, no call counts as a read. */
  isRead?(input: Input, output: Output): boolean
}

export interface Operation<Input, Output> {
  readonly input: Input
  /** Undefined if the outcome is unknown: the call may take effect at any later time, or never. */
  readonly output: Output | undefined
  /** A time on any monotonic clock. An operation precedes another only if it returned strictly before the other was called. */
  readonly called: number
  readonly returned: number
}

/** 'unknown' means that the search hit its step limit, and counts as a failure. */
export type Verdict = 'linearizable' | 'not linearizable' | 'unknown'

const STEPS_MAX = 2_000_000

interface Lifted<State> {
  readonly call: Node
  readonly state: State
  /** A matching read can be linearized immediately without excluding any valid order, so it needs no backtracking. */
  readonly isRead: boolean
}

interface Node {
  readonly id: number
  readonly isCall: boolean
  /** A call's return entry. */
  partner: Node | undefined
  previous: Node | undefined
  next: Node | undefined
}

export function checkLinearizable<State, Input, Output>(
  model: Model<State, Input, Output>,
  operations: readonly Operation<Input, Output>[],
  stepsMax = STEPS_MAX,
): Verdict {
  const head = listOf(operations)
  const linearised = new Uint32Array((operations.length + 31) >> 5)
  const seen = new Set<string>()
  const lifted: Lifted<State>[] = []
  let state = model.initial
  let entry = head.next
  for (let steps = 0; head.next !== undefined; steps++) {
    if (steps > stepsMax) return 'unknown'
    if (entry?.isCall === true) {
      const { input, output } = operations[entry.id] as Operation<Input, Output>
      const after = model.step(state, input, output)
      if (after !== undefined && isNew(linearised, entry.id, model.keyOf(after), seen)) {
        lifted.push({ call: entry, state, isRead: output !== undefined && model.isRead?.(input, output) === true })
        state = after
        setBit(linearised, entry.id)
        lift(entry)
        entry = head.next
      } else entry = entry.next
    } else {
      // Reached a return whose call is not linearized: backtrack from the last lifted call.
      let last: Lifted<State> | undefined
      do {
        last = lifted.pop()
        if (last === undefined) return 'not linearizable'
        clearBit(linearised, last.call.id)
        unlift(last.call)
      } while (last.isRead)
      state = last.state
      entry = last.call.next
    }
  }
  return 'linearizable'
}

/** Orders calls and returns by time. On a tie calls come first, because the operations may overlap. Unknown outcomes return last. */
function listOf<Input, Output>(operations: readonly Operation<Input, Output>[]): Node {
  const events: { readonly time: number; readonly node: Node }[] = []
  operations.forEach(({ output, called, returned }, id) => {
    const call: Node = { id, isCall: true, partner: undefined, previous: undefined, next: undefined }
    const end: Node = { id, isCall: false, partner: undefined, previous: undefined, next: undefined }
    call.partner = end
    events.push({ time: called, node: call }, { time: output === undefined ? Number.POSITIVE_INFINITY : returned, node: end })
  })
  events.sort((a, b) => a.time - b.time || Number(b.node.isCall) - Number(a.node.isCall) || a.node.id - b.node.id)
  const head: Node = { id: -1, isCall: false, partner: undefined, previous: undefined, next: undefined }
  let last = head
  for (const { node } of events) {
    last.next = node
    node.previous = last
    last = node
  }
  return head
}

function lift(call: Node): void {
  for (const node of [call, call.partner as Node]) {
    ;(node.previous as Node).next = node.next
    if (node.next !== undefined) node.next.previous = node.previous
  }
}

function unlift(call: Node): void {
  for (const node of [call.partner as Node, call]) {
    ;(node.previous as Node).next = node
    if (node.next !== undefined) node.next.previous = node
  }
}

function isNew(linearised: Uint32Array, id: number, stateKey: string, seen: Set<string>): boolean {
  setBit(linearised, id)
  const key = `${linearised.join(',')}|${stateKey}`
  clearBit(linearised, id)
  if (seen.has(key)) return false
  seen.add(key)
  return true
}

function setBit(bits: Uint32Array, at: number): void {
  bits[at >> 5] = (bits[at >> 5] as number) | (1 << (at & 31))
}

function clearBit(bits: Uint32Array, at: number): void {
  bits[at >> 5] = (bits[at >> 5] as number) & ~(1 << (at & 31))
}
