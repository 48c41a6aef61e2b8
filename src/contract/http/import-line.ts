// SPDX-License-Identifier: Apache-2.0
// Parses one line of an import. A stored message can have more properties or headers than a request body may have values, so a line that
// exceeds those limits is parsed without them, and they are added in slices.
import type * as z from 'zod'
import type { LoopShare } from '#base/async/loop-share'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { outlineJson } from '#base/text/json-outline'
import { PLAIN_MESSAGES } from './issue-message.ts'
import { DEPTH_MAX, readJson } from './json-body.ts'
import { fieldProblems, RequestProblem } from './route.ts'

/** For one header, or the rest of a line. JSON needs up to six times the size of a Kafka record, which is 1 MiB by default. */
const PART_BYTES_MAX = 8 * 1024 * 1024
/** Above MQTT's 65,535 user properties. Headers are encoded in one turn of the event loop. */
const HEADERS_MAX = 100_000
/** More than any line has at one level. */
const MEMBERS_MAX = 100
const OPEN_ARRAY = 0x5b

export interface LineForm<Line extends z.ZodType> {
  readonly line: Line
  /** Where a line has its properties or headers. */
  readonly headersPath: readonly string[]
  /** Adds them, from their JSON text, to a line that was parsed without them. Rejects with a PlatformError. */
  withHeaders(line: z.output<Line>, json: Buffer, field: string): Promise<z.output<Line>>
}

/** Rejects with RequestProblem or tooLarge. */
export async function parseLine<Line extends z.ZodType>(json: Buffer, form: LineForm<Line>, share: LoopShare): Promise<z.output<Line>> {
  try {
    return validated(form.line, await readJson(json, share, 'payload'), 'body')
  } catch (error) {
    if (!isPlatformError(error, ERROR_CODES.tooLarge)) throw error
  }
  const parseRest = async (rest: Buffer) =>
    validated(form.line, await readJson(rest, share, 'payload', { bytesMax: PART_BYTES_MAX }), 'body')
  const span = await locate(json, form.headersPath, share)
  if (span === undefined) return await parseRest(json)
  const { start, end } = span
  const empty = Buffer.from(json[start] === OPEN_ARRAY ? '[]' : '{}')
  const line = await parseRest(Buffer.concat([json.subarray(0, start), empty, json.subarray(end)]))
  return await form.withHeaders(line, json.subarray(start, end), ['body', ...form.headersPath].join('.'))
}

/** Validates each element of a JSON array separately, and yields to the event loop between them. */
export async function parseHeaderList<Header extends z.ZodType>(
  json: Buffer,
  header: Header,
  field: string,
  share: LoopShare,
): Promise<z.output<Header>[]> {
  const outline = await outlineJson(json, { depthMax: DEPTH_MAX, membersMax: HEADERS_MAX }, share)
  if (outline.kind !== 'valid' || !outline.isArray) throw new RequestProblem([{ field, message: 'expected an array' }])
  if (outline.memberCount > HEADERS_MAX)
    throw new PlatformError(ERROR_CODES.tooLarge, `${field}: expected at most ${HEADERS_MAX} entries, not ${outline.memberCount}`)
  const headers: z.output<Header>[] = []
  for (const [at, { start, end }] of outline.members.entries()) {
    await share.enter()
    headers.push(
      validated(header, await readJson(json.subarray(start, end), share, undefined, { bytesMax: PART_BYTES_MAX }), `${field}.${at}`),
    )
  }
  return headers
}

function validated<Schema extends z.ZodType>(schema: Schema, value: unknown, field: string): z.output<Schema> {
  const parsed = schema.safeParse(value, PLAIN_MESSAGES)
  if (!parsed.success) throw new RequestProblem(fieldProblems(field, parsed.error))
  return parsed.data
}

async function locate(json: Buffer, path: readonly string[], share: LoopShare) {
  let span = { start: 0, end: json.length }
  for (const key of path) {
    const outline = await outlineJson(json.subarray(span.start, span.end), { depthMax: DEPTH_MAX, membersMax: MEMBERS_MAX }, share)
    const quoted = Buffer.from(`"${key}"`)
    const member = outline.kind === 'valid' ? outline.members.findLast(({ name }) => name?.equals(quoted)) : undefined
    if (member === undefined) return undefined
    span = { start: span.start + member.start, end: span.start + member.end }
  }
  return span
}
