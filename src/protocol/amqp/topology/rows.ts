// SPDX-License-Identifier: Apache-2.0
// The stored form of the topology: the entries of the cluster table 'amqp'.
//
//   'a' uid             marks an auto-delete exchange as used, and orders any exchange's deletion against new bindings
//   'b' hash            a binding, keyed by everything that identifies it
//   'e' [vhost, name]   an exchange
//   'o' [vhost, name]   an operator policy
//   'p' [vhost, name]   a policy
//   'q' [vhost, name]   a queue
//   'v' name            a virtual host
//
// The table is loaded in key order, and later pages can be newer. With this order, a loaded marker implies that its bindings are loaded,
// and a loaded binding that its ends are.
import type { Hashing } from '#base/port/hashing'
import { arrayOf, isBoolean, isCount, isString, objectOf, optional, unionOf } from '#base/text/json-shape'
import type { BrokerIdentity } from '#contract/record/session'
import { decodeTable, EMPTY_TABLE, encodeTable, type FieldTable } from '../codec/field-table.ts'
import { canonicalTable } from './canonical-field.ts'
import {
  type Binding,
  type BindingDeclaration,
  type Declaration,
  type Exchange,
  type ExclusiveOwner,
  QUEUE_TYPES,
  type QueueType,
} from './model.ts'
import { APPLY_TO, type PolicyDeclaration, type PolicyKind } from './policy-model.ts'

export const TABLE_NAME = 'amqp'

/** Field tables are in base64. */
export interface DeclaredRow {
  readonly vhost: string
  readonly name: string
  readonly uid: number
  readonly isDurable: boolean
  readonly isAutoDelete: boolean
  readonly arguments: string
  /** Fixed arguments from the policies of an imported file. Absent in new rows. */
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
  /** Set for a memory queue. Needs the feature `memoryQueues`. */
  readonly home?: BrokerIdentity | undefined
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

export interface PolicyRow extends Omit<PolicyDeclaration, 'definition'> {
  readonly kind: PolicyKind
  readonly definition: string
}

export interface VhostRow {
  readonly kind: 'vhost'
  readonly name: string
  /** Changes when a deletion starts. */
  readonly uid: number
  /** 'configured': the row only has the properties of a virtual host that exists while a node's configuration lists it. */
  readonly state: 'created' | 'configured' | 'deleting'
  readonly description: string
  readonly tags: readonly string[]
  readonly defaultQueueType?: QueueType | undefined
}

export interface MarkerRow {
  readonly kind: 'marker'
  /** When an auto-delete exchange was declared again, if it has got no binding since. */
  readonly declaredMs?: number
}

export type Row = ExchangeRow | QueueRow | BindingRow | PolicyRow | VhostRow | MarkerRow

const DECLARED = {
  vhost: isString,
  name: isString,
  uid: isCount,
  isDurable: isBoolean,
  isAutoDelete: isBoolean,
  arguments: isString,
  policy: optional(isString),
}

const isOneOf =
  (values: readonly unknown[]) =>
  (value: unknown): boolean =>
    values.includes(value)

const POLICY = {
  vhost: isString,
  name: isString,
  pattern: isString,
  applyTo: isOneOf(APPLY_TO),
  priority: Number.isFinite,
  definition: isString,
  isDeadLetterKeyDenied: optional(isBoolean),
}

const isRow = unionOf<Row['kind']>('kind', {
  exchange: { ...DECLARED, type: isString, isInternal: isBoolean },
  queue: {
    ...DECLARED,
    log: isCount,
    home: optional(objectOf({ node: isCount, bootEpoch: isCount })),
    owner: optional(objectOf({ node: isCount, bootEpoch: isCount, connection: isCount })),
    isDeadLetterKeyDenied: optional(isBoolean),
    deletions: optional(isCount),
  },
  binding: {
    vhost: isString,
    source: isString,
    sourceUid: isCount,
    destinationKind: isOneOf(['queue', 'exchange']),
    destination: isString,
    destinationUid: isCount,
    routingKey: isString,
    arguments: isString,
  },
  marker: { declaredMs: optional(isCount) },
  policy: POLICY,
  operatorPolicy: POLICY,
  vhost: {
    name: isString,
    uid: isCount,
    state: isOneOf(['created', 'configured', 'deleting']),
    description: isString,
    tags: arrayOf(isString),
    defaultQueueType: optional(isOneOf(QUEUE_TYPES)),
  },
})

export const readRow = (value: unknown): Row | undefined => (isRow(value) ? (value as Row) : undefined)

export const keyOf = ({ kind, vhost, name }: Pick<ExchangeRow | QueueRow, 'kind' | 'vhost' | 'name'>): string =>
  (kind === 'exchange' ? 'e' : 'q') + JSON.stringify([vhost, name])

export const policyKeyOf = ({ kind, vhost, name }: Pick<PolicyRow, 'kind' | 'vhost' | 'name'>): string =>
  (kind === 'policy' ? 'p' : 'o') + JSON.stringify([vhost, name])

export const vhostKeyOf = (name: string): string => `v${name}`

/** Undefined for the key of any other row. */
export const vhostOfKey = (key: string): string | undefined => (key.startsWith('v') ? key.slice(1) : undefined)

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

export function declaredRowOf({ vhost, name, isDurable, isAutoDelete, arguments: table }: Declaration, uid: number): DeclaredRow {
  return { vhost, name, uid, isDurable, isAutoDelete, arguments: storeTable(table) }
}

export const storeTable = (table: FieldTable): string => (table.size === 0 ? '' : encodeTable(table).toString('base64'))

export const loadTable = (text: string): FieldTable => (text === '' ? EMPTY_TABLE : decodeTable(Buffer.from(text, 'base64')))
