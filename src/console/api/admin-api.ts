// SPDX-License-Identifier: Apache-2.0
// HTTP client for the admin API. URLs are relative to the page, so a proxy can serve the console under any path.

import type { OpenApi } from '../docs/open-api.ts'
import { parseExactly, parseResponse, stringifyExactly } from './exact-json.ts'
import type { Effect, LoginResponse, Problem, Role } from './types.ts'

/** A failed request: the node returned a problem document (RFC 9457) or did not respond. */
export class ApiError extends Error {
  /** The HTTP status, or 0 without a response. */
  readonly status: number
  /** What is wrong with each field of the request, such as 'body.topics.0'. */
  readonly errors: NonNullable<Problem['errors']>

  constructor(status: number, message: string, errors: ApiError['errors'] = []) {
    super(message)
    this.status = status
    this.errors = errors
  }
}

export interface Login {
  readonly username: string
  readonly role: Role
  readonly token: string
  /** Absent for an operator of the cluster. */
  readonly tenant?: string | undefined
  /** With single sign-on, all tenants in which the person has a role. */
  readonly tenants?: readonly { readonly name: string; readonly role: Role }[] | undefined
}

/** The name and role that the login has in another of its tenants. */
export function loginIn(login: Login, tenant: string | undefined): Login {
  const own = login.tenants?.find(({ name }) => name === tenant)
  return own === undefined
    ? login
    : { ...login, tenant, role: own.role, username: login.username.replace(`${login.tenant}+`, `${tenant}+`) }
}

export async function logIn(username: string, password: string): Promise<Login> {
  const { token, role, tenant } = await call<LoginResponse>('POST', '/login', { body: { username, password } })
  return { username, role, token, tenant }
}

/** Ends the token on every node. One that is no longer valid counts as ended. */
export async function logOut({ token }: Login): Promise<void> {
  const response = await request('POST', '/logout', { token })
  if (!response.ok && response.status !== 401) throw await errorOf(response)
}

/** The resources of the cluster, which take no `tenant`. */
const OF_CLUSTER =
  /^\/(?:alarms|archives|backups?|config|groups|history|locations|log-level|logs|me|nodes?|replica-moves|splits|sso-sessions|tenants|trial)(?:[/?]|$)/

export type Condition = { readonly 'if-match': string } | { readonly 'if-none-match': '*' }

/** A request other than GET. */
export type Change = readonly [method: 'POST' | 'PUT' | 'PATCH' | 'DELETE', path: string, body?: unknown, condition?: Condition | undefined]

/** An item with its exact numbers. */
export interface StoredItem {
  readonly item: Readonly<Record<string, unknown>>
  /** Fails a change if the item is no longer as it was read. */
  readonly condition: Condition
}

/** 'unknown' if the node could not say in time. */
export type Effects = readonly Effect[] | 'unknown'

export interface Prompts {
  /** Called when the token is rejected. Requests wait for the new token and are then retried. */
  logIn(): Promise<Login>
  /** Resolves with whether the user accepts the effects of a change. */
  confirm(effects: Effects): Promise<boolean>
}

const PREVIEW_MS_MAX = 10_000

export class AdminApi {
  /** The tenant that requests act in; undefined for `default`. */
  readonly tenant: string | undefined
  #token: string
  readonly #prompts: Prompts
  /** Pending while the user is being asked to log in again. */
  #renewal: Promise<void> | undefined
  #document: Promise<OpenApi> | undefined

  constructor({ token }: Login, tenant: string | undefined, prompts: Prompts) {
    this.tenant = tenant
    this.#token = token
    this.#prompts = prompts
  }

  /** `path` is relative to /api/v1. */
  get<T>(path: string, signal?: AbortSignal): Promise<T> {
    return this.#withLogin((token) => call<T>('GET', this.#inTenant(path), { token, ...(signal && { signal }) }))
  }

  /** The OpenAPI document. It is large, so it is fetched once, by the first page that needs it. */
  document(): Promise<OpenApi> {
    this.#document ??= fetch('api/openapi.json')
      .then((response) => (response.ok ? response.json() : Promise.reject(response)))
      .catch(() => {
        this.#document = undefined
        throw new ApiError(0, 'The node did not send the description of its API.')
      })
    return this.#document
  }

  /** Like `get`, but resolves to undefined on 404. */
  async find<T>(path: string): Promise<T | undefined> {
    try {
      return await this.get<T>(path)
    } catch (failure) {
      if (failure instanceof ApiError && failure.status === 404) return undefined
      throw failure
    }
  }

  /** Reads an item of a declared resource in order to change it. */
  async read(path: string): Promise<StoredItem> {
    const response = await this.#open(path)
    const item = parseExactly(await response.text()) as StoredItem['item']
    // A proxy may have removed the tag. The item must then at least still exist.
    return { item, condition: { 'if-match': response.headers.get('etag') ?? '*' } }
  }

  async remove(path: string): Promise<void> {
    await this.send('DELETE', path)
  }

  /** Asks first if the change has effects, and rejects if the user declines. */
  async send<T>(...change: Change): Promise<T> {
    const effects = await this.preview(...change)
    const isAccepted = (effects !== 'unknown' && effects.length === 0) || (await this.#prompts.confirm(effects))
    if (!isAccepted) throw new Error('Nothing was changed.')
    return await this.apply<T>(...change)
  }

  /** A refusal means no effects: either the route is harmless and has no dry run, or it refuses the change too. */
  async preview(...[method, path, body, condition]: Change): Promise<Effects> {
    const dryRun = withParameter(this.#inTenant(path), 'dryRun=true')
    try {
      const { effects = [] } = await this.#withLogin((token) =>
        call<{ readonly effects?: readonly Effect[] }>(method, dryRun, {
          token,
          body,
          condition,
          signal: AbortSignal.timeout(PREVIEW_MS_MAX),
        }),
      )
      return effects
    } catch (failure) {
      return failure instanceof ApiError && failure.status >= 400 && failure.status < 500 ? [] : 'unknown'
    }
  }

  /** Sends a request without a preview: it changes no settings, or its effects have been shown. */
  apply<T>(...[method, path, body, condition]: Change): Promise<T> {
    return this.#withLogin((token) => call<T>(method, this.#inTenant(path), { token, body, condition }))
  }

  /** Reads server-sent events until the node ends the stream or `signal` aborts. */
  async stream<T>(path: string, signal: AbortSignal, onValue: (value: T) => void): Promise<void> {
    const response = await this.#open(path, signal)
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader()
    let rest = ''
    try {
      for (let read = await reader?.read(); read !== undefined && !read.done; read = await reader?.read()) {
        const lines = (rest + read.value).split('\n')
        rest = lines.pop() ?? ''
        for (const line of lines) if (line.startsWith('data: ')) onValue(JSON.parse(line.slice('data: '.length)) as T)
      }
    } catch {
      if (!signal.aborted) throw new ApiError(0, 'The connection to the node was lost.')
    }
  }

  /** Saves the response as a browser download. */
  async download(path: string): Promise<void> {
    const response = await this.#open(path)
    saveFile(/filename="([^"]+)"/.exec(response.headers.get('content-disposition') ?? '')?.[1] ?? 'download', await response.blob())
  }

  /** Opens a WebSocket that the admin port tunnels to the MQTT listener. Requires the operator role. */
  openMqtt(): WebSocket {
    const url = new URL('mqtt', location.href.replace(/^http/, 'ws').replace(/#.*$/, ''))
    return new WebSocket(url, ['mqtt', `token.${this.#token}`, ...(this.tenant === undefined ? [] : [`tenant.${this.tenant}`])])
  }

  #open(path: string, signal?: AbortSignal): Promise<Response> {
    return this.#withLogin(async (token) => {
      const response = await request('GET', this.#inTenant(path), { token, ...(signal && { signal }) })
      if (!response.ok) throw await errorOf(response)
      return response
    })
  }

  #inTenant(path: string): string {
    return this.tenant === undefined || OF_CLUSTER.test(path) ? path : withParameter(path, `tenant=${this.tenant}`)
  }

  /** Runs a request, retrying it after a new login if it fails with 401. */
  async #withLogin<T>(attempt: (token: string) => Promise<T>): Promise<T> {
    for (;;) {
      const token = this.#token
      try {
        return await attempt(token)
      } catch (failure) {
        if (!(failure instanceof ApiError) || failure.status !== 401) throw failure
        if (token === this.#token) await this.#renew()
      }
    }
  }

  #renew(): Promise<void> {
    this.#renewal ??= this.#prompts.logIn().then(({ token }) => {
      this.#token = token
      this.#renewal = undefined
    })
    return this.#renewal
  }
}

export function saveFile(name: string, content: Blob): void {
  const link = document.createElement('a')
  link.href = URL.createObjectURL(content)
  link.download = name
  link.click()
  URL.revokeObjectURL(link.href)
}

export const withParameter = (path: string, parameter: string): string => `${path}${path.includes('?') ? '&' : '?'}${parameter}`

/** Encodes a name as a path segment. Browsers normalize '.' and '..' away, so the API accepts them escaped with '~'. */
export const segmentOf = (name: string): string => encodeURIComponent(/^~*\.\.?$/.test(name) ? `~${name}` : name)

interface RequestOptions {
  readonly token?: string
  readonly body?: unknown
  readonly condition?: Condition | undefined
  readonly signal?: AbortSignal
}

/** One request, which is not repeated after a new login. */
export async function call<T>(method: string, path: string, options: RequestOptions = {}): Promise<T> {
  const response = await request(method, path, options)
  if (!response.ok) throw await errorOf(response)
  return (await response
    .text()
    .then((json) => parseResponse(path, json))
    .catch(() => undefined)) as T
}

async function request(method: string, path: string, { token, body, condition, signal }: RequestOptions): Promise<Response> {
  const headers = { ...(token !== undefined && { authorization: `Bearer ${token}` }), 'content-type': 'application/json', ...condition }
  try {
    return await fetch(`api/v1${path}`, {
      method,
      headers,
      ...(body !== undefined && { body: stringifyExactly(body) }),
      ...(signal !== undefined && { signal }),
    })
  } catch {
    throw new ApiError(0, 'The node is not responding.')
  }
}

async function errorOf(response: Response): Promise<ApiError> {
  const reply: unknown = await response.json().catch(() => undefined)
  const { detail, errors = [] } = (reply ?? {}) as Partial<Problem>
  const fields = errors.map(({ field, message }) => `${field.replace(/^(body|query|path)\./, '')}: ${message}`).join('; ')
  return new ApiError(response.status, sentence(fields || detail || `the node responded with status ${response.status}`), errors)
}

/** Builds a query string, omitting undefined and empty values. */
export function queryOf(values: Readonly<Record<string, string | number | boolean | undefined>>): string {
  const given = Object.entries(values).filter(([, value]) => value !== undefined && value !== '')
  return given.length === 0 ? '' : `?${new URLSearchParams(given.map(([name, value]) => [name, String(value)]))}`
}

/** Capitalizes and punctuates a message of the API, which is written in the style of a log message. */
export const sentence = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith('.') ? '' : '.'}`
