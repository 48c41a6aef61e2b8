// SPDX-License-Identifier: Apache-2.0
// Authenticates users against an LDAP directory. Permissions come from the ACL alone.
import type { LdapClient } from '#base/port/source-client'
import type { Credentials, Verdict } from '../authenticator.ts'
import type { AccountFactory } from './token-source.ts'
import type { UserSource } from './user-source.ts'

export class DirectorySource implements UserSource {
  readonly #client: LdapClient
  readonly #accept: AccountFactory

  constructor(client: LdapClient, accept: AccountFactory) {
    this.#client = client
    this.#accept = accept
  }

  async check({ userName, password }: Credentials): Promise<Verdict> {
    if (userName === '') return { kind: 'unknown' }
    const answer = await this.#client.check(userName, password)
    if (answer === 'right') return this.#accept(userName, { superuser: false, rules: [] })
    return { kind: answer === 'wrong' ? 'refused' : 'unknown' }
  }

  close(): void {
    this.#client.close()
  }
}
