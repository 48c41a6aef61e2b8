// SPDX-License-Identifier: Apache-2.0
// Authenticates users through an HTTP service.

import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ServiceClient } from '#base/port/source-client'
import { decodeUtf8 } from '#base/text/utf8'
import { requestJson } from '#base/token/request-json'
import type { Credentials, Verdict } from '../authenticator.ts'
import type { AccountFactory } from './token-source.ts'
import { parsePermissions, type UserSource } from './user-source.ts'

interface WebSettings {
  readonly url: string
  /** The Authorization header. */
  readonly authorization: string | undefined
  readonly timeoutMs: number
}

export class WebSource implements UserSource {
  readonly #url: string
  readonly #headers: Readonly<Record<string, string>>
  readonly #http: ServiceClient
  readonly #timeoutMs: number
  readonly #accept: AccountFactory

  constructor({ url, authorization, timeoutMs }: WebSettings, http: ServiceClient, accept: AccountFactory) {
    this.#url = url
    this.#timeoutMs = timeoutMs
    this.#headers = {
      'content-type': 'application/json',
      accept: 'application/json',
      ...(authorization !== undefined && { authorization }),
    }
    this.#http = http
    this.#accept = accept
  }

  async check({ userName, password, clientId, address }: Credentials): Promise<Verdict> {
    if (userName === '') return { kind: 'unknown' }
    const text = decodeUtf8(password)
    // JSON cannot carry invalid UTF-8, and the service must not verify an altered password.
    if (text === undefined) return { kind: 'refused' }
    const body = JSON.stringify({ user_name: userName, password: text, client_id: clientId, address })
    const request = { method: 'POST', url: this.#url, headers: this.#headers, body, timeoutMs: this.#timeoutMs }
    const answer = await requestJson(this.#http, request)
    switch (answer['result']) {
      case 'allow':
        return this.#accept(userName, parsePermissions(answer))
      case 'deny':
        return { kind: 'refused' }
      case 'ignore':
        return { kind: 'unknown' }
      default:
        throw new PlatformError(ERROR_CODES.invalid, 'the service answered without a result "allow", "deny" or "ignore"')
    }
  }

  close(): void {
    this.#http.close()
  }
}
