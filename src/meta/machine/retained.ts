// SPDX-License-Identifier: Apache-2.0
// State machine for retained messages: the latest message of each topic, by log position.
//
// A deletion leaves a tombstone with its position. After a crash, a log's owner replays retained records from a watermark, and a
// deleted value would otherwise reappear until its deletion is replayed too. Tombstones last an hour by the proposers' clocks, far
// longer than a replay. The state converges even without them.
//
// The stored totals cover only `default`. The group's index has those of the other tenants.

import { assertNever } from '#base/assert'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { decodeCount, encodeCount } from '../codec/count-codec.ts'
import type { GroupKeys } from '../codec/key.ts'
import { decodeBody, decodeHead, encodeHead, type RetainedHead } from '../codec/retained-codec.ts'
import { tenantOfName } from '../codec/tenant-codec.ts'
import { COMMAND } from '../command/command.ts'
import { decodeRetainedCommand, type EncodedWrite, type RetainedCommand, type RetainedReply } from '../command/retained-command.ts'
import type { Machine, ReadSet, StateView } from './state-machine.ts'

export const TOMBSTONE_MS = 3_600_000

export class RetainedMachine implements Machine<RetainedCommand> {
  readonly commandTypes = [COMMAND.retain, COMMAND.collectRetained, COMMAND.eraseRetained]
  readonly #keys: GroupKeys

  constructor(keys: GroupKeys) {
    this.#keys = keys
  }

  decode(type: number, body: Buffer): RetainedCommand {
    return decodeRetainedCommand(type, body)
  }

  validate(command: RetainedCommand): void {
    if (command.kind !== 'retain') return
    for (const { topic, body } of command.writes) if (body !== undefined) decodeBody(topic, body)
  }

  declareReads(command: RetainedCommand, reads: ReadSet): void {
    reads.key(this.#keys.retainedCount)
    reads.key(this.#keys.retainedBytes)
    if (command.kind === 'collect') {
      for (const { tenant, topic } of command.dues) reads.key(this.#keys.retainedHead(tenant, topic))
    } else {
      for (const { topic } of command.kind === 'retain' ? command.writes : command.topics)
        reads.key(this.#keys.retainedHead(command.tenant, topic))
    }
  }

  apply(command: RetainedCommand, view: StateView): RetainedReply {
    const before = { count: decodeCount(view.get(this.#keys.retainedCount)), bytes: decodeCount(view.get(this.#keys.retainedBytes)) }
    const totals = { ...before }
    switch (command.kind) {
      case 'retain':
        for (const write of command.writes) this.#store(command.tenant, write, command.nowMs, view, totals)
        break
      case 'collect':
        for (const { tenant, topic, dueMs } of command.dues) this.#collect(tenant, topic, dueMs, command.nowMs, view, totals)
        break
      case 'erase':
        for (const { topic } of command.topics) this.#erase(command.tenant, topic, view, totals)
        break
      default:
        return assertNever(command)
    }
    if (totals.count !== before.count) view.put(this.#keys.retainedCount, encodeCount(totals.count))
    if (totals.bytes !== before.bytes) view.put(this.#keys.retainedBytes, encodeCount(totals.bytes))
    return totals
  }

  #store(tenant: string, write: EncodedWrite, nowMs: number, view: StateView, totals: Totals): void {
    const { topic, log, position, appendTimeMs, body } = write
    const old = this.#head(tenant, topic, view)
    if (old !== undefined && isStale(write, old)) return
    if (body === undefined) {
      this.#writeTombstone(tenant, topic, { log, position, appendTimeMs }, old, nowMs, view)
    } else {
      view.put(this.#keys.retainedBody(tenant, topic), body)
      const head = { log, position, appendTimeMs, removed: false, dueMs: write.expiryMs, sizeBytes: body.length }
      this.#replace(tenant, topic, head, old, view)
    }
    const count = liveCount(body !== undefined) - liveCount(old !== undefined && !old.removed)
    grow(totals, tenant, count, (body?.length ?? 0) - (old?.sizeBytes ?? 0))
  }

  #erase(tenant: string, topic: string, view: StateView, totals: Totals): void {
    const old = this.#head(tenant, topic, view)
    if (old === undefined) return
    view.delete(this.#keys.retainedHead(tenant, topic))
    view.delete(this.#keys.retainedBody(tenant, topic))
    if (old.dueMs !== 0) view.delete(this.#keys.retainedDue(old.dueMs, tenant, topic))
    grow(totals, tenant, -liveCount(!old.removed), -old.sizeBytes)
  }

  /** Turns an expired message into a tombstone, or deletes an expired tombstone. */
  #collect(tenant: string, topic: string, dueMs: number, nowMs: number, view: StateView, totals: Totals): void {
    if (dueMs > nowMs) return
    const old = this.#head(tenant, topic, view)
    if (old === undefined || old.dueMs !== dueMs) return
    if (!old.removed) {
      this.#writeTombstone(tenant, topic, old, old, nowMs, view)
      grow(totals, tenant, -1, -old.sizeBytes)
      return
    }
    view.delete(this.#keys.retainedHead(tenant, topic))
    view.delete(this.#keys.retainedDue(dueMs, tenant, topic))
  }

  #writeTombstone(
    tenant: string,
    topic: string,
    { log, position, appendTimeMs }: Pick<RetainedHead, 'log' | 'position' | 'appendTimeMs'>,
    old: RetainedHead | undefined,
    nowMs: number,
    view: StateView,
  ): void {
    view.delete(this.#keys.retainedBody(tenant, topic))
    const tombstone = { log, position, appendTimeMs, removed: true, dueMs: nowMs + TOMBSTONE_MS, sizeBytes: 0 }
    this.#replace(tenant, topic, tombstone, old, view)
  }

  #replace(tenant: string, topic: string, head: RetainedHead, old: RetainedHead | undefined, view: StateView): void {
    if (old !== undefined && old.dueMs !== 0) view.delete(this.#keys.retainedDue(old.dueMs, tenant, topic))
    if (head.dueMs !== 0) view.put(this.#keys.retainedDue(head.dueMs, tenant, topic), DUE)
    view.put(this.#keys.retainedHead(tenant, topic), encodeHead(head))
  }

  #head(tenant: string, topic: string, view: StateView): RetainedHead | undefined {
    const bytes = view.get(this.#keys.retainedHead(tenant, topic))
    return bytes === undefined ? undefined : decodeHead(bytes)
  }
}

/** Whether the stored value is newer than the write. */
function isStale(write: EncodedWrite, old: RetainedHead): boolean {
  if (old.log === write.log) return old.position >= write.position
  return write.isRepeated && old.appendTimeMs > write.appendTimeMs
}

/** Placeholder value of an expiry index entry, whose data is all in the key. */
export const DUE = Buffer.of(1)

/** Running totals while a command is applied. */
interface Totals {
  count: number
  bytes: number
}

/** Never below zero: stores written before bytes were counted begin at zero. */
function grow(totals: Totals, tenant: string, count: number, bytes: number): void {
  if (tenantOfName(tenant) !== DEFAULT_TENANT) return
  totals.count += count
  totals.bytes = Math.max(0, totals.bytes + bytes)
}

const liveCount = (live: boolean): number => (live ? 1 : 0)
