// SPDX-License-Identifier: Apache-2.0
// State machine for delayed messages, ordered by due time. A QoS 2 message and its receipt (the packet id) are written atomically, so
// a retransmission is never stored twice. The session epoch fences late writes from a client's previous broker.

import { assertNever } from '#base/assert'
import type { DelayedKey } from '#contract/client/delayed-client'
import type { TenantId } from '#contract/record/tenant'
import { decodeCount, encodeCount } from '../codec/count-codec.ts'
import { decodeDelayedBody, decodeDelayedHead, decodeDelayedKey, encodeDelayedKey } from '../codec/delayed-codec.ts'
import { EPOCH_ITEM, type GroupKeys, packetIdBytes } from '../codec/key.ts'
import { COMMAND } from '../command/command.ts'
import { type DelayedCommand, decodeDelayedCommand, type PutCommand } from '../command/delayed-command.ts'
import type { Machine, ReadSet, StateView } from './state-machine.ts'

export class DelayedMachine implements Machine<DelayedCommand> {
  readonly commandTypes = [
    COMMAND.putDelayed,
    COMMAND.putDelayedOnce,
    COMMAND.takeDelayed,
    COMMAND.releaseDelayed,
    COMMAND.forgetDelayed,
    COMMAND.tenantDelayed,
  ]
  readonly #keys: GroupKeys
  readonly #ordinal: number
  readonly #groupCount: number

  /** Message ids encode `ordinal` modulo `groupCount`, so an id identifies its group. Each tenant counts its own ids. */
  constructor(keys: GroupKeys, ordinal: number, groupCount: number) {
    this.#keys = keys
    this.#ordinal = ordinal
    this.#groupCount = groupCount
  }

  decode(type: number, body: Buffer): DelayedCommand {
    return decodeDelayedCommand(type, body)
  }

  validate(command: DelayedCommand): void {
    if (command.kind !== 'put') return
    decodeDelayedHead(command.head)
    decodeDelayedBody(command.body)
  }

  declareReads(command: DelayedCommand, reads: ReadSet): void {
    switch (command.kind) {
      case 'put':
        reads.key(this.#keys.delayedCounter(command.tenant))
        if (command.receipt !== undefined) reads.key(this.#keys.delayedReceipt(command.receipt))
        if (command.receipt !== undefined && command.epoch > 0) reads.key(this.#keys.delayedEpoch(command.receipt.publisher))
        return
      case 'take':
        for (const key of command.keys) reads.key(this.#keys.delayedHead(command.tenant, key))
        return
      case 'release':
      case 'eraseCounter':
        return
      case 'forget':
        for (const uid of command.publishers)
          reads.items(this.#keys.delayedReceiptsOf(uid), { key: this.#keys.delayedCounter(command.tenant), itemsOf: alwaysScan })
        return
      default:
        assertNever(command)
    }
  }

  apply(command: DelayedCommand, view: StateView): unknown {
    switch (command.kind) {
      case 'put':
        return this.#put(command.tenant, command, view)
      case 'take':
        return command.keys.map((key) => this.#take(command.tenant, key, view))
      case 'release':
        view.deleteItem(this.#keys.delayedReceiptsOf(command.receipt.publisher), packetIdBytes(command.receipt.packetId))
        return undefined
      case 'forget':
        for (const uid of command.publishers) view.deleteItems(this.#keys.delayedReceiptsOf(uid))
        return undefined
      case 'eraseCounter':
        view.delete(this.#keys.delayedCounter(command.tenant))
        return undefined
      default:
        return assertNever(command)
    }
  }

  /** Returns undefined if the write is fenced by a later epoch. */
  #put(tenant: TenantId, { dueMs, receipt, epoch, head, body }: PutCommand, view: StateView): DelayedKey | undefined {
    const known = receipt && view.get(this.#keys.delayedReceipt(receipt))
    if (known !== undefined) return decodeDelayedKey(known)
    if (receipt !== undefined && epoch > 0) {
      const newest = decodeCount(view.get(this.#keys.delayedEpoch(receipt.publisher)))
      if (epoch < newest) return undefined
      if (epoch > newest) view.putItem(this.#keys.delayedReceiptsOf(receipt.publisher), packetIdBytes(EPOCH_ITEM), encodeCount(epoch))
    }
    const count = decodeCount(view.get(this.#keys.delayedCounter(tenant))) + 1
    const key = { dueMs, id: (count - 1) * this.#groupCount + this.#ordinal + 1 }
    view.put(this.#keys.delayedCounter(tenant), encodeCount(count))
    view.put(this.#keys.delayedHead(tenant, key), head)
    view.put(this.#keys.delayedBody(tenant, key), body)
    if (receipt !== undefined)
      view.putItem(this.#keys.delayedReceiptsOf(receipt.publisher), packetIdBytes(receipt.packetId), encodeDelayedKey(key))
    return key
  }

  #take(tenant: TenantId, key: DelayedKey, view: StateView): boolean {
    if (view.get(this.#keys.delayedHead(tenant, key)) === undefined) return false
    view.delete(this.#keys.delayedHead(tenant, key))
    view.delete(this.#keys.delayedBody(tenant, key))
    return true
  }
}

const alwaysScan = (): 'scan' => 'scan'
