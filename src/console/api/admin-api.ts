// SPDX-License-Identifier: Apache-2.0
// Calls of the admin API. Addresses are relative to the page, so that a proxy may serve it below any path.

import type { LoginAnswer, Role } from './answers.ts'
import { parseResponse } from './exact-json.ts'

/** An answer other than success: a problem document (RFC 9457), or none at all. */
export class ApiFailure extends Error {
  /** 0 when the node did not answer. */
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

export interface Login {
  readonly username: string
  readonly role: Role
  readonly token: string
}

interface Problem {
  readonly detail?: string
  readonly errors?: readonly { readonly field: string; readonly message: string }[]
}

export async function logIn(username: string, password: string): Promise<Login> {
  const { token, role } = await call<LoginAnswer>('POST', '/login', { body: { username, password } })
  return { username, role, token }
}

export class AdminApi {
  #token: string
  readonly #askLogin: () => Promise<Login>
  /** Until somebody has logged in again. */
  #renewal: Promise<void> | undefined

  /** `askLogin` is called when the login does not count any more. Calls wait for the new one, and then go on. */
  constructor({ token }: Login, askLogin: () => Promise<Login>) {
    this.#token = token
    this.#askLogin = askLogin
  }

  /** `path`: below /api/v1. `signal` calls the request off. */
  get<T>(path: string, signal?: AbortSignal): Promise<T> {
    return this.#withLogin((token) => call<T>('GET', path, { token, ...(signal && { signal }) }))
  }

  /** As `get`; undefined for what does not exist. */
  async find<T>(path: string): Promise<T | undefined> {
    try {
      return await this.get<T>(path)
    } catch (failure) {
      if (failure instanceof ApiFailure && failure.status === 404) return undefined
      throw failure
    }
  }

  async remove(path: string): Promise<void> {
    await this.send('DELETE', path)
  }

  send<T>(method: 'POST' | 'PUT' | 'PATCH' | 'DELETE', path: string, body?: unknown): Promise<T> {
    return this.#withLogin((token) => call<T>(method, path, { token, body }))
  }

  /** Gives each value of a stream as it comes. Resolves when the node has ended the stream, and when `signal` says so. */
  async follow<T>(path: string, signal: AbortSignal, onValue: (value: T) => void): Promise<void> {
    const response = await this.#withLogin(async (token) => {
      const opened = await request('GET', path, { token, signal })
      if (!opened.ok) throw await failureOf(opened)
      return opened
    })
    const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader()
    let rest = ''
    try {
      for (let read = await reader?.read(); read !== undefined && !read.done; read = await reader?.read()) {
        const lines = (rest + read.value).split('\n')
        rest = lines.pop() ?? ''
        for (const line of lines) if (line.startsWith('data: ')) onValue(JSON.parse(line.slice('data: '.length)) as T)
      }
    } catch {
      if (!signal.aborted) throw new ApiFailure(0, 'The connection to the node is lost.')
    }
  }

  /** Has the browser keep the file that the node answers with. */
  async download(path: string): Promise<void> {
    const response = await this.#withLogin(async (token) => {
      const answer = await request('GET', path, { token })
      if (!answer.ok) throw await failureOf(answer)
      return answer
    })
    const link = document.createElement('a')
    link.href = URL.createObjectURL(await response.blob())
    link.download = /filename="([^"]+)"/.exec(response.headers.get('content-disposition') ?? '')?.[1] ?? 'download'
    link.click()
    URL.revokeObjectURL(link.href)
  }

  /** A WebSocket to the listener for MQTT. Only those who may publish get one. */
  openMqtt(): WebSocket {
    const url = new URL('mqtt', location.href.replace(/^http/, 'ws').replace(/#.*$/, ''))
    return new WebSocket(url, ['mqtt', `token.${this.#token}`])
  }

  /** Asks again when somebody has logged in anew. */
  async #withLogin<T>(ask: (token: string) => Promise<T>): Promise<T> {
    for (;;) {
      const token = this.#token
      try {
        return await ask(token)
      } catch (failure) {
        if (!(failure instanceof ApiFailure) || failure.status !== 401) throw failure
        if (token === this.#token) await this.#renew()
      }
    }
  }

  #renew(): Promise<void> {
    this.#renewal ??= this.#askLogin().then(({ token }) => {
      this.#token = token
      this.#renewal = undefined
    })
    return this.#renewal
  }
}

/** A name as a part of a path. Browsers drop '.' and '..' there, so the API takes them with a '~' before. */
export const segmentOf = (name: string): string => encodeURIComponent(/^~*\.\.?$/.test(name) ? `~${name}` : name)

interface RequestOptions {
  readonly token?: string
  readonly body?: unknown
  readonly signal?: AbortSignal
}

async function call<T>(method: string, path: string, options: RequestOptions): Promise<T> {
  const response = await request(method, path, options)
  if (!response.ok) throw await failureOf(response)
  return (await response
    .text()
    .then((json) => parseResponse(path, json))
    .catch(() => undefined)) as T
}

async function request(method: string, path: string, { token, body, signal }: RequestOptions): Promise<Response> {
  const headers = { ...(token !== undefined && { authorization: `Bearer ${token}` }), 'content-type': 'application/json' }
  try {
    return await fetch(`api/v1${path}`, {
      method,
      headers,
      ...(body !== undefined && { body: JSON.stringify(body) }),
      ...(signal !== undefined && { signal }),
    })
  } catch {
    throw new ApiFailure(0, 'The node does not answer.')
  }
}

async function failureOf(response: Response): Promise<ApiFailure> {
  const answer: unknown = await response.json().catch(() => undefined)
  const { detail, errors = [] } = (answer ?? {}) as Problem
  const fields = errors.map(({ field, message }) => `${field.replace(/^(body|query|path)\./, '')}: ${message}`).join('; ')
  return new ApiFailure(response.status, sentence(fields || detail || `the node answered with status ${response.status}`))
}

/** A query of what is given; texts that are empty are left out. */
export function queryOf(values: Readonly<Record<string, string | number | boolean | undefined>>): string {
  const given = Object.entries(values).filter(([, value]) => value !== undefined && value !== '')
  return given.length === 0 ? '' : `?${new URLSearchParams(given.map(([name, value]) => [name, String(value)]))}`
}

/** The API writes details for log lines too: in lower case, and without a full stop. */
const sentence = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith('.') ? '' : '.'}`
