// SPDX-License-Identifier: Apache-2.0
// The stored form of the topology: the entries of the cluster table 'amqp'.
//
//   'a' uid             marks an auto-delete exchange as used, and orders any exchange's deletion against new bindings
//   'b' hash            a binding, keyed by everything that identifies it
//   'e' [vhost, name]   an exchange
//   'q' [vhost, name]   a queue
//
// The table is loaded in key order, and later pages can be newer. With this order, a loaded marker implies that its bindings are loaded,
// and a loaded binding that its ends are.
import type { Hashing } from '#base/port/hashing'
import { isBoolean, isCount, isString, objectOf, optional, unionOf } from '#base/text/json-shape'
import { decodeTable, EMPTY_TABLE, encodeTable, type FieldTable } from '../codec/field-table.ts'
import { canonicalTable } from './canonical-field.ts'
import type { Binding, BindingDeclaration, Declaration, Exchange, ExclusiveOwner } from './model.ts'

export const TABLE_NAME = 'amqp'

/** Field tables are in base64. */
export interface DeclaredRow {
  readonly vhost: string
  readonly name: string
  readonly uid: number
  readonly isDurable: boolean
  readonly isAutoDelete: boolean
  readonly arguments: string
  readonly policy?: string | undefined
}

export interface ExchangeRow extends DeclaredRow {
  readonly kind: 'exchange'
  readonly type: string
  readonly isInternal: boolean
}

export interface QueueRow extends DeclaredRow {
  readonly kind: 'queue'
  readonly log: number
  readonly owner?: ExclusiveOwner | undefined
  readonly isDeadLetterKeyDenied?: boolean | undefined
  /** The conditional deletions in progress. If there are any, the log may have dropped the queue on purpose. */
  readonly deletions?: number | undefined
}

/** Names the uids of its ends, so it never applies to an exchange or a queue that is declared again. */
export interface BindingRow extends Omit<BindingDeclaration, 'arguments'> {
  readonly kind: 'binding'
  readonly sourceUid: number
  readonly destinationUid: number
  readonly arguments: string
}

export type Row = ExchangeRow | QueueRow | BindingRow | { readonly kind: 'marker' }

const DECLARED = {
  vhost: isString,
  name: isString,
  uid: isCount,
  isDurable: isBoolean,
  isAutoDelete: isBoolean,
  arguments: isString,
  policy: optional(isString),
}

const isRow = unionOf<Row['kind']>('kind', {
  exchange: { ...DECLARED, type: isString, isInternal: isBoolean },
  queue: {
    ...DECLARED,
    log: isCount,
    owner: optional(objectOf({ node: isCount, bootEpoch: isCount, connection: isCount })),
    isDeadLetterKeyDenied: optional(isBoolean),
    deletions: optional(isCount),
  },
  binding: {
    vhost: isString,
    source: isString,
    sourceUid: isCount,
    destinationKind: (kind) => kind === 'queue' || kind === 'exchange',
    destination: isString,
    destinationUid: isCount,
    routingKey: isString,
    arguments: isString,
  },
  marker: {},
})

export const readRow = (value: unknown): Row | undefined => (isRow(value) ? (value as Row) : undefined)

export const keyOf = ({ kind, vhost, name }: Pick<ExchangeRow | QueueRow, 'kind' | 'vhost' | 'name'>): string =>
  (kind === 'exchange' ? 'e' : 'q') + JSON.stringify([vhost, name])

export const markerKeyOf = ({ uid }: Exchange): string => `a${uid}`

export type NewBinding = Omit<Binding, 'kind' | 'key' | 'revision'>

export function bindingKeyOf(hashing: Hashing, { source, destination, routingKey, arguments: table }: NewBinding): string {
  const identity = [keyOf(source), source.uid, keyOf(destination), destination.uid, routingKey, canonicalTable(table)]
  return `b${hashing.hash('sha256', Buffer.from(JSON.stringify(identity))).toString('base64url', 0, 18)}`
}

export const bindingRowOf = ({ source, destination, routingKey, arguments: table }: NewBinding): BindingRow => ({
  kind: 'binding',
  vhost: source.vhost,
  source: source.name,
  sourceUid: source.uid,
  destinationKind: destination.kind,
  destination: destination.name,
  destinationUid: destination.uid,
  routingKey,
  arguments: storeTable(table),
})

export function declaredRowOf({ vhost, name, isDurable, isAutoDelete, arguments: table, policy }: Declaration, uid: number): DeclaredRow {
  return { vhost, name, uid, isDurable, isAutoDelete, arguments: storeTable(table), policy: policy && storeTable(policy) }
}

const storeTable = (table: FieldTable): string => (table.size === 0 ? '' : encodeTable(table).toString('base64'))

export const loadTable = (text: string): FieldTable => (text === '' ? EMPTY_TABLE : decodeTable(Buffer.from(text, 'base64')))
