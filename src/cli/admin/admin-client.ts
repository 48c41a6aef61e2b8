// SPDX-License-Identifier: Apache-2.0
// Calls the admin API and turns its failures into actionable messages.

import { ERROR_CODES } from '#base/error-code'
import type { HttpOutcome } from '#base/port/http'
import { valueOrUndefined } from '#base/value/json'
import { longNames } from '../options.ts'
import { printable } from '../text/terminal-text.ts'
import type { Command } from './command.ts'
import { optionsOf } from './command-line.ts'
import type { Shell } from './shell.ts'

/** The API's address and the credentials for it. */
export interface Target {
  readonly url: string
  /** Undefined if the user is not logged in. */
  readonly token: string | undefined
  /** The message to show if the token is rejected. */
  readonly advice: string
  /** The tenant of --tenant or of the context, which every request names. */
  readonly tenant?: string | undefined
}

export type ApiResult =
  | { readonly kind: 'done'; readonly reply: unknown }
  /** `isUsage` marks an invalid request, which exits with code 2. */
  | { readonly kind: 'failed'; readonly problem: string; readonly isUsage: boolean; readonly code: string }

/** The API requires this choice when the first user is created. */
const ANONYMOUS_CHOICE =
  'repeat the command with --allow-anonymous to keep accepting them, or with --refuse-anonymous to refuse and disconnect them'

/** A node responds to an upload or a bulk operation only after processing all of it. */
const LONG_TIMEOUT_MS = 30 * 60_000

/** The file that a part of a request comes from. */
export interface InputFile {
  /** The request field that has the file's content. */
  readonly field: string
  /** Words a problem at `path` within that field, as one or more lines. */
  describe(path: readonly string[], problem: string): readonly string[]
}

export interface Call {
  readonly method: string
  /** Relative to /api/v1, with parameters substituted. */
  readonly path: string
  readonly query: Readonly<Record<string, unknown>>
  /** A string or buffer is sent as it is. */
  readonly body: Readonly<Record<string, unknown>> | string | Buffer | undefined
  readonly headers?: Readonly<Record<string, string>>
  readonly file?: InputFile | undefined
  readonly idleTimeoutMs?: number
  /** Receives each event of a streaming response. */
  readonly onEvent?: (event: unknown) => void
}

/** A problem document (RFC 9457). */
interface Problem {
  readonly code?: string
  readonly detail?: string
  readonly errors?: readonly { readonly field: string; readonly message: string }[]
}

/** `command` maps the fields of validation errors to their command-line names. */
export async function callAdmin(shell: Pick<Shell, 'send'>, target: Target, command: Command, call: Call): Promise<ApiResult> {
  const query = Object.entries({ ...call.query, ...(target.tenant !== undefined && { tenant: target.tenant }) }).flatMap(([name, value]) =>
    [value].flat().map((one) => `${encodeURIComponent(name)}=${encodeURIComponent(String(one))}`),
  )
  let isStreaming = false
  const readEvents = call.onEvent && eventReader(call.onEvent)
  const outcome = await shell.send({
    method: call.method,
    url: `${target.url}/api/v1${call.path}${query.length === 0 ? '' : `?${query.join('&')}`}`,
    headers: {
      accept: 'application/json',
      ...call.headers,
      ...(call.body !== undefined && { 'content-type': Buffer.isBuffer(call.body) ? 'application/octet-stream' : 'application/json' }),
      ...(target.token !== undefined && { authorization: `Bearer ${target.token}` }),
    },
    body: typeof call.body === 'object' && !Buffer.isBuffer(call.body) ? JSON.stringify(call.body) : call.body,
    ...((typeof call.body === 'string' || command.shows === 'bulk' || command.isSlow) && { idleTimeoutMs: LONG_TIMEOUT_MS }),
    ...(call.idleTimeoutMs !== undefined && { idleTimeoutMs: call.idleTimeoutMs }),
    ...(readEvents && {
      onEvents: (text) => {
        isStreaming = true
        readEvents(text)
      },
    }),
  })
  if (outcome.kind === 'failed' && isStreaming) return failed(`the connection to ${target.url} is lost (${outcome.reason})`, 'unreachable')
  if (outcome.kind === 'failed') return failed(unreachable(target.url, outcome.reason), 'unreachable')
  if (outcome.contentType.startsWith('text/event-stream')) return { kind: 'done', reply: undefined }
  const reply = jsonOf(outcome)
  if (outcome.status === 204) return { kind: 'done', reply: undefined }
  if (reply === undefined)
    return failed(`the server at ${target.url} is not the admin API of RobustMQ (status ${outcome.status})`, 'unreachable')
  if (outcome.status < 300) return { kind: 'done', reply }
  return explain(target, command, call, outcome.status, reply as Problem)
}

/** Parses server-sent events incrementally; each is one 'data: JSON' line. */
function eventReader(onEvent: (event: unknown) => void): (text: string) => void {
  let rest = ''
  return (text) => {
    const lines = (rest + text).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) if (line.startsWith('data: ')) onEvent(JSON.parse(line.slice('data: '.length)))
  }
}

function explain(
  target: Target,
  command: Command,
  { file }: Call,
  status: number,
  { code = '', detail = '', errors = [] }: Problem,
): ApiResult {
  const isLogin = command.words === 'login'
  if (status === 401 && !isLogin) return failed(target.advice, code)
  if (status === 400 && target.tenant !== undefined && errors.some(({ field, message }) => field === 'query' && /\btenant\b/.test(message)))
    return {
      kind: 'failed',
      problem: `ctl ${command.words} does not act inside a tenant: leave --tenant out, and use no context that has one`,
      isUsage: true,
      code,
    }
  if (errors.some(({ field, message }) => field === 'query' && /\bdryRun\b/.test(message)))
    return failed(`the node at ${target.url} runs an older version, which has no dry run of this command; nothing was changed`, code)
  if (status === 400 && errors.length > 0) {
    const each = errors.flatMap(({ field, message }) => describeField(command, file, field, message)).map(printable)
    return { kind: 'failed', problem: each.join('\n'), isUsage: true, code }
  }
  if (status === 405 || (status === 404 && detail.includes('/api/docs')))
    return failed(`the node at ${target.url} does not support this command: it runs a different version`, code)
  const choice = detail.indexOf(': send the request again with "allowAnonymous"')
  if (choice !== -1) return failed(`${printable(detail.slice(0, choice))}: ${ANONYMOUS_CHOICE}`, code)
  return { kind: 'failed', problem: printable(detail || `status ${status}`), isUsage: status === 400, code }
}

/** Names a rejected field as the user gave it: by its place in a file, its key, its operand or its option. */
function describeField(command: Command, file: InputFile | undefined, field: string, message: string): readonly string[] {
  const isWithin = (key: string): boolean => `${field}.`.startsWith(`${key}.`)
  if (file !== undefined && isWithin(file.field)) return file.describe(field.slice(file.field.length).split('.').slice(1), message)
  const operand = command.operands.find(({ key }) => isWithin(key))
  const option = optionsOf(command).find(({ key }) => isWithin(key))
  const key = (operand ?? option)?.key ?? field.replace(/\..*/s, '')
  const outer = operand?.name.replace(/^KEY.*\.\.\.$/, '') ?? (option && longNames([option]).join())
  const name = [outer, field.slice(key.length + 1)].filter(Boolean).join(', ')
  return [name === '' ? message : `${name}: ${message}`]
}

function unreachable(url: string, reason: string): string {
  const advice = 'Set the address with --url or ROBUSTMQ_URL: the port is http_port of the configuration, 58080 by default'
  if (reason === 'ECONNREFUSED') return `nothing answers at ${url}: is the node running? ${advice}`
  if (reason === 'ENOTFOUND' || reason === 'EAI_AGAIN') return `the host of ${url} is not known. ${advice}`
  if (/^HPE_|^ECONNRESET|^EPIPE/.test(reason)) return `${url} does not speak HTTP: it may be the port of MQTT. ${advice}`
  if (/^EPROTO|WRONG_VERSION_NUMBER/.test(reason)) return `${url} does not speak TLS (${reason}): use http://, or set admin.tls on the node`
  if (/ALTNAME/.test(reason))
    return `the certificate of ${url} is not accepted (${reason}): connect by a name that it has, or issue one for this address`
  if (/EXPIRED|NOT_YET_VALID/.test(reason))
    return `the certificate of ${url} is not accepted (${reason}): renew it, or correct the clock of this machine`
  if (/CERT|SIGNATURE|TLS|SSL/.test(reason))
    return `the certificate of ${url} is not accepted (${reason}): set NODE_EXTRA_CA_CERTS to your CA certificate`
  return `${url} does not answer (${reason}). ${advice}`
}

function jsonOf({ contentType, body }: Extract<HttpOutcome, { kind: 'answered' }>): unknown {
  return /\bjson\b/.test(contentType) ? valueOrUndefined(body, Number.POSITIVE_INFINITY) : undefined
}

/** Whether a failure with this code may pass by itself. */
export const isTransient = (code: string): boolean =>
  Object.values(ERROR_CODES).some(({ name, retry }) => name === code && retry !== 'never')

const failed = (problem: string, code: string): ApiResult => ({ kind: 'failed', problem, isUsage: false, code })
