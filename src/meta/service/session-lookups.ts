// SPDX-License-Identifier: Apache-2.0
// Linearizable reads of single sessions in one data group. Every CONNECT needs one, so concurrent reads share a barrier and a batch.
import { CoalescedCall } from '#base/async/coalesced-call'
import { slicesOf } from '#base/collection/slices'
import type { Session, SessionKey } from '#contract/record/session'
import { decodeSession, sessionOf } from '../codec/session-codec.ts'
import type { GroupClient } from './group-client.ts'

/** Small, since a session may hold two will messages. */
const READ_KEYS = 64

export class SessionLookups {
  readonly #group: GroupClient
  readonly #wanted: Buffer[] = []
  readonly #reads = new CoalescedCall(() => this.#read(this.#wanted.splice(0)))

  constructor(group: GroupClient) {
    this.#group = group
  }

  async find(key: SessionKey): Promise<Session | undefined> {
    const at = this.#wanted.push(this.#group.keys.session(key)) - 1
    const record = (await this.#reads.join())[at]
    return record && sessionOf(key, decodeSession(record))
  }

  async #read(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    await this.#group.barrier()
    return (await Promise.all(Array.from(slicesOf(keys, READ_KEYS), (slice) => this.#group.kv.getMany(slice)))).flat()
  }
}
