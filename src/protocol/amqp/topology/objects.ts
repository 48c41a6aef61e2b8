// SPDX-License-Identifier: Apache-2.0
// The in-memory form of rows. Field tables are decoded on demand, because a decoded table is larger than all the rest of a queue.
import type { QueueId } from '#contract/client/queue-client'
import { type FieldTable, stringOf } from '../codec/field-table.ts'
import { deadLetterSettingsOf, effectiveArguments, queueTypeOf, routingTypeOf } from './arguments.ts'
import type { Binding, DeadLetterSettings, Declaration, Exchange, ExclusiveOwner, Queue, QueueType, RoutingType } from './model.ts'
import { type BindingRow, type DeclaredRow, type ExchangeRow, loadTable, type QueueRow } from './rows.ts'

class Declared implements Declaration {
  readonly vhost: string
  readonly name: string
  readonly uid: number
  readonly isDurable: boolean
  readonly isAutoDelete: boolean
  readonly #row: DeclaredRow

  constructor(row: DeclaredRow) {
    this.vhost = row.vhost
    this.name = row.name
    this.uid = row.uid
    this.isDurable = row.isDurable
    this.isAutoDelete = row.isAutoDelete
    this.#row = row
  }

  get arguments(): FieldTable {
    return loadTable(this.#row.arguments)
  }

  get policy(): FieldTable | undefined {
    return this.#row.policy === undefined ? undefined : loadTable(this.#row.policy)
  }
}

export class StoredExchange extends Declared implements Exchange {
  readonly kind = 'exchange'
  readonly type: string
  readonly isInternal: boolean
  readonly routingType: RoutingType
  readonly alternateExchange: string | undefined

  constructor(row: ExchangeRow) {
    super(row)
    this.type = row.type
    this.isInternal = row.isInternal
    this.routingType = routingTypeOf(this) ?? 'direct'
    this.alternateExchange = stringOf(effectiveArguments(this).get('alternate-exchange'))
  }
}

export class StoredQueue extends Declared implements Queue {
  readonly kind = 'queue'
  readonly id: QueueId
  readonly type: QueueType
  readonly owner: ExclusiveOwner | undefined
  readonly isExclusive: boolean
  readonly isDeadLetterKeyDenied: boolean | undefined
  readonly deadLetter: DeadLetterSettings | undefined

  constructor(row: QueueRow) {
    super(row)
    const table = effectiveArguments(this)
    this.id = { log: row.log, uid: row.uid }
    this.type = queueTypeOf(table)
    this.owner = row.owner
    this.isExclusive = row.owner !== undefined
    this.isDeadLetterKeyDenied = row.isDeadLetterKeyDenied
    this.deadLetter = deadLetterSettingsOf(table)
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
