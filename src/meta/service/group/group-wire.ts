// SPDX-License-Identifier: Apache-2.0
// Frames of the stream between a client of meta groups and a host. Fields follow a version byte, as in stored values.
//
//   request  := kind-u8 id-u64 group-u32 term-u64 arguments
//   response := 'status'-u8 group-u32 term-u64 epoch-u64 retained-count-u64 retained-bytes-u64
//             | 'result'-u8 id-u64 is-last-u8 blob         a result is the concatenation of its frames
//             | 'failure'-u8 id-u64 code-u16 text

import { assertNever } from '#base/assert'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvRange } from '#base/port/kv'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { FieldReader } from '../../codec/field-reader.ts'
import { FieldWriter } from '../../codec/field-writer.ts'
import type { Page, RetainedSearch, StateCounters } from './group-access.ts'

export const GROUP_SERVICE = 'MetaGroups'
export const GROUP_METHOD = 'Connect'

/** The most keys or pairs that one query may ask for. */
export const QUERY_ITEMS_MAX = 1000
/** The term in the status of a group that the host no longer leads. */
export const NOT_LEADING = 0

const VERSION = 1
/** Numbers are part of the protocol: append only. */
const REQUEST = { propose: 1, barrier: 2, get: 3, scan: 4, retained: 5, tenantRetained: 6 } as const
const RESPONSE = { status: 1, result: 2, failure: 3 } as const

/** Answered with a page. That of `get` has the keys that exist, in the order given. */
export type Query =
  | { readonly kind: 'get'; readonly keys: readonly Buffer[] }
  | { readonly kind: 'scan'; readonly range: Required<KvRange> }
  | { readonly kind: 'retained'; readonly search: RetainedSearch }

export type Operation = Query | { readonly kind: 'propose'; readonly data: Buffer } | { readonly kind: 'barrier' }

export interface GroupRequest {
  readonly id: number
  readonly group: number
  /** The host refuses the request unless it leads the group in this term. */
  readonly term: number
  readonly operation: Operation
}

export interface LeaderStatus {
  readonly kind: 'status'
  readonly group: number
  readonly term: number
  readonly counters: StateCounters
}

export type GroupResponse =
  | LeaderStatus
  | { readonly kind: 'result'; readonly id: number; readonly isLast: boolean; readonly bytes: Buffer }
  | { readonly kind: 'failure'; readonly id: number; readonly error: PlatformError }

export function encodeRequest({ id, group, term, operation }: GroupRequest): Buffer {
  const tenant = operation.kind === 'retained' ? operation.search.tenant : DEFAULT_TENANT
  const kind = tenant === DEFAULT_TENANT ? REQUEST[operation.kind] : REQUEST.tenantRetained
  const writer = new FieldWriter(VERSION).uint8(kind).uint64(id).uint32(group).uint64(term)
  switch (operation.kind) {
    case 'propose':
      return writer.blob(operation.data).take()
    case 'barrier':
      return writer.take()
    case 'get':
      writer.uint32(operation.keys.length)
      for (const key of operation.keys) writer.blob(key)
      return writer.take()
    case 'scan': {
      const { gte, lt, reverse, limit } = operation.range
      return writer.blob(gte).blob(lt).flag(reverse).uint32(limit).take()
    }
    case 'retained': {
      const { filter, after, count, nowMs, readsBodies } = operation.search
      if (kind === REQUEST.tenantRetained) writer.uint32(tenant)
      writer.text(filter).optionalBlob(after === undefined ? undefined : Buffer.from(after))
      return writer.uint32(count).uint64(Math.floor(nowMs)).flag(readsBodies).take()
    }
    default:
      return assertNever(operation)
  }
}

export const decodeRequest = (frame: Buffer): GroupRequest =>
  decode(frame, (reader) => {
    const kind = reader.uint8()
    return { id: reader.uint64(), group: reader.uint32(), term: reader.uint64(), operation: readOperation(kind, reader) }
  })

function readOperation(kind: number, reader: FieldReader): Operation {
  switch (kind) {
    case REQUEST.propose:
      return { kind: 'propose', data: reader.blob() }
    case REQUEST.barrier:
      return { kind: 'barrier' }
    case REQUEST.get:
      return { kind: 'get', keys: reader.list(readCount(reader), () => reader.blob()) }
    case REQUEST.scan:
      return { kind: 'scan', range: { gte: reader.blob(), lt: reader.blob(), reverse: reader.flag(), limit: readCount(reader) } }
    case REQUEST.retained:
    case REQUEST.tenantRetained: {
      const tenant = kind === REQUEST.retained ? DEFAULT_TENANT : reader.uint32()
      const [filter, after] = [reader.text(), reader.optionalBlob()?.toString()]
      return {
        kind: 'retained',
        search: { tenant, filter, after, count: readCount(reader), nowMs: reader.uint64(), readsBodies: reader.flag() },
      }
    }
    default:
      throw malformedFrame()
  }
}

function readCount(reader: FieldReader): number {
  const count = reader.uint32()
  if (count === 0 || count > QUERY_ITEMS_MAX) throw malformedFrame()
  return count
}

export function encodeResponse(response: GroupResponse): Buffer {
  const writer = new FieldWriter(VERSION).uint8(RESPONSE[response.kind])
  switch (response.kind) {
    case 'status': {
      const { epoch, retainedCount, retainedBytes } = response.counters
      return writer.uint32(response.group).uint64(response.term).uint64(epoch).uint64(retainedCount).uint64(retainedBytes).take()
    }
    case 'result':
      return writer.uint64(response.id).flag(response.isLast).blob(response.bytes).take()
    case 'failure':
      return writer.uint64(response.id).uint16(response.error.code.number).text(response.error.message).take()
    default:
      return assertNever(response)
  }
}

export const decodeResponse = (frame: Buffer): GroupResponse => decode(frame, readResponse)

function readResponse(reader: FieldReader): GroupResponse {
  switch (reader.uint8()) {
    case RESPONSE.status: {
      const [group, term] = [reader.uint32(), reader.uint64()]
      const counters = { epoch: reader.uint64(), retainedCount: reader.uint64(), retainedBytes: reader.uint64() }
      return { kind: 'status', group, term, counters }
    }
    case RESPONSE.result:
      return { kind: 'result', id: reader.uint64(), isLast: reader.flag(), bytes: reader.blob() }
    case RESPONSE.failure: {
      const [id, number] = [reader.uint64(), reader.uint16()]
      const code = Object.values(ERROR_CODES).find((known) => known.number === number) ?? ERROR_CODES.outcomeUnknown
      return { kind: 'failure', id, error: new PlatformError(code, reader.text()) }
    }
    default:
      throw malformedFrame()
  }
}

export function encodePage({ pairs, isLast }: Page): Buffer {
  const writer = new FieldWriter(VERSION).flag(isLast).uint32(pairs.length)
  for (const { key, value } of pairs) writer.blob(key).blob(value)
  return writer.take()
}

export const decodePage = (bytes: Buffer): Page =>
  decode(bytes, (reader) => {
    const isLast = reader.flag()
    const pairs = reader.list(reader.uint32(), () => ({ key: reader.blob(), value: reader.blob() }))
    if (!isLast && pairs.length === 0) throw malformedFrame()
    return { pairs, isLast }
  })

/** Replaces the reader's errors, which blame the data directory. */
function decode<T>(bytes: Buffer, read: (reader: FieldReader) => T): T {
  try {
    const reader = new FieldReader(bytes, VERSION, 'a frame')
    const value = read(reader)
    reader.end()
    return value
  } catch (error) {
    throw isPlatformError(error) ? malformedFrame() : error
  }
}

export const malformedFrame = (): PlatformError => new PlatformError(ERROR_CODES.invalid, `malformed frame on a ${GROUP_SERVICE} stream`)

/** The error of a request that had no effect and may be retried. */
export const noLeader = (group: number): PlatformError =>
  new PlatformError(ERROR_CODES.notLeader, `raft group ${group} has no reachable leader; try again`, { detail: { group } })
