// SPDX-License-Identifier: Apache-2.0
// The coalescing policy against a model of the event loop in virtual time.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CoalescingPolicy, InputCadence, URGENCY } from '#base/async/coalescing'

interface Client {
  readonly cadence: InputCadence
  dueMs: number
  chunks: number
  /** When the client sends again, given when it sent its last chunk and when that was answered. */
  next(sentMs: number, answeredMs: number): number
}

const client = (dueMs: number, next: Client['next']): Client => ({ cadence: new InputCadence(), dueMs, chunks: 0, next })

/** Devices that send every 20 ms until `endMs`, in groups of `burst`. */
const fleet = (perMs: number, { burst = 1, endMs = Number.POSITIVE_INFINITY } = {}): Client[] =>
  Array.from({ length: 20 * perMs }, (_, at) =>
    client((at - (at % burst)) / perMs, (sentMs) => (sentMs < endMs ? sentMs + 20 : Number.POSITIVE_INFINITY)),
  )

const closedLoop = (startMs: number, endMs = Number.POSITIVE_INFINITY): Client =>
  client(startMs, (_, answeredMs) => (answeredMs < endMs ? answeredMs + 0.2 : Number.POSITIVE_INFINITY))

/** Serves the clients for a second. */
function run(clients: readonly Client[], policy = new CoalescingPolicy()) {
  const turnMs = 0.02
  const sleepsAtMs: number[] = []
  let turns = 0
  let delayMsMax = 0
  for (let nowMs = 0; nowMs < 1000; turns++) {
    let isCounted = false
    let nextMs = Number.POSITIVE_INFINITY
    for (const one of clients) {
      if (one.dueMs <= nowMs) {
        delayMsMax = Math.max(delayMsMax, nowMs - one.dueMs)
        if (policy.noteInput(one.cadence.classify(nowMs), nowMs)) isCounted = true
        one.chunks++
        one.dueMs = one.next(one.dueMs, nowMs + turnMs)
      }
      nextMs = Math.min(nextMs, one.dueMs)
    }
    const sleepMs = isCounted ? policy.endTurn(turnMs) : 0
    if (sleepMs > 0) sleepsAtMs.push(nowMs)
    nowMs = Math.max(nowMs + turnMs + sleepMs, nextMs)
  }
  return { turns, delayMsMax, sleepsAtMs }
}

test('steady traffic from many devices takes a fifth of the turns, and no input waits longer than 1 ms', () => {
  const { turns, delayMsMax } = run(fleet(10))
  assert.ok(turns < 2000, `${turns} turns`)
  assert.ok(delayMsMax > 0.5 && delayMsMax <= 1, `${delayMsMax} ms`)
})

test('the event loop does not sleep when that would not enlarge the batch', () => {
  assert.deepEqual(run(fleet(2)).sleepsAtMs, [], 'light traffic')
  assert.deepEqual(run(fleet(10, { burst: 10 })).sleepsAtMs, [], 'traffic that arrives in batches')
  assert.deepEqual(run(Array.from({ length: 50 }, (_, at) => closedLoop(at / 50))).sleepsAtMs, [], 'clients that wait for responses')
})

test('a closed-loop client suspends coalescing within a few round trips, until it stops', () => {
  const [alone, shared] = [closedLoop(300, 700), closedLoop(300, 700)]
  run([alone])
  const { sleepsAtMs } = run([...fleet(5), shared])
  const sleepsIn = (fromMs: number, toMs: number): boolean => sleepsAtMs.some((atMs) => atMs >= fromMs && atMs < toMs)
  assert.deepEqual([sleepsIn(250, 300), sleepsIn(320, 700), sleepsIn(850, 900)], [true, false, true])
  assert.ok(shared.chunks > 0.9 * alone.chunks, `${shared.chunks} of ${alone.chunks} round trips`)
})

test('the first message after the traffic has ended causes no sleep', () => {
  const { sleepsAtMs } = run([...fleet(10, { endMs: 300 }), client(600, (sentMs) => sentMs + 100)])
  assert.equal(Math.round(Math.max(...sleepsAtMs) / 10), 32)
})

test('the sleep shrinks to nothing as turns get longer', () => {
  const policy = new CoalescingPolicy()
  run(fleet(10), policy)
  assert.deepEqual(
    [0.1, 1, 1.5, 40].map((busyMs) => policy.endTurn(busyMs)),
    [0.94, 0.5, 0, 0],
  )
})

test('a connection is interactive after a run of close chunks and until a gap, at any uptime', () => {
  for (const startMs of [100, 2 ** 31 - 4, 2 ** 32 - 4, 2 ** 40 + 100]) {
    const cadence = new InputCadence()
    const kinds = [0, 1, 2, 3, 4, 5, 6, 7, 8, 18, 29].map((offsetMs) => cadence.classify(startMs + offsetMs))
    assert.deepEqual(kinds, [...Array(8).fill('sporadic'), 'interactive', 'interactive', 'sporadic'])
  }
})

test('nodes with fleets and busy peers coalesce, except within two hops of an interactive client', () => {
  const chain = Array.from({ length: 4 }, () => ({ policy: new CoalescingPolicy(), peers: [new InputCadence(), new InputCadence()] }))
  const clientCadence = new InputCadence()
  let nowMs = 0
  /** Each node gets a chunk from a device and both neighbours every 0.25 ms. Returns which nodes coalesce in the end. */
  const pass = (durationMs: number, hasClient: boolean, hasFleet = true): readonly boolean[] => {
    for (const endMs = nowMs + durationMs; nowMs < endMs; nowMs += 0.25) {
      if (hasClient) chain[0]?.policy.noteInput(clientCadence.classify(nowMs), nowMs)
      for (const [at, { policy, peers }] of chain.entries()) {
        for (const [side, cadence] of peers.entries())
          policy.noteInput(cadence.classify(nowMs), nowMs, chain[at + 2 * side - 1]?.policy.peerUrgency ?? URGENCY.none)
        if (hasFleet) policy.noteInput('sporadic', nowMs)
        policy.endTurn(0.02)
      }
    }
    return chain.map(({ policy }) => policy.isActive)
  }
  assert.deepEqual(pass(200, false, false), [false, false, false, false])
  assert.deepEqual(pass(200, false), [true, true, true, true])
  assert.deepEqual(pass(10, true), [false, false, false, true])
  assert.deepEqual(pass(500, true), [false, false, false, true])
  assert.deepEqual(pass(500, false), [true, true, true, true])
})
