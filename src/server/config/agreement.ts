// SPDX-License-Identifier: Apache-2.0
// The rules by which a cluster agrees on the value of one key, without I/O. A value that deletes more needs the consent of every
// voter; a value that keeps more applies as soon as an operator asks for it on one node (D-1740).

/** One node's value of a key. */
export interface Vote {
  /** A number, or the digest of a list. */
  readonly value: string
  readonly origin: 'default' | 'configured' | 'runtime'
  /**
   * The agreed value at the time when this node's configuration changed. It tells an operator's edit from the file of a node that
   * has just joined, and it stops counting once the agreed value changes.
   */
  readonly replaces?: string
}

export interface Poll {
  readonly agreed: string | undefined
  readonly votes: readonly Vote[]
  /** False while a voter has not reported, as during a rolling upgrade. */
  readonly isComplete: boolean
}

/** Orders the values of a limit by how much they keep. */
const rank = (value: string): number => Number(value) || Number.POSITIVE_INFINITY

/** Returns the vote of a node that had `previous` and is now configured with `current`. */
export function nextVote(previous: Vote | undefined, current: Vote, agreed: string | undefined): Vote {
  if (previous?.value === current.value && previous.origin === current.origin) return previous
  return previous === undefined || agreed === undefined ? current : { ...current, replaces: agreed }
}

export function unanimousValue({ votes, isComplete }: Poll): string | undefined {
  const value = votes[0]?.value
  return isComplete && votes.every((vote) => vote.value === value) ? value : undefined
}

/**
 * Returns the value that the cluster should hold. `isSteady` means that the votes have been unanimous for long enough to rule out
 * that some voters are merely restarting.
 */
export function decide(poll: Poll, kind: 'limit' | 'list', isSteady: boolean): string | undefined {
  const { agreed, votes, isComplete } = poll
  const unanimous = unanimousValue(poll)
  if (agreed === undefined) return kind === 'limit' && isComplete ? highest(valuesOf(votes)) : unanimous
  // A runtime override is already the cluster's decision. The majority guards against a node that starts with an outdated one.
  const override = majorityValue(
    votes.filter(({ origin }) => origin === 'runtime'),
    votes.length,
  )
  if (override !== undefined) return override
  const majority = majorityValue(votes, votes.length)
  if (kind === 'limit' && majority !== undefined && rank(majority) > rank(agreed)) return majority
  // New nodes that merely omit the key never change it, even after they have replaced all others.
  const isIntended = votes.some(({ replaces }) => replaces === agreed) || (isSteady && votes.every(({ origin }) => origin !== 'default'))
  return (isIntended ? unanimous : undefined) ?? agreed
}

/** Whether a majority of the voters has the agreed value, or had it before a pending change. */
export const isEndorsed = ({ agreed, votes }: Poll): boolean =>
  agreed !== undefined && votes.filter(({ value, replaces }) => value === agreed || replaces === agreed).length * 2 > votes.length

/** The other values that every node must respect: pending changes, and all votes while the agreed value lacks a majority. */
export function objections(poll: Poll): readonly string[] {
  const { agreed, votes } = poll
  const others = votes.filter(({ value }) => value !== agreed)
  return valuesOf(isEndorsed(poll) ? others.filter(({ replaces }) => replaces === agreed) : others)
}

export const highest = (values: readonly string[]): string | undefined =>
  values.reduce<string | undefined>((best, value) => (best === undefined || rank(value) > rank(best) ? value : best), undefined)

const valuesOf = (votes: readonly Vote[]): readonly string[] => [...new Set(votes.map(({ value }) => value))]

const majorityValue = (votes: readonly Vote[], voters: number): string | undefined =>
  valuesOf(votes).find((value) => votes.filter((vote) => vote.value === value).length * 2 > voters)
