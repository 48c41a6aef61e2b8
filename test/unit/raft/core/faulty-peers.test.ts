// SPDX-License-Identifier: Apache-2.0
// No message of a peer trips an assertion or replaces a committed entry, whatever has happened to the peer's disk. `RUNS=5000` plays more seeds.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeConfChange } from '../../../../src/raft/core/conf-change.ts'
import { LogLost } from '../../../../src/raft/core/log-lost.ts'
import { type Entry, HARD_STATE_NONE, type Message, type NodeId } from '../../../../src/raft/core/message.ts'
import type { Rejection } from '../../../../src/raft/core/validation.ts'
import { encodeFrame } from '../../../../src/raft/wire/message-codec.ts'
import { depth } from '../../../depth.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { confOf, type Disk, Member } from './member.ts'
import { WIDE_LIMITS } from './replica.ts'

const RUNS = Number(process.env['RUNS'] ?? depth(20, 100))
const ROUNDS = 300
const NODES = [1, 2, 3]
/** The node whose disk is never tampered with. */
const HEALTHY = 1

interface Copy {
  readonly disk: Disk
  readonly applied: readonly Entry[]
}

const emptyDisk = (voters: readonly NodeId[]): Copy => ({
  disk: { hardState: HARD_STATE_NONE, start: { index: 0, term: 0, conf: confOf(voters) }, entries: [] },
  applied: [],
})

const filler = (length: number): readonly Entry[] =>
  Array.from({ length }, (_, at) => ({ index: at + 1, term: 0, kind: 'empty', data: Buffer.alloc(0) }))

/** Three cores on a lossy network. */
class Group {
  readonly random: SimRandom
  readonly #rejections: Set<Rejection>
  readonly #members = new Map<NodeId, Member>()
  readonly #copies = [emptyDisk(NODES)]
  #isolated = 0

  constructor(seed: number, rejections: Set<Rejection>) {
    this.random = new SimRandom(seed)
    this.#rejections = rejections
    for (const node of NODES) this.#start(node, emptyDisk(NODES))
    // Only a process that has caught up can know that its own disk is intact.
    this.member(HEALTHY).up.campaign()
    while (!this.member(HEALTHY).up.servesTerm) this.round()
  }

  member(node: NodeId): Member {
    return this.#members.get(node) ?? assert.fail(`there is no node ${node}`)
  }

  round(): void {
    if (this.random.chance(0.05)) this.#isolated = this.random.range(0, NODES.length)
    for (const node of NODES) this.#drive(this.member(node))
  }

  /** A node comes back with an earlier disk of any node, an empty one, or that of a cluster of its own. */
  swapDisk(): void {
    const node = this.random.pick([2, 3])
    const { disk, applied } = this.member(node)
    this.#copies.push({ disk, applied })
    this.#start(node, this.random.chance(0.1) ? emptyDisk([node]) : this.random.pick(this.#copies))
  }

  deliver(message: Message): void {
    const member = this.#members.get(message.to)
    if (member === undefined) return
    if (message.kind === 'snapshotOffer') member.receive(message, filler(message.start.index), () => this.#step(member, message))
    else this.#step(member, message)
  }

  #step({ node, up: core }: Member, message: Message): void {
    const state = () => [core.term, core.commit, core.lastIndex, core.termAt(core.lastIndex)]
    const [before, commit, commitTerm] = [state(), core.commit, core.termAt(core.commit)]
    try {
      const rejection = core.step(message)
      if (rejection !== undefined) {
        this.#rejections.add(rejection)
        assert.deepEqual(state(), before, 'a rejected message changes nothing')
      }
    } catch (error) {
      // The faulty node keeps running, which is the worst case for the others.
      if (!(error instanceof LogLost) || node === HEALTHY) throw error
    }
    if (!core.isInstalling) assert.equal(core.termAt(commit), commitTerm, 'a committed entry is kept')
  }

  #start(node: NodeId, { disk, applied }: Copy): void {
    const random = (min: number, max: number): number => this.random.range(min, max)
    const options = { node, limits: WIDE_LIMITS, timing: { electionTicks: 4, heartbeatTicks: 1 }, random }
    this.#members.set(node, new Member(options, disk, applied))
  }

  #drive(member: Member): void {
    const { random } = this
    const { node, up: core } = member
    core.tick()
    if (random.chance(0.3)) core.propose(Buffer.from('x'))
    if (random.chance(0.1)) core.readIndex()
    if (random.chance(0.05)) core.proposeConf([{ kind: random.pick(['addLearner', 'remove']), node: 4 }])
    if (random.chance(0.01) && !core.isInstalling) core.compact(core.applied)
    member.write()
    if (member.isWriting && random.chance(0.8)) member.written()
    member.apply()
    member.collect()
    for (const { to, from, end } of member.loads.splice(0)) core.loaded(to, member.stored(from, end))
    for (const to of member.snapshotsTo.splice(0)) {
      const start = core.startAt(core.applied)
      if (start !== undefined) member.sent.push({ kind: 'snapshotOffer', from: node, to, term: core.term, start, formatVersion: 0 })
      core.snapshotDone(to, start?.index)
    }
    for (const message of member.sent.splice(0)) {
      // The encoder has assertions too, and answers repeat fields of requests.
      encodeFrame([{ kind: 'consensus', group: 1, message }])
      if (node !== this.#isolated && message.to !== this.#isolated && random.chance(0.95)) this.deliver(message)
    }
  }
}

/** A message that the codec would accept, with values near those of the receiver so that it gets past the first checks. */
function arbitraryMessage(random: SimRandom, { node, up: core }: Member): Message {
  const near = (value: number): number => Math.max(0, value + random.pick([-2, -1, 0, 0, 0, 1, 2]))
  const any = (value: number): number => (random.chance(0.03) ? random.pick([0, Number.MAX_SAFE_INTEGER]) : near(value))
  const index = any(random.pick([core.commit, core.lastIndex]))
  const indexTerm = any(core.termAt(index) ?? core.term)
  const envelope = { from: random.range(2, 5), to: node, term: any(core.term) }
  const [flag, count] = [random.chance(0.5), any(2)]
  const change = () => encodeConfChange([{ kind: random.pick(['addVoter', 'addLearner', 'remove']), node: random.range(0, 4) }])
  const entries = Array.from({ length: random.range(0, 3) }, (_, at) => ({
    index: index + at + 1,
    term: random.pick([indexTerm, envelope.term, any(core.term)]),
    kind: random.pick(['empty', 'normal', 'conf'] as const),
    data: random.chance(0.7) ? change() : random.bytes(random.range(0, 9)),
  }))
  const start = { index: near(core.lastIndex), term: indexTerm, conf: confOf(NODES.filter(() => random.chance(0.9))) }
  return random.pick<Message>([
    { ...envelope, kind: 'preVoteRequest', lastIndex: index, lastTerm: indexTerm },
    { ...envelope, kind: 'preVoteResponse', granted: flag, commit: index, commitTerm: indexTerm },
    { ...envelope, kind: 'voteRequest', lastIndex: index, lastTerm: indexTerm, transfer: flag },
    { ...envelope, kind: 'voteResponse', granted: flag },
    {
      ...envelope,
      kind: 'appendRequest',
      previousIndex: index,
      previousTerm: indexTerm,
      entries,
      commit: any(core.lastIndex),
      sequence: count,
    },
    { ...envelope, kind: 'appendResponse', index, rejected: flag, hintIndex: any(core.commit), hintTerm: indexTerm, sequence: count },
    { ...envelope, kind: 'heartbeatRequest', commit: index, commitTerm: indexTerm, readRound: count },
    { ...envelope, kind: 'heartbeatResponse', readRound: count },
    { ...envelope, kind: 'snapshotOffer', start, formatVersion: 0 },
    { ...envelope, kind: 'timeoutNow' },
    { ...envelope, kind: 'logLost', index },
  ])
}

/** Returns the kinds of rejection that occurred. */
function play(injectFault: (group: Group) => void): readonly Rejection[] {
  const rejections = new Set<Rejection>()
  for (let seed = 1; seed <= RUNS; seed++) {
    try {
      const group = new Group(seed, rejections)
      for (let round = 0; round < ROUNDS; round++) {
        injectFault(group)
        group.round()
      }
    } catch (cause) {
      throw new Error(`seed ${seed} fails`, { cause })
    }
  }
  return [...rejections].sort()
}

test('peers with stale, empty and foreign disks never crash a healthy replica', () => {
  const rejections = play((group) => {
    if (group.random.chance(0.04)) group.swapDisk()
  })
  for (const expected of ['conflictingFollower', 'conflictingLeader', 'secondLeader'] as const)
    assert.ok(rejections.includes(expected), expected)
})

test('well-formed messages with arbitrary fields never crash a healthy replica', () => {
  const rejections = play((group) => {
    while (group.random.chance(0.4)) group.deliver(arbitraryMessage(group.random, group.member(HEALTHY)))
  })
  assert.deepEqual(rejections, ['conflictingFollower', 'conflictingLeader', 'malformed', 'secondLeader', 'unfoundedLoss'])
})
