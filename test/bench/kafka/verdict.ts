// SPDX-License-Identifier: Apache-2.0
// Summarizes the output of the steady clients.
import { type Line, PARTITIONS, SEEK_OFFSET } from '../../cluster/kafka/steady-clients.ts'
import { secondsOf, type Trial } from './trial.ts'

const placeOf = ({ partition, offset, number }: Line): string => `${partition} ${offset} ${number}`
const repeatsIn = (lines: readonly Line[]): number => lines.length - new Set(lines.map(({ number }) => number)).size

/** A row of the table. `committed`: the offsets of the group, by partition. */
export function verdictOf(trial: Trial, committed: ReadonlyMap<number, number>) {
  const { clients } = trial
  const acknowledged = clients.lines('acknowledged')
  const lackingIn = (kind: Line['kind']): number => {
    const places = new Set(clients.lines(kind).map(placeOf))
    return acknowledged.filter((line) => !places.has(placeOf(line))).length
  }
  const sum = (count: (partition: number) => number): number => PARTITIONS.reduce((all, partition) => all + count(partition), 0)
  const storedIn = (partition: number): readonly Line[] => clients.lines('stored', partition)
  return {
    acknowledged: acknowledged.length,
    refused: clients.lines('refused').length,
    lost: lackingIn('stored'),
    twice: repeatsIn(clients.lines('stored')),
    'out of order': sum((partition) => storedIn(partition).filter(({ number }, at, all) => number < (all[at - 1]?.number ?? 0)).length),
    'not consumed': lackingIn('consumed'),
    'consumed again': repeatsIn(clients.lines('consumed')),
    'wrong seeks': sum((partition) => Number(clients.lines('sought', partition)[0]?.offset !== SEEK_OFFSET)),
    uncommitted: sum((partition) => Math.abs(storedIn(partition).length - (committed.get(partition) ?? 0))),
    restarts: clients.lines('restarted').length,
    producer: secondsOf(clients.longestPauseMs('acknowledged')),
    kill: trial.longestPauseAfter('kill'),
    join: trial.longestPauseAfter('join'),
    leave: trial.longestPauseAfter('leave'),
  }
}

export type Verdict = ReturnType<typeof verdictOf>

export const isSafe = (verdict: Verdict): boolean =>
  verdict.lost + verdict.twice + verdict['out of order'] + verdict['not consumed'] + verdict['wrong seeks'] === 0
