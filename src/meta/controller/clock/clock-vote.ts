// SPDX-License-Identifier: Apache-2.0
// Counts the votes on the time. Each machine that holds data has one vote, however many processes it runs (D-1700).
import { must } from '#base/assert'

export interface Voter {
  readonly machine: string
  /** The time on the node's clock; undefined if it has not reported lately. */
  readonly timeMs: number | undefined
}

/** A majority has reached `earliestMs`, and a majority has not passed `latestMs`. They are far apart in a tie. */
export interface TimeRange {
  readonly earliestMs: number
  readonly latestMs: number
}

/**
 * The range that a majority of the machines supports, or undefined if too few have reported. With `amongReporting`, machines that are
 * silent do not count. One node never decides alone, unless it is the only voter.
 */
export function countVotes(voters: readonly Voter[], amongReporting: boolean): TimeRange | undefined {
  const reports = new Map<string, TimeRange[]>(voters.map(({ machine }) => [machine, []]))
  for (const { machine, timeMs } of voters) if (timeMs !== undefined) reports.get(machine)?.push({ earliestMs: timeMs, latestMs: timeMs })
  if ([...reports.values()].flat().length < Math.min(2, voters.length)) return undefined
  // Nodes at one address normally share a clock, but containers and virtual machines need not.
  const votes = [...reports.values()].flatMap((nodes) => majorityRange(nodes, nodes.length) ?? [])
  return majorityRange(votes, amongReporting ? Math.max(votes.length, Math.min(2, reports.size)) : reports.size)
}

function majorityRange(votes: readonly TimeRange[], electorate: number): TimeRange | undefined {
  const majority = Math.floor(electorate / 2) + 1
  if (votes.length < majority) return undefined
  const earliest = votes.map(({ earliestMs }) => earliestMs).sort((a, b) => b - a)
  const latest = votes.map(({ latestMs }) => latestMs).sort((a, b) => a - b)
  return { earliestMs: must(earliest[majority - 1], 'a majority has voted'), latestMs: must(latest[majority - 1], 'a majority has voted') }
}
