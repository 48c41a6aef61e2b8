// SPDX-License-Identifier: Apache-2.0
// The term, vote, role and election timer of one replica.
import { assert } from '#base/assert'
import { NODE_NONE, type NodeId, type Term } from '../message.ts'
import { type VoteResult, type VoterSets, voteResult } from '../quorum.ts'

/** A 'preCandidate' collects pre-votes before it increments the term. */
export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader'

/** Picks a randomized election timeout in ticks. Called again after each role change. */
export type RandomTimeout = () => number

export class Election {
  readonly #node: NodeId
  readonly #randomTimeout: RandomTimeout
  readonly #backoffMax: () => number
  #role: Role = 'follower'
  #term: Term
  /** The candidate voted for in `term`. */
  #vote: NodeId
  #leader: NodeId = NODE_NONE
  readonly #votes = new Map<NodeId, boolean>()
  /** Picked lazily, so a replica that never waits consumes no randomness. */
  #timeoutTicks: number | undefined
  /** The timeout is the short one that follows the loss of a leader. */
  #isShortened = false
  #elapsedTicks = 0
  #termsWithoutLeader = 0

  constructor(node: NodeId, term: Term, vote: NodeId, randomTimeout: RandomTimeout, backoffMax = (): number => 1) {
    assert(Number.isSafeInteger(term) && term >= 0, 'a term is a safe, non-negative integer')
    this.#node = node
    this.#term = term
    this.#vote = vote
    this.#randomTimeout = randomTimeout
    this.#backoffMax = backoffMax
  }

  get role(): Role {
    return this.#role
  }

  get term(): Term {
    return this.#term
  }

  get vote(): NodeId {
    return this.#vote
  }

  /** NODE_NONE while the leader of this term is unknown. */
  get leader(): NodeId {
    return this.#leader
  }

  get elapsedTicks(): number {
    return this.#elapsedTicks
  }

  /** Whether the election timeout has expired. */
  get isTimedOut(): boolean {
    this.#timeoutTicks ??= this.#randomTimeout()
    const backoff = this.#termsWithoutLeader < 2 ? 1 : Math.min(2 ** (this.#termsWithoutLeader - 1), this.#backoffMax())
    return this.#elapsedTicks >= this.#timeoutTicks * backoff
  }

  tick(): void {
    this.#elapsedTicks++
  }

  advanceTo(elapsedTicks: number): void {
    this.#elapsedTicks = Math.max(this.#elapsedTicks, elapsedTicks)
  }

  resetTimer(): void {
    this.#elapsedTicks = 0
  }

  /** Becomes a follower in a later term, with no vote cast. An existing follower's timer keeps running. */
  follow(term: Term): void {
    assert(term > this.#term, 'a replica joins only later terms')
    this.#enterTerm(term, NODE_NONE)
    if (this.#role !== 'follower') this.#become('follower')
  }

  /** Forgets a leader that has exited, and shortens the remaining timeout to `ticks`. */
  loseLeader(ticks: number): void {
    assert(this.#role === 'follower', 'only a follower has a leader to lose')
    this.#leader = NODE_NONE
    this.#timeoutTicks = this.#elapsedTicks + ticks
    this.#isShortened = true
  }

  /** Becomes a follower within the same term. */
  stepDown(): void {
    this.#leader = NODE_NONE
    this.#become('follower')
  }

  /** Follows the leader of this term and resets the timer. */
  acceptLeader(leader: NodeId): void {
    assert(this.#role !== 'leader' && (this.#leader === NODE_NONE || this.#leader === leader), 'a term has one leader')
    if (this.#role !== 'follower') this.#become('follower')
    this.#leader = leader
    this.#termsWithoutLeader = 0
    this.#restartTimer()
  }

  /** Starts a pre-vote. Term and vote are unchanged. */
  preCampaign(): void {
    assert(this.#role !== 'leader', 'a leader does not campaign against itself')
    this.#leader = NODE_NONE
    this.#become('preCandidate')
    this.#votes.set(this.#node, true)
  }

  /** Increments the term and votes for itself. The vote is tallied by `count` once it is durable. */
  campaign(): void {
    assert(this.#role !== 'leader', 'a leader does not campaign against itself')
    this.#enterTerm(this.#term + 1, this.#node)
    this.#become('candidate')
  }

  /** Whether term and vote allow voting for the candidate. Logs are compared by the caller. */
  canVoteFor(candidate: NodeId): boolean {
    return this.#vote === candidate || (this.#vote === NODE_NONE && this.#leader === NODE_NONE)
  }

  /** Casts the vote and resets the election timer. */
  grant(candidate: NodeId): void {
    assert(this.canVoteFor(candidate), 'a vote is given once in a term')
    this.#vote = candidate
    this.#restartTimer()
  }

  /** Tallies a vote. Only a voter's first response counts. */
  count(from: NodeId, granted: boolean, voters: VoterSets): VoteResult {
    assert(this.#role === 'candidate' || this.#role === 'preCandidate', 'only a candidate counts votes')
    if (!this.#votes.has(from)) this.#votes.set(from, granted)
    return voteResult(voters, (voter) => this.#votes.get(voter))
  }

  lead(): void {
    assert(this.#role === 'candidate', 'only a candidate becomes leader')
    this.#become('leader')
    this.#leader = this.#node
    this.#termsWithoutLeader = 0
  }

  /** Restarts the timer, restoring the full timeout if it was shortened. */
  #restartTimer(): void {
    this.#elapsedTicks = 0
    if (this.#isShortened) this.#timeoutTicks = undefined
    this.#isShortened = false
  }

  #enterTerm(term: Term, vote: NodeId): void {
    assert(Number.isSafeInteger(term), 'a term is a safe integer')
    this.#term = term
    this.#vote = vote
    this.#leader = NODE_NONE
    this.#termsWithoutLeader++
  }

  #become(role: Role): void {
    this.#role = role
    this.#votes.clear()
    this.#elapsedTicks = 0
    this.#timeoutTicks = undefined
    this.#isShortened = false
  }
}
