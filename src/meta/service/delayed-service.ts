// SPDX-License-Identifier: Apache-2.0
// A tenant's delayed messages, sharded across the data groups by publisher uid. A message's id identifies its group.

import { must } from '#base/assert'
import { CoalescedCall } from '#base/async/coalesced-call'
import { keyAfter } from '#base/binary/bytes'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import type { DelayedClient, DelayedEntry, DelayedKey, DelayedMessage, DelayedReceipt } from '#contract/client/delayed-client'
import type { TenantId } from '#contract/record/tenant'
import { decodeDelayedBody, decodeDelayedHead } from '../codec/delayed-codec.ts'
import { checkName, compareSuffix, delayedKeyOf, EPOCH_ITEM, rangeOf, receiptOf } from '../codec/key.ts'
import { forgetDelayed, inTenant, putDelayed, putDelayedOnce, releaseDelayed, takeDelayed } from '../command/delayed-command.ts'
import { DELAYED_IDS_SKIPPED } from '../meta-snapshot.ts'
import { scanRange } from '../scan.ts'
import type { IndexedGroup } from './duty/indexed-group.ts'
import type { GroupClient } from './group-client.ts'
import { perGroup } from './split/group-router.ts'

export class DelayedService implements DelayedClient {
  readonly #tenant: TenantId
  readonly #groups: readonly GroupClient[]
  readonly #indexes: readonly IndexedGroup[]
  /** By ordinal: how many messages each group has ever stored, judging by the ids that it returned to this node. */
  readonly #totals: number[] = []
  /** Every resumed session asks for its receipts, and most groups have none at all. */
  readonly #hasReceipts = perGroup((group) => new CoalescedCall(() => hasReceipts(group)))

  constructor(groups: readonly IndexedGroup[], tenant: TenantId) {
    this.#tenant = tenant
    this.#groups = groups.map(({ client }) => client)
    this.#indexes = groups
  }

  /** Includes messages that are newer than a polled summary, so that a burst cannot exceed the limit. */
  count(): number {
    return this.#indexes.reduce((count, group, ordinal) => {
      const { delayed, delayedTotal } = group.summaryOf(this.#tenant)
      // The ids that a restore has skipped are no messages.
      return count + delayed.count + (Math.max(0, (this.#totals[ordinal] ?? 0) - delayedTotal) % DELAYED_IDS_SKIPPED)
    }, 0)
  }

  async put(message: DelayedMessage, dueMs: number, packetId: number | undefined, epoch: number): Promise<DelayedKey> {
    const key = await this.#put(message, dueMs, packetId, epoch)
    const ordinal = ordinalOfDelayed(key, this.#groups.length)
    this.#totals[ordinal] = Math.max(this.#totals[ordinal] ?? 0, Math.ceil(key.id / this.#groups.length))
    return key
  }

  async #put(message: DelayedMessage, dueMs: number, packetId: number | undefined, epoch: number): Promise<DelayedKey> {
    checkName(message.topic, 'topic')
    const group = this.#groupOfPublisher(message.publisher)
    if (packetId === undefined || epoch === 0) return group.submit(inTenant(this.#tenant, putDelayed(message, dueMs, packetId)))
    const key = await group.submit(inTenant(this.#tenant, putDelayedOnce(message, dueMs, packetId, epoch)))
    if (key !== undefined) return key
    throw new PlatformError(ERROR_CODES.fenced, 'a newer connection took over the session; the client will resend the message')
  }

  async entries(after: DelayedKey | undefined, count: number): Promise<readonly DelayedEntry[]> {
    const pages = await Promise.all(this.#groups.map((group) => page(group, this.#tenant, after, count)))
    const merged = pages.flat().sort((a, b) => compareSuffix(a.key, b.key))
    return merged.slice(0, count).map(delayedEntryOf)
  }

  async messages(keys: readonly DelayedKey[]): Promise<readonly (DelayedMessage | undefined)[]> {
    const found = new Map<number, DelayedMessage>()
    await Promise.all(
      this.#byGroup(keys).map(async ([group, part]) => {
        await group.barrier()
        const values = await group.kv.getMany(
          part.flatMap((key) => [group.keys.delayedHead(this.#tenant, key), group.keys.delayedBody(this.#tenant, key)]),
        )
        for (const [at, { id }] of part.entries()) {
          const [head, body] = [values[at * 2], values[at * 2 + 1]]
          if (head !== undefined && body !== undefined) found.set(id, { ...decodeDelayedHead(head), ...decodeDelayedBody(body) })
        }
      }),
    )
    return keys.map(({ id }) => found.get(id))
  }

  arePending(keys: readonly DelayedKey[]): Promise<readonly boolean[]> {
    return this.#askGroups(keys, async (group, part) => {
      await group.barrier()
      return (await group.kv.getMany(part.map((key) => group.keys.delayedHead(this.#tenant, key)))).map((head) => head !== undefined)
    })
  }

  take(keys: readonly DelayedKey[]): Promise<readonly boolean[]> {
    return this.#askGroups(keys, (group, part) => group.submit(inTenant(this.#tenant, takeDelayed(part))))
  }

  /** Returns the groups' answers in the order of `keys`. */
  async #askGroups(
    keys: readonly DelayedKey[],
    ask: (group: GroupClient, part: readonly DelayedKey[]) => Promise<readonly boolean[]>,
  ): Promise<readonly boolean[]> {
    const confirmed = new Set<number>()
    await Promise.all(
      this.#byGroup(keys).map(async ([group, part]) => {
        const replies = await ask(group, part)
        for (const [at, { id }] of part.entries()) if (replies[at] === true) confirmed.add(id)
      }),
    )
    return keys.map(({ id }) => confirmed.has(id))
  }

  async receiptsOf(publisher: number): Promise<readonly number[]> {
    const group = this.#groupOfPublisher(publisher)
    if (!(await this.#hasReceipts(group).join())) return []
    const packetIds: number[] = []
    await scanRange(group.kv, rangeOf(group.keys.delayedReceiptsOf(publisher)), ({ key }) => {
      const { packetId } = receiptOf(key)
      if (packetId !== EPOCH_ITEM) packetIds.push(packetId)
      return true
    })
    return packetIds
  }

  release(receipt: DelayedReceipt): Promise<void> {
    return this.#groupOfPublisher(receipt.publisher).submit(releaseDelayed(receipt))
  }

  async forget(publishers: readonly number[]): Promise<void> {
    const groups = new Set(publishers.map((publisher) => this.#groupOfPublisher(publisher)))
    const part = (group: GroupClient): readonly number[] => publishers.filter((publisher) => this.#groupOfPublisher(publisher) === group)
    await Promise.all([...groups].map((group) => group.submit(forgetDelayed(part(group)))))
  }

  #groupOfPublisher(publisher: number): GroupClient {
    return must(this.#groups[publisher % this.#groups.length], 'there is a data group')
  }

  #byGroup(keys: readonly DelayedKey[]): readonly (readonly [GroupClient, readonly DelayedKey[]])[] {
    const ordinal = (key: DelayedKey): number => ordinalOfDelayed(key, this.#groups.length)
    return this.#groups
      .map((group, at) => [group, keys.filter((key) => ordinal(key) === at)] as const)
      .filter(([, part]) => part.length > 0)
  }
}

async function hasReceipts(group: GroupClient): Promise<boolean> {
  await group.barrier()
  return (await group.kv.scan({ ...group.keys.delayedReceipts(), limit: 1 })).length > 0
}

async function page(group: GroupClient, tenant: TenantId, after: DelayedKey | undefined, count: number): Promise<readonly KvPair[]> {
  await group.barrier()
  const { gte, lt } = group.keys.delayedHeads(tenant)
  const pairs: KvPair[] = []
  await scanRange(group.kv, { gte: after === undefined ? gte : keyAfter(group.keys.delayedHead(tenant, after)), lt }, (pair) => {
    pairs.push(pair)
    return pairs.length < count
  })
  return pairs
}

/** Ordinal of the data group that assigned the id. */
const ordinalOfDelayed = ({ id }: DelayedKey, groups: number): number => (id - 1) % groups

export const delayedEntryOf = ({ key, value }: KvPair): DelayedEntry => ({ ...delayedKeyOf(key), ...decodeDelayedHead(value) })
