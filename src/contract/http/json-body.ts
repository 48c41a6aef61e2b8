// SPDX-License-Identifier: Apache-2.0
// JSON bodies of requests and responses, with bounded work in each turn of the event loop (D-965).

import type { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { isJsonObject } from '#base/text/json'
import { outlineJson, SLICE_BYTES } from '#base/text/json-outline'
import { decodeUtf8 } from '#base/text/utf8'
import { parseValue, stringifyValue } from '#base/value/json'
import { RequestProblem } from './route.ts'

// Schema validation is synchronous and recursive, and reports every error. These three limits bound that work.
export const BODY_BYTES_MAX = 1024 * 1024
export const DEPTH_MAX = 100
const VALUES_MAX = 10_000
/** Every number beyond the safe integers has 16 digits in a row, or an exponent. */
const LARGE_NUMBER = /\d{16}|\d[eE]\+?\d/
const NULL = Buffer.from('null')

interface ReadOptions {
  readonly keepsExactNumbers?: boolean
  readonly bytesMax?: number
  readonly valuesMax?: number
}

/**
 * Ignores the content type: tools that send JSON often call it something else. The member with the ASCII name `verbatim` is returned as a Buffer of its JSON text, and
 * only the limit on depth applies to it. Numbers that a double cannot hold are refused, or else become the exact numbers
 * of `base/value`. Rejects with RequestProblem or tooLarge.
 */
export async function readJson(
  bytes: Buffer,
  share: LoopShare,
  verbatim?: string,
  { keepsExactNumbers = false, bytesMax = BODY_BYTES_MAX, valuesMax = VALUES_MAX }: ReadOptions = {},
): Promise<unknown> {
  const parse = keepsExactNumbers ? parseExactly : parsePlainly
  if (bytes.length === 0) return undefined
  const outline = await outlineJson(bytes, { depthMax: DEPTH_MAX, membersMax: verbatim === undefined ? 0 : valuesMax }, share)
  if (outline.kind !== 'valid') throw problem(outline.reason)
  const quoted = `"${verbatim}"`
  const member = outline.members.findLast(({ name }) => name?.length === quoted.length && name.toString() === quoted)
  const { start = 0, end = 0, valueCount = 0 } = member ?? {}
  if (outline.valueCount - valueCount > valuesMax) throw tooLarge(`${valuesMax} JSON values`, verbatim)
  if (bytes.length - (end - start) > bytesMax) throw tooLarge(`${bytesMax} bytes`, verbatim)
  if (member === undefined || verbatim === undefined) return parse(bytes)
  const others = parse(Buffer.concat([bytes.subarray(0, start), NULL, bytes.subarray(end)]))
  return { ...(others as object), [verbatim]: bytes.subarray(start, end) }
}

function parseExactly(json: Buffer): unknown {
  const parsed = parseValue(json)
  if ('error' in parsed) throw problem(parsed.error)
  return parsed.value
}

function parsePlainly(json: Buffer): unknown {
  const text = decodeUtf8(json)
  if (text === undefined) throw problem('expected JSON in UTF-8')
  // Trimming removes a byte order mark. A reviver makes parsing five times slower.
  if (!LARGE_NUMBER.test(text)) return JSON.parse(text.trimStart())
  return JSON.parse(text.trimStart(), (name, value: unknown) => {
    if (typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER)
      throw problem(`the number at '${name}' is beyond ${Number.MAX_SAFE_INTEGER} and would be rounded: send it as a string`)
    return value
  })
}

const problem = (message: string): RequestProblem => new RequestProblem([{ field: 'body', message }])

const tooLarge = (limit: string, verbatim: string | undefined): PlatformError =>
  new PlatformError(
    ERROR_CODES.tooLarge,
    `the request body is limited to ${limit}${verbatim === undefined ? '' : ` besides '${verbatim}'`}`,
  )

/** The body of a response. A long list (`data`) is streamed, so that its text is never built at once. */
export function writeJson(reply: unknown, share: LoopShare): string | ReadableStream<Uint8Array> {
  if (!isJsonObject(reply)) return stringifyValue(reply)
  const { data, ...others } = reply
  if (!Array.isArray(data)) return stringifyValue(reply)
  const slices = listSlices(data, others)
  const first = slices.next()
  if (first.done === true) return first.value
  return new ReadableStream({
    start: (controller) => controller.enqueue(Buffer.from(first.value)),
    pull: async (controller) => {
      await share.enter()
      const { value, done } = slices.next()
      controller.enqueue(Buffer.from(value))
      if (done === true) controller.close()
    },
  })
}

function* listSlices(data: readonly unknown[], others: object): Generator<string, string> {
  let text = '{"data":['
  for (const [at, entry] of data.entries()) {
    text += (at === 0 ? '' : ',') + stringifyValue(entry)
    if (text.length < SLICE_BYTES) continue
    yield text
    text = ''
  }
  const rest = stringifyValue(others)
  return `${text}]${rest === '{}' ? '' : ','}${rest.slice(1)}`
}
