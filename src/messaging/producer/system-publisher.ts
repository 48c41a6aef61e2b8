// SPDX-License-Identifier: Apache-2.0
// Publishes the broker's own $SYS messages. They always use memory logs and are never stored for offline sessions.

import { type Shard, UNPUBLISHED } from '../directory/shard.ts'
import type { ShardStore } from '../directory/shard-store.ts'
import { Draft } from './draft.ts'
import type { Publisher } from './publisher.ts'

/** No session has this uid. */
export const SYSTEM_UID = 0
const NO_HEADERS = Buffer.alloc(0)

export class SystemPublisher {
  readonly #publisher: Pick<Publisher, 'append'>
  readonly #store: Pick<ShardStore, 'logOf'>

  constructor(publisher: Pick<Publisher, 'append'>, store: Pick<ShardStore, 'logOf'>) {
    this.#publisher = publisher
    this.#store = store
  }

  /** Publishes at QoS 0 and ignores the outcome: the next value replaces a lost one, and events are best effort. */
  publish(topic: string, payload: string): void {
    const log = this.#store.logOf('memory', topic)
    const shard: Shard = {
      topic,
      logFor: () => log,
      retained: log,
      transient: log,
      messageExpiryMs: undefined,
      maxQos: 2,
      guard: undefined,
      ...UNPUBLISHED,
    }
    const message = { topic, qos: 0, retain: false, publisher: SYSTEM_UID, expiryMs: 0, sequence: -1, headers: NO_HEADERS }
    this.#publisher.append(shard, Draft.of({ ...message, payload: Buffer.from(payload) }), undefined, 0)
  }
}
