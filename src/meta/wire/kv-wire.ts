// SPDX-License-Identifier: Apache-2.0
// Method names of the MetaKv service, and conversions for the messages of meta.proto that differ from the client types.
import type {
  KvAction,
  KvActionResult,
  KvAttempt,
  KvCompare,
  KvEvent,
  KvRangeRequest,
  KvTransaction,
  KvTransactionReply,
  KvWatchMessage,
  KvWatchRequest,
} from '#contract/client/kv-client'
import * as proto from '#contract/proto/generated/meta'
import { type MessageInit, unknownValue } from '#contract/proto/message-codec'

export const KV_SERVICE = 'MetaKv'
export const KV_METHOD = Object.freeze({ get: 'get', range: 'range', transact: 'transact', openSession: 'openSession', watch: 'watch' })

const ACTION = { get: 1, put: 2, delete: 3, deleteSpan: 4 } as const
const RESULT = { get: 1, put: 2, delete: 3 } as const
const EVENT = { put: 1, delete: 2 } as const
const WATCH = { events: 1, progress: 2, compacted: 3 } as const

export interface RangeRequest {
  readonly request: KvRangeRequest
  readonly stale: boolean
}

export interface TransactRequest {
  readonly transaction: KvTransaction
  readonly attempt: KvAttempt | undefined
}

export const encodeRangeRequest = ({ request, stale }: RangeRequest): Buffer => proto.RangeRequest.encode({ ...request, stale })

export function decodeRangeRequest(message: Buffer): RangeRequest {
  const { limit, stale, ...span } = proto.RangeRequest.decode(message)
  return { request: limit === 0 ? span : { ...span, limit }, stale }
}

export const encodeTransactRequest = ({ transaction: { compares, success, failure }, attempt }: TransactRequest): Buffer =>
  proto.TransactRequest.encode({ compares, success: success.map(actionToProto), failure: failure.map(actionToProto), ...attempt })

export function decodeTransactRequest(message: Buffer): TransactRequest {
  const { compares, success, failure, session, sequence } = proto.TransactRequest.decode(message)
  return {
    transaction: { compares: compares.map(compareFromProto), success: success.map(actionFromProto), failure: failure.map(actionFromProto) },
    attempt: session === 0 ? undefined : { session, sequence },
  }
}

export const encodeTransactReply = (reply: KvTransactionReply): Buffer =>
  proto.TransactReply.encode({ ...reply, results: reply.results.map((result) => ({ ...result, kind: RESULT[result.kind] })) })

export function decodeTransactReply(message: Buffer): KvTransactionReply {
  const reply = proto.TransactReply.decode(message)
  return { ...reply, results: reply.results.map(resultFromProto) }
}

export function decodeWatchRequest(message: Buffer): KvWatchRequest {
  const { fromRevision, ...request } = proto.WatchRequest.decode(message)
  return fromRevision === 0 ? request : { ...request, fromRevision }
}

export const encodeWatchMessage = (message: KvWatchMessage): Buffer =>
  proto.WatchMessage.encode({
    kind: WATCH[message.kind],
    revision: message.kind === 'compacted' ? message.firstRevision : message.revision,
    events: message.kind === 'events' ? message.events.map((event) => ({ ...event, kind: EVENT[event.kind] })) : [],
  })

export function decodeWatchMessage(message: Buffer): KvWatchMessage {
  const { kind, revision, events } = proto.WatchMessage.decode(message)
  if (kind === WATCH.events) return { kind: 'events', revision, events: events.map(eventFromProto) }
  if (kind === WATCH.progress) return { kind: 'progress', revision }
  if (kind === WATCH.compacted) return { kind: 'compacted', firstRevision: revision }
  throw unknownValue('watch message kind', kind)
}

const compareFromProto = ({ key, value, revision = 0 }: proto.Compare): KvCompare =>
  value === undefined ? { kind: 'revision', key, revision } : { kind: 'value', key, value }

function actionToProto(action: KvAction): MessageInit<proto.Action> {
  const kind = ACTION[action.kind]
  return action.kind === 'deleteSpan' ? { kind, key: action.span.gte, lt: action.span.lt } : { ...action, kind }
}

function actionFromProto({ kind, key, value, lt }: proto.Action): KvAction {
  if (kind === ACTION.get) return { kind: 'get', key }
  if (kind === ACTION.put) return { kind: 'put', key, value }
  if (kind === ACTION.delete) return { kind: 'delete', key }
  if (kind === ACTION.deleteSpan) return { kind: 'deleteSpan', span: { gte: key, lt } }
  throw unknownValue('action kind', kind)
}

function resultFromProto({ kind, item, deleted }: proto.ActionResult): KvActionResult {
  if (kind === RESULT.get) return { kind: 'get', item }
  if (kind === RESULT.put) return { kind: 'put' }
  if (kind === RESULT.delete) return { kind: 'delete', deleted }
  throw unknownValue('result kind', kind)
}

function eventFromProto({ kind, item, previous }: proto.Event): KvEvent {
  if (kind !== EVENT.put && kind !== EVENT.delete) throw unknownValue('event kind', kind)
  return { kind: kind === EVENT.put ? 'put' : 'delete', item, previous }
}
