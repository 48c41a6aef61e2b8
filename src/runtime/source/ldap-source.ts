// SPDX-License-Identifier: Apache-2.0
// LDAP authentication: searches for the user's entry, then binds with the password.

import type { Client } from 'ldapts'
import { messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { loadOptional } from '#base/optional-package'
import type { LdapClient, LdapResult, LdapSettings, SourceLimits } from '#base/port/source-client'
import { decodeUtf8 } from '#base/text/utf8'
import { serverNameOf } from './server-name.ts'

type Package = typeof import('ldapts')

export class LdapSource implements LdapClient {
  readonly #settings: LdapSettings
  readonly #timeoutMs: number

  constructor(settings: LdapSettings, { timeoutMs }: SourceLimits) {
    this.#settings = settings
    this.#timeoutMs = timeoutMs
  }

  async check(userName: string, password: Buffer): Promise<LdapResult> {
    const text = decodeUtf8(password)
    // A bind without a password is anonymous, and succeeds (RFC 4513 section 5.1.2).
    if (text === '' || text === undefined) return 'wrong'
    const ldap = await loadOptional('ldapts', () => import('ldapts'))
    const { url, base, bindDn, bindPassword = '' } = this.#settings
    const tls = url.startsWith('ldaps:') ? { tlsOptions: serverNameOf(url) } : {}
    const client = new ldap.Client({ url, ...tls, timeout: this.#timeoutMs, connectTimeout: this.#timeoutMs })
    try {
      if (bindDn !== undefined) await client.bind(bindDn, bindPassword).catch(failed('bind as bind_dn'))
      const name = await this.#findEntry(ldap, client, userName).catch(failed(`search below ${base}`))
      if (name === undefined) return 'unknown'
      return (await isBound(ldap, client, name, text).catch(failed('bind as the user'))) ? 'right' : 'wrong'
    } finally {
      await client.unbind().catch(() => undefined)
    }
  }

  close(): void {
    // Nothing to close: each check has its own connection, because a bind changes the connection's identity.
  }

  /** Returns the user's DN. LDAP matches case-insensitively, but our user names are case-sensitive. */
  async #findEntry({ AndFilter, EqualityFilter, FilterParser }: Package, client: Client, userName: string): Promise<string | undefined> {
    const { base, userAttribute, filter } = this.#settings
    // A structured filter prevents LDAP injection.
    const named = new EqualityFilter({ attribute: userAttribute, value: userName })
    const { searchEntries } = await client.search(base, {
      scope: 'sub',
      filter: new AndFilter({ filters: [named, FilterParser.parseString(filter)] }),
      attributes: [userAttribute],
      sizeLimit: 2,
    })
    const isAttribute = (name: string): boolean => name.toLowerCase() === userAttribute.toLowerCase()
    const exact = searchEntries.filter((entry) =>
      Object.entries(entry).some(([name, values]) => isAttribute(name) && [values].flat().some((value) => String(value) === userName)),
    )
    if (exact.length > 1) throw new PlatformError(ERROR_CODES.invalid, 'the directory has more than one entry for a user')
    return exact[0]?.dn
  }
}

/** The client's messages are often a bare result code; the name of the error says what the code means. */
const failed =
  (step: string) =>
  (error: Error): never => {
    throw new PlatformError(ERROR_CODES.unreachable, `cannot ${step}: ${error.name}: ${messageOf(error).trim()}`)
  }

/** Results of a bind that concern the account (RFC 4511 appendix A): constraintViolation for a locked one, inappropriateAuthentication, invalidCredentials. */
const ACCOUNT_REFUSED: readonly number[] = [19, 48, 49]

async function isBound({ ResultCodeError }: Package, client: Client, name: string, password: string): Promise<boolean> {
  try {
    await client.bind(name, password)
    return true
  } catch (error) {
    if (error instanceof ResultCodeError && ACCOUNT_REFUSED.includes(error.code)) return false
    throw error
  }
}
