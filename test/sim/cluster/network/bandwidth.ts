// SPDX-License-Identifier: Apache-2.0
// Limits the bytes per second that reach a node. All its connections share one queue, except that a single packet overtakes the others'
// bulk, as it would under TCP's fair sharing. Without a limit nothing is delayed, scheduled or drawn.
import type { NodeId } from '#base/port/peer-transport'
import type { World } from '../../world/world.ts'

const PACKET_BYTES = 1_400

export class Bandwidth {
  readonly #world: World
  readonly #lines = new Map<NodeId, { readonly bytesPerMs: number; freeAtMs: number }>()

  constructor(world: World) {
    this.#world = world
  }

  limit(to: NodeId, bytesPerSecond: number): void {
    this.#lines.set(to, { bytesPerMs: bytesPerSecond / 1000, freeAtMs: 0 })
  }

  isLimited(to: NodeId): boolean {
    return this.#lines.has(to)
  }

  /** How long the bytes queued for a node will take. */
  backlogMs(to: NodeId): number {
    return Math.max(0, (this.#lines.get(to)?.freeAtMs ?? 0) - this.#world.nowMs)
  }

  /** Queues the bytes, and returns their delay. */
  transmit(to: NodeId, bytes: number): number {
    const line = this.#lines.get(to)
    if (line === undefined) return 0
    const ownMs = bytes / line.bytesPerMs
    const queuedMs = this.backlogMs(to) + ownMs
    line.freeAtMs = this.#world.nowMs + queuedMs
    return bytes <= PACKET_BYTES ? ownMs : queuedMs
  }
}
