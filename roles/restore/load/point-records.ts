// SPDX-License-Identifier: Apache-2.0
// Adapts the records of a recovery point for the loader of collected backups. Entries of the metadata are applied at once, because the
// repairs work on its state. Those of the logs go into their Raft logs, and the node applies them when it starts.
import { type BackupRecord, decodeEntries, decodeGroupEnd, entriesRecord, groupEndRecord, type PointReader } from '#backup'
import { must } from '#base/assert'
import { createEmptyLog, RESTORED_INDEX, retainedMarkAt, withRetainedMarkAtMost } from '#engine'
import { createMetaMachine, type MetaGroupKind } from '#meta'
import type { StateMachine } from '#raft'
import { GROUP, groupKind, initialCountOf } from '../../wiring/group-ids.ts'
import type { RestoreTarget } from '../input.ts'

type Row = PointReader['rows'][number]

/** The groups that a node restores. */
export const rowsOfPart = ({ rows }: PointReader, part: RestoreTarget['part']): readonly Row[] =>
  part === 'metadata' ? rows.filter(({ group }) => group < GROUP.log) : rows

/** The consumer must have stored each record before it takes the next. `contents` becomes the summary. */
export async function* pointRecords(target: RestoreTarget, reader: PointReader, contents: object): AsyncGenerator<BackupRecord, void> {
  const rows = new Map(rowsOfPart(reader, target.part).map((row) => [row.group, row]))
  let machine: StateMachine | undefined
  for await (const record of reader.records(target, [...rows.values()])) {
    if (record.kind === 'entries') {
      const { group, entries } = decodeEntries(record.bytes)
      if (group < GROUP.log) {
        machine ??= await openMetaMachine(target, group)
        await machine.apply(entries)
        continue
      }
      const { retainedUpTo } = must(rows.get(group), 'only the groups that were asked for have entries')
      const limited = entries.map((entry) => withRetainedMarkAtMost(entry, retainedUpTo))
      yield limited.every((entry, at) => entry === entries[at]) ? record : entriesRecord(group, limited)
    } else if (record.kind === 'group') {
      await machine?.persist()
      machine = undefined
      const row = rows.get(decodeGroupEnd(record.bytes).group)
      if (row === undefined || row.group < GROUP.log) yield record
      else yield* endOfLog(target, row)
    } else yield record
  }
  yield { kind: 'contents', bytes: Buffer.from(JSON.stringify(contents)) }
}

export async function openMetaMachine({ kv, config }: Pick<RestoreTarget, 'kv' | 'config'>, group: number): Promise<StateMachine> {
  const kind = groupKind(group) as MetaGroupKind
  const machine = createMetaMachine(kind, group, group - GROUP[kind], initialCountOf(config, kind), kv)
  await machine.open()
  return machine
}

/**
 * Ends a log with a mark of the retained messages that the point's metadata has. The log would otherwise write all since its base again,
 * and bring back those that an operator has deleted.
 */
async function* endOfLog({ kv }: RestoreTarget, { group, base, index, term, retainedUpTo }: Row): AsyncGenerator<BackupRecord, void> {
  if (base === undefined) await createEmptyLog(kv, group - GROUP.log)
  const hasEntries = index > (base?.index ?? RESTORED_INDEX)
  if (hasEntries) yield entriesRecord(group, [{ index: index + 1, term, kind: 'normal', data: retainedMarkAt(retainedUpTo) }])
  yield groupEndRecord({ group, last: { index: index + Number(hasEntries), term } })
}
