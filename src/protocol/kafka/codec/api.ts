// SPDX-License-Identifier: Apache-2.0
// Defines a Kafka API (a request and its response) and its framing.
//
//   request  := size i32 | key i16 | version i16 | correlation id i32 | client id (length i16, UTF-8) | tags? | body
//   response := size i32 | correlation id i32 | tags? | body                       tags: in flexible versions

import { must } from '#base/assert'
import type { Sliced } from '#base/async/slicer'
import { type Field, type ReadShape, type Shape, struct, type WrittenShape } from './field.ts'
import { ELEMENTS_MAX, WireReader } from './wire-reader.ts'
import { WireWriter } from './wire-writer.ts'

export interface ApiRange {
  readonly name: string
  readonly key: number
  /** Minimum and maximum supported version. */
  readonly versions: readonly [number, number]
  /** Overrides the minimum in ApiVersions, for clients that infer features from it. */
  readonly advertisedFrom?: number
  /** Absent when no version is flexible. */
  readonly flexibleFrom?: number
  /** A lower limit on a request's total array elements, for APIs whose elements are expensive. */
  readonly elementsMax?: number
}

export interface Api<Request extends Shape = Shape, Response extends Shape = Shape> extends ApiRange {
  readonly request: Field<ReadShape<Request>, WrittenShape<Request>>
  readonly response: Field<ReadShape<Response>, WrittenShape<Response>>
}

export type RequestOf<A extends { readonly request: { readonly read: (reader: WireReader) => unknown } }> = ReturnType<A['request']['read']>
export type ResponseOf<A extends { readonly response: { readonly write: (writer: WireWriter, value: never) => void } }> = Parameters<
  A['response']['write']
>[1]

export const api = <Request extends Shape, Response extends Shape>(
  range: ApiRange,
  request: Request,
  response: Response,
): Api<Request, Response> => ({ ...range, request: struct(request), response: struct(response) })

export interface RequestHeader {
  readonly key: number
  readonly version: number
  readonly correlationId: number
  /** Empty when the client gave none. */
  readonly clientId: string
}

/** The ApiVersions response header is never flexible: the client reads it before versions are negotiated. */
export const API_VERSIONS_KEY = 18

export const isFlexible = ({ flexibleFrom }: ApiRange, version: number): boolean => flexibleFrom !== undefined && version >= flexibleFrom

/** `frame` excludes the size prefix. Leaves the reader after the client id. Throws invalid. */
export function readHeader(frame: Buffer): { readonly header: RequestHeader; readonly reader: WireReader } {
  const reader = new WireReader(frame)
  const header = { key: reader.int16(), version: reader.int16(), correlationId: reader.int32(), clientId: reader.string() ?? '' }
  return { header, reader }
}

/** Throws invalid and tooLarge. */
export function readRequest<Request extends Shape, Response extends Shape>(
  kind: Api<Request, Response>,
  version: number,
  reader: WireReader,
): ReadShape<Request> {
  reader.version = version
  reader.isFlexible = isFlexible(kind, version)
  reader.elementsMax = kind.elementsMax ?? ELEMENTS_MAX
  reader.skipTags()
  return kind.request.read(reader)
}

type ResponseHeader = Pick<RequestHeader, 'version' | 'correlationId'>

/** The whole frame, in pieces. */
export function writeResponse<Request extends Shape, Response extends Shape>(
  kind: Api<Request, Response>,
  header: ResponseHeader,
  response: WrittenShape<Response>,
): readonly Buffer[] {
  const writer = beginResponse(kind, header)
  kind.response.write(writer, response)
  return finishFrame(writer)
}

/** `writeResponse` for large responses. */
export function* writeResponseSliced(kind: Api, header: ResponseHeader, response: WrittenShape<Shape>): Sliced<readonly Buffer[]> {
  yield
  const writer = beginResponse(kind, header)
  yield* must(kind.response.writeSliced, 'a response is a structure')(writer, response)
  return finishFrame(writer)
}

function beginResponse(kind: ApiRange, { version, correlationId }: ResponseHeader): WireWriter {
  const writer = new WireWriter()
  writer.version = version
  writer.isFlexible = isFlexible(kind, version)
  writer.int32(0)
  writer.int32(correlationId)
  if (kind.key !== API_VERSIONS_KEY) writer.noTags()
  return writer
}

/** The whole frame, in pieces. */
export function writeRequest<Request extends Shape, Response extends Shape>(
  kind: Api<Request, Response>,
  { version, correlationId, clientId }: Omit<RequestHeader, 'key'>,
  request: WrittenShape<Request>,
): readonly Buffer[] {
  const writer = new WireWriter()
  writer.int32(0)
  writer.int16(kind.key)
  writer.int16(version)
  writer.int32(correlationId)
  writer.string(clientId)
  writer.version = version
  writer.isFlexible = isFlexible(kind, version)
  writer.noTags()
  kind.request.write(writer, request)
  return finishFrame(writer)
}

/** The metadata of a large cluster has about ten elements for each partition. */
const RESPONSE_ELEMENTS_MAX = 4_000_000

/** `frame` excludes the size prefix, and so begins with the correlation id. Throws invalid and tooLarge. */
export function readResponse<Request extends Shape, Response extends Shape>(
  kind: Api<Request, Response>,
  version: number,
  frame: Buffer,
): ReadShape<Response> {
  const reader = new WireReader(frame, 4)
  reader.version = version
  reader.isFlexible = isFlexible(kind, version)
  reader.elementsMax = RESPONSE_ELEMENTS_MAX
  if (kind.key !== API_VERSIONS_KEY) reader.skipTags()
  return kind.response.read(reader)
}

function finishFrame(writer: WireWriter): readonly Buffer[] {
  const pieces = writer.finish()
  pieces[0]?.writeInt32BE(writer.size - 4, 0)
  return pieces
}
