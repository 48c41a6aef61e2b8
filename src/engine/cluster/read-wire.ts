// SPDX-License-Identifier: Apache-2.0
// Wire format of remote reads.
//
//   request := JSON of the parameters; a key as base64
//   answer  := length u32 | JSON {"value"?, "sizes"} | record batch *          as many as there are sizes, each of its bytes

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isCount, objectOf } from '#base/text/json-shape'
import type { KeyReadRequest, LogId, Position, ReadRequest, ReadResult } from '#contract/client/engine-client'
import { RecordBatch } from '#contract/record/record-batch'
import type { Range } from '../log/search/last-match.ts'

export const READ_CALL = {
  page: 'readPage',
  key: 'readKey',
  exactly: 'readExactly',
  time: 'readTime',
  all: 'readAll',
  packed: 'findPacked',
  match: 'findLastMatch',
} as const

export const encodeReadRequest = (request: object): Buffer => Buffer.from(JSON.stringify(request))

export const decodePageRequest = (bytes: Buffer): ReadRequest => parse(bytes) as ReadRequest

export const decodeAllRequest = (bytes: Buffer): { readonly log: LogId; readonly from: Position; readonly bytesMax: number } =>
  parse(bytes) as { readonly log: LogId; readonly from: Position; readonly bytesMax: number }

export const encodeKeyRequest = (request: KeyReadRequest): Buffer => encodeReadRequest({ ...request, key: request.key.toString('base64') })

export function decodeKeyRequest(bytes: Buffer): KeyReadRequest {
  const request = parse(bytes) as Omit<KeyReadRequest, 'key'> & { readonly key: string }
  return { ...request, key: Buffer.from(request.key, 'base64') }
}

export const decodePositionsRequest = (bytes: Buffer): { readonly log: LogId; readonly positions: readonly Position[] } =>
  parse(bytes) as { readonly log: LogId; readonly positions: readonly Position[] }

export const decodeTimeRequest = (bytes: Buffer): { readonly log: LogId; readonly timeMs: number; readonly filter?: string } =>
  parse(bytes) as { readonly log: LogId; readonly timeMs: number; readonly filter?: string }

/** JSON has no Infinity: it arrives as null. */
export function decodePackedRequest(bytes: Buffer): { readonly log: LogId; readonly timeMs: number; readonly from: Position } {
  const { log, timeMs, from } = parse(bytes) as { readonly log: LogId; readonly timeMs: number | null; readonly from: Position }
  return { log, timeMs: timeMs ?? Number.POSITIVE_INFINITY, from }
}

export const decodeMatchRequest = (bytes: Buffer): { readonly log: LogId; readonly filter: string; readonly range: Range } =>
  parse(bytes) as { readonly log: LogId; readonly filter: string; readonly range: Range }

export interface QueryRequest {
  readonly log: LogId
  readonly name: string
  readonly parameters: unknown
}

export const decodeQueryRequest = (bytes: Buffer): QueryRequest => parse(bytes) as QueryRequest

export const gatherPage = ({ batches, ...rest }: ReadResult): readonly Buffer[] => gatherBatches(batches, rest)

export const encodePage = (page: ReadResult): Buffer => Buffer.concat(gatherPage(page))

export function decodePage(bytes: Buffer): ReadResult {
  const { batches, value } = decodeBatches(bytes)
  if (!isPage(value)) throw malformed()
  return { ...(value as Omit<ReadResult, 'batches'>), batches }
}

export const encodeBatches = (batches: readonly RecordBatch[], value?: unknown): Buffer => Buffer.concat(gatherBatches(batches, value))

function gatherBatches(batches: readonly RecordBatch[], value: unknown): readonly Buffer[] {
  const head = Buffer.from(JSON.stringify({ value, sizes: batches.map((batch) => batch.bytes.length) }))
  const length = Buffer.allocUnsafe(4)
  length.writeUInt32BE(head.length)
  return [length, head, ...batches.map((batch) => batch.seal().bytes)]
}

/** Throws dataDamaged and dataVersion. */
export function decodeBatches(bytes: Buffer): { readonly batches: readonly RecordBatch[]; readonly value?: unknown } {
  if (bytes.length < 4) throw malformed()
  const headEnd = 4 + bytes.readUInt32BE()
  const { value, sizes } = parse(bytes.subarray(4, headEnd)) as { readonly value?: unknown; readonly sizes: readonly number[] }
  if (!Array.isArray(sizes) || !sizes.every(Number.isSafeInteger)) throw malformed()
  let end = headEnd
  const batches = sizes.map((size) => {
    end += size
    return RecordBatch.parse(bytes.subarray(end - size, end))
  })
  return { batches, value }
}

/** Every request, and the head of every answer, is a JSON object. */
function parse(bytes: Buffer): unknown {
  let parsed: unknown
  try {
    parsed = JSON.parse(bytes.toString())
  } catch {
    throw malformed()
  }
  if (typeof parsed !== 'object' || parsed === null) throw malformed()
  return parsed
}

const isPage = objectOf({ from: isCount, next: isCount })

const malformed = (): PlatformError => new PlatformError(ERROR_CODES.dataDamaged, 'malformed remote read frame')
