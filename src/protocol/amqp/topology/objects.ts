// SPDX-License-Identifier: Apache-2.0
// The in-memory form of rows. Field tables are decoded on demand, because a decoded table is larger than all the rest of a queue.
// What policies decide is worked out on first use after each change of them, so it is always current and idle objects cost nothing.
import type { QueueId } from '#contract/client/queue-client'
import { type FieldTable, stringOf } from '../codec/field-table.ts'
import { deadLetterSettingsOf, effectiveArguments, queueTypeOf, routingTypeOf } from './arguments.ts'
import type { Binding, DeadLetterSettings, Declaration, Exchange, ExclusiveOwner, Queue, QueueType, RoutingType } from './model.ts'
import type { PolicySet } from './policy-index.ts'
import { type PolicyTarget, policyArguments } from './policy-keys.ts'
import type { AppliedPolicies } from './policy-model.ts'
import { type BindingRow, type DeclaredRow, type ExchangeRow, loadTable, type QueueRow } from './rows.ts'

abstract class Declared implements Declaration {
  readonly vhost: string
  readonly name: string
  readonly uid: number
  readonly isDurable: boolean
  readonly isAutoDelete: boolean
  readonly #row: DeclaredRow
  readonly #policies: PolicySet
  /** The version of `#policies` that `#applied` and the subclass's derived fields reflect. */
  #version = -1
  #applied: AppliedPolicies | undefined

  constructor(row: DeclaredRow, policies: PolicySet) {
    this.vhost = row.vhost
    this.name = row.name
    this.uid = row.uid
    this.isDurable = row.isDurable
    this.isAutoDelete = row.isAutoDelete
    this.#row = row
    this.#policies = policies
  }

  get arguments(): FieldTable {
    return loadTable(this.#row.arguments)
  }

  get fixedPolicy(): FieldTable | undefined {
    return this.#row.policy === undefined ? undefined : loadTable(this.#row.policy)
  }

  get applied(): AppliedPolicies | undefined {
    this.refresh()
    return this.#applied
  }

  get policy(): FieldTable | undefined {
    const { applied, fixedPolicy } = this
    return applied === undefined ? fixedPolicy : policyArguments(this.target, this.arguments, applied, fixedPolicy)
  }

  protected abstract get target(): PolicyTarget

  /** Updates the fields that depend on policies. */
  protected abstract derive(): void

  protected refresh(): void {
    if (this.#version === this.#policies.version) return
    const [isFirst, before] = [this.#version < 0, this.#applied]
    const applied = this.#policies.select(this.target, this.name)
    this.#version = this.#policies.version
    this.#applied = applied
    if (isFirst || before?.policy !== applied?.policy || before?.operatorPolicy !== applied?.operatorPolicy) this.derive()
  }
}

export class StoredExchange extends Declared implements Exchange {
  readonly kind = 'exchange'
  readonly type: string
  readonly isInternal: boolean
  readonly routingType: RoutingType
  #alternateExchange: string | undefined

  constructor(row: ExchangeRow, policies: PolicySet) {
    super(row, policies)
    this.type = row.type
    this.isInternal = row.isInternal
    this.routingType = routingTypeOf(this) ?? 'direct'
  }

  get alternateExchange(): string | undefined {
    this.refresh()
    return this.#alternateExchange
  }

  protected get target(): PolicyTarget {
    return 'exchange'
  }

  protected derive(): void {
    this.#alternateExchange = stringOf(effectiveArguments(this).get('alternate-exchange'))
  }
}

const queueIdOf = ({ log, uid, home }: QueueRow): QueueId => (home === undefined ? { log, uid } : { log, uid, home })

export class StoredQueue extends Declared implements Queue {
  readonly kind = 'queue'
  id: QueueId
  readonly type: QueueType
  readonly owner: ExclusiveOwner | undefined
  readonly isExclusive: boolean
  readonly #isOwnKeyDenied: boolean
  #deadLetter: DeadLetterSettings | undefined

  constructor(row: QueueRow, policies: PolicySet) {
    super(row, policies)
    this.id = queueIdOf(row)
    this.type = queueTypeOf(effectiveArguments({ arguments: this.arguments, policy: this.fixedPolicy }))
    this.owner = row.owner
    this.isExclusive = row.owner !== undefined
    this.#isOwnKeyDenied = row.isDeadLetterKeyDenied === true
  }

  get deadLetter(): DeadLetterSettings | undefined {
    this.refresh()
    return this.#deadLetter
  }

  /** A memory queue that gets a new home stays the same object, and so keeps its bindings. */
  follow(row: QueueRow): void {
    if (row.log !== this.id.log) this.id = queueIdOf(row)
  }

  protected get target(): PolicyTarget {
    return this.type
  }

  protected derive(): void {
    this.#deadLetter = deadLetterSettingsOf(this, this.#isOwnKeyDenied)
  }
}

export class StoredBinding implements Binding {
  readonly kind = 'binding'
  readonly key: string
  readonly source: Exchange
  readonly destination: Queue | Exchange
  readonly routingKey: string
  readonly revision: number
  readonly #arguments: string

  constructor(key: string, row: BindingRow, source: Exchange, destination: Queue | Exchange, revision: number) {
    this.key = key
    this.source = source
    this.destination = destination
    this.routingKey = row.routingKey
    this.revision = revision
    this.#arguments = row.arguments
  }

  get arguments(): FieldTable {
    return loadTable(this.#arguments)
  }
}
