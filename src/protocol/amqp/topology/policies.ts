// SPDX-License-Identifier: Apache-2.0
// Lists and changes the policies of one kind. A change resolves when routing on all live nodes follows it, and the queues' leaders have
// applied it. Refusals are as in `Topology`.
import { slicesOf } from '#base/collection/slices'
import { PATTERN_RULE } from '#base/text/name-pattern'
import { AmqpError } from '../codec/amqp-error.ts'
import { tableFromTypedJson } from '../codec/typed-json.ts'
import type { AmqpContext } from '../context.ts'
import { isSupportedPattern } from './policy-index.ts'
import { validateDefinition } from './policy-keys.ts'
import { APPLY_TO, type Policy, type PolicyDeclaration, type PolicyKind } from './policy-model.ts'
import { checkArchive } from './queue-archive.ts'
import { checkStoragePolicy } from './queue-storage.ts'
import { type PolicyRow, policyKeyOf, type Row, storeTable, vhostKeyOf } from './rows.ts'
import type { SettingsSync } from './settings-sync.ts'
import type { Precondition, TopologyStore } from './store.ts'
import { checkLabel, checkSize } from './validation.ts'

/** Keeps a transaction with the largest policies within the limits of the key-value store. */
const ROWS_PER_COMMIT = 8

export class Policies {
  readonly kind: PolicyKind
  readonly #context: AmqpContext
  readonly #store: TopologyStore
  readonly #sync: SettingsSync

  constructor(kind: PolicyKind, context: AmqpContext, store: TopologyStore, sync: SettingsSync) {
    this.kind = kind
    this.#context = context
    this.#store = store
    this.#sync = sync
  }

  /** In no particular order. */
  list(vhost?: string): readonly Policy[] {
    const { catalog } = this.#store
    if (vhost !== undefined) return [...(catalog.policiesOf(vhost)?.byName[this.kind].values() ?? [])]
    return [...catalog.allPolicies()].filter(({ kind }) => kind === this.kind)
  }

  get(vhost: string, name: string): Policy | undefined {
    return this.#store.catalog.policiesOf(vhost)?.byName[this.kind].get(name)
  }

  /** Like `policyRowOf`, and checks that the cluster can follow the policy. */
  rowOf(declaration: PolicyDeclaration, isImported: boolean): PolicyRow {
    const row = policyRowOf(this.kind, declaration, isImported)
    checkStoragePolicy(row, this.#context.meta.compatibility)
    checkArchive(this.#context, row)
    return row
  }

  /** Creates or replaces the policy. Resolves with whether it is new. */
  async put(declaration: PolicyDeclaration, isImported = false, precondition?: Precondition): Promise<boolean> {
    return (await this.putRows([this.rowOf(declaration, isImported)], precondition)) > 0
  }

  /** Stores policies of either kind in order, ROWS_PER_COMMIT at a time. Resolves with the number of new ones. */
  async putRows(rows: readonly PolicyRow[], precondition?: Precondition): Promise<number> {
    const store = this.#store
    let created = 0
    await store.upToDate()
    for (const slice of slicesOf(rows, ROWS_PER_COMMIT)) {
      let added = 0
      await store.update(() => {
        precondition?.()
        for (const { vhost } of slice) store.checkVhost(vhost)
        const writes = slice.map((row) => [policyKeyOf(row), row] as const).filter(([key, row]) => !isSameRow(store.row(key), row))
        added = writes.filter(([key]) => store.row(key) === undefined).length
        if (added > 0) store.checkCapacity('policy')
        return writes.length === 0 ? undefined : { reads: writes.flatMap(([key, { vhost }]) => [key, vhostKeyOf(vhost)]), writes }
      })
      created += added
    }
    await this.#sync.everywhere()
    return created
  }

  /** Resolves with whether the policy existed. */
  async delete(vhost: string, name: string, precondition?: Precondition): Promise<boolean> {
    const key = policyKeyOf({ kind: this.kind, vhost, name })
    await this.#store.upToDate()
    const existed = await this.#store.update(() => {
      precondition?.()
      return this.get(vhost, name) && { reads: [key], writes: [[key, undefined]] }
    })
    if (existed) await this.#sync.everywhere()
    return existed
  }
}

const isSameRow = (a: Row | undefined, b: PolicyRow): boolean => JSON.stringify(a) === JSON.stringify(b)

/** Validates the declaration. Throws PRECONDITION_FAILED. For `isImported`, see `validateDefinition`. */
export function policyRowOf(kind: PolicyKind, declaration: PolicyDeclaration, isImported: boolean): PolicyRow {
  const { vhost, name, pattern, applyTo, priority } = declaration
  const refuse = (text: string): AmqpError => new AmqpError('PRECONDITION_FAILED', text)
  checkLabel('policy name', name)
  if (!APPLY_TO.includes(applyTo)) throw refuse(`a policy applies to one of ${APPLY_TO.join(', ')}`)
  if (!Number.isFinite(priority)) throw refuse('the priority must be a number')
  checkPattern(pattern)
  const table = tableFromTypedJson(declaration.definition)
  checkSize(table, `policy '${name}'`)
  validateDefinition(kind, table, isImported)
  const isDeadLetterKeyDenied = declaration.isDeadLetterKeyDenied || undefined
  return { kind, vhost, name, pattern, applyTo, priority, definition: storeTable(table), isDeadLetterKeyDenied }
}

export function checkPattern(pattern: string): void {
  if (!isSupportedPattern(pattern)) throw new AmqpError('PRECONDITION_FAILED', `cannot use the pattern: ${PATTERN_RULE}`)
}
