// SPDX-License-Identifier: Apache-2.0
// Responses, with the status codes and the error format of RabbitMQ.
import { isPlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import { stringifyValue } from '#base/value/json'
import { AmqpError } from '../codec/amqp-error.ts'

const HEADERS = {
  'cache-control': 'no-store',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
  'cross-origin-resource-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
}

/** RabbitMQ answers these with 400. */
const BAD_REQUESTS: readonly ErrorCode[] = [ERROR_CODES.invalid, ERROR_CODES.configInvalid, ERROR_CODES.conflict]

type HeaderValues = Readonly<Record<string, string>>

export class Refusal extends Error {
  override readonly name = 'Refusal'
  readonly status: number
  /** The `error` of the body. The message is its `reason`. */
  readonly error: string
  readonly headers: HeaderValues
  /** The cause, where `reason` is one of RabbitMQ's fixed texts, which clients compare. */
  readonly detail: string | undefined

  constructor(status: number, error: string, reason: string, { headers = {}, detail }: { headers?: HeaderValues; detail?: string } = {}) {
    super(reason)
    this.status = status
    this.error = error
    this.headers = headers
    this.detail = detail
  }

  get response(): Response {
    return json({ error: this.error, reason: this.message, detail: this.detail }, this.status, this.headers)
  }
}

export const badRequest = (reason: string): Refusal => new Refusal(400, 'bad_request', reason)
export const notAuthorised = (detail: string, reason = 'Access refused.'): Refusal => new Refusal(401, 'not_authorised', reason, { detail })
export const loginFailed = (detail: string): Refusal => new Refusal(401, 'not_authorized', 'Not_Authorized', { detail })
export const notFound = (detail: string): Refusal => new Refusal(404, 'Object Not Found', 'Not Found', { detail })

export const FOREIGN_OBJECT = 'User not authorised to access object'

/** Undefined for a bug, whose message could leak internal data. */
export function refusalOf(thrown: unknown): Refusal | undefined {
  if (thrown instanceof Refusal) return thrown
  if (thrown instanceof AmqpError) {
    if (thrown.reply === 'NOT_FOUND') return new Refusal(404, 'not_found', thrown.text)
    return thrown.reply === 'ACCESS_REFUSED' ? notAuthorised(thrown.text) : badRequest(thrown.text)
  }
  if (!isPlatformError(thrown)) return undefined
  const { code, message } = thrown
  if (code === ERROR_CODES.notFound) return notFound(message)
  return BAD_REQUESTS.includes(code) ? badRequest(message) : new Refusal(code.http, code.name.replaceAll('-', '_'), message)
}

export const json = (value: unknown, status = 200, headers: HeaderValues = {}): Response =>
  new Response(stringifyValue(value), { status, headers: { ...HEADERS, 'content-type': 'application/json', ...headers } })

/** Produces the text only as fast as the client reads it. */
export function streamedJson(pieces: AsyncIterator<string>): Response {
  const body = new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      const { done, value } = await pieces.next()
      if (done === true) controller.close()
      else controller.enqueue(Buffer.from(value))
    },
  })
  return new Response(body, { headers: { ...HEADERS, 'content-type': 'application/json' } })
}

export const noContent = (): Response => new Response(null, { status: 204, headers: HEADERS })

export const created = (headers: HeaderValues = {}): Response =>
  new Response(null, { status: 201, headers: { ...HEADERS, 'content-length': '0', ...headers } })

/** The answer to a PUT. */
export const stored = (isNew: boolean): Response => (isNew ? created() : noContent())
