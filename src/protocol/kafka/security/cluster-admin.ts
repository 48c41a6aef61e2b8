// SPDX-License-Identifier: Apache-2.0
// Authorization and table updates shared by the requests that manage ACLs, users and quotas.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { SerialTable } from '#contract/client/cluster/cluster-table'
import { KAFKA_ERROR } from '../codec/kafka-error.ts'
import { orTimeout, Refusal } from '../topic/refusal.ts'

export const READ_DEADLINE_MS = 5_000
const ENTRIES_MAX = 20_000
/** Together, these keep a commit within the limits of a metadata transaction. */
const KEY_BYTES_MAX = 2_000
const CHANGES_PER_COMMIT = 100
const ATTEMPTS_MAX = 100

export const invalid = (message: string): Refusal => new Refusal(KAFKA_ERROR.invalidRequest, message)

export interface TableChange<Entry> {
  readonly key: string
  /** Returns the new entry, or undefined to delete it. Called again after a conflict. */
  readonly apply: (current: Entry | undefined) => Entry | undefined
}

type Outcomes = readonly (Refusal | undefined)[]

/** Commits the changes in batches, and returns the outcome of each. Refusals among `changes` are passed through. */
export async function updateTable<Entry>(table: SerialTable<Entry>, changes: readonly (TableChange<Entry> | Refusal)[]): Promise<Outcomes> {
  const outcomes: (Refusal | undefined)[] = []
  while (outcomes.length < changes.length) {
    const done = await orTimeout(commitBatch(table, changes.slice(outcomes.length, outcomes.length + CHANGES_PER_COMMIT)))
    // Fail the remaining batches too, or each would wait out the same timeout.
    if (done instanceof Refusal) return [...outcomes, ...changes.slice(outcomes.length).map(() => done)]
    outcomes.push(...done)
  }
  return outcomes
}

async function commitBatch<Entry>(table: SerialTable<Entry>, changes: readonly (TableChange<Entry> | Refusal)[]): Promise<Outcomes> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const writes = new Map<string, Entry | undefined>()
    let size = table.entries.size
    const outcomes = changes.map((change) => {
      if (change instanceof Refusal) return change
      const { key, apply } = change
      if (Buffer.byteLength(key) > KEY_BYTES_MAX) return invalid(`An ACL or quota entity may take at most ${KEY_BYTES_MAX} bytes.`)
      const current = writes.has(key) ? writes.get(key) : table.entries.get(key)
      const next = apply(current)
      const growth = Number(next !== undefined) - Number(current !== undefined)
      if (size + growth > ENTRIES_MAX)
        return new Refusal(KAFKA_ERROR.policyViolation, `The cluster already has ${ENTRIES_MAX} entries of this kind, which is the limit.`)
      size += growth
      writes.set(key, next)
      return undefined
    })
    if (writes.size === 0 || (await table.commit(writes))) return outcomes
  }
  throw new PlatformError(ERROR_CODES.proposalDropped, 'too many concurrent changes; try again later')
}
