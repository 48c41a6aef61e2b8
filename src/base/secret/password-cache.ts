// SPDX-License-Identifier: Apache-2.0
// Remembers each user's last correct password as a keyed digest, so that a repeated login needs no key derivation (D-1860).
import type { Ports } from '../port/ports.ts'

const USERS_MAX = 65_536
const KEY_BYTES = 32

export class PasswordCache {
  readonly #ports: Pick<Ports, 'hashing' | 'random'>
  readonly #usersMax: number
  /** By user name, the least recently used first. */
  readonly #digests = new Map<string, string>()
  /** By digest. Concurrent logins with the same credentials share one derivation. */
  readonly #pending = new Map<string, Promise<boolean>>()
  #key: Buffer | undefined

  constructor(ports: Pick<Ports, 'hashing' | 'random'>, usersMax = USERS_MAX) {
    this.#ports = ports
    this.#usersMax = usersMax
  }

  /**
   * Calls `verify` unless it has already accepted this password for this user and `revision`, which must change with the stored password.
   * Failures are never remembered, so every wrong guess costs a derivation.
   */
  async check(userName: string, revision: string, password: Buffer, verify: () => Promise<boolean>): Promise<boolean> {
    const digest = this.#digestOf([userName, revision, password.toString('base64')])
    // The comparison's timing reveals nothing, because a client cannot compute the digest.
    const isRight = this.#digests.get(userName) === digest || (await this.#verifyOnce(userName, digest, verify))
    if (isRight) this.#remember(userName, digest)
    return isRight
  }

  async #verifyOnce(userName: string, digest: string, verify: () => Promise<boolean>): Promise<boolean> {
    const pending = this.#pending.get(digest) ?? verify()
    this.#pending.set(digest, pending)
    try {
      return await pending
    } catch (error) {
      // The throttle does not count an attempt that a full queue has refused. With the entry in place, such guesses would be unlimited.
      this.#digests.delete(userName)
      throw error
    } finally {
      this.#pending.delete(digest)
    }
  }

  #remember(userName: string, digest: string): void {
    this.#digests.delete(userName)
    if (this.#digests.size >= this.#usersMax) this.#digests.delete(this.#digests.keys().next().value as string)
    this.#digests.set(userName, digest)
  }

  #digestOf(parts: readonly string[]): string {
    const { hashing, random } = this.#ports
    this.#key ??= random.bytes(KEY_BYTES)
    return hashing.hmac('sha256', this.#key, JSON.stringify(parts)).toString('base64')
  }
}
