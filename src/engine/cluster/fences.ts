// SPDX-License-Identifier: Apache-2.0
// Fences zombie brokers. A broker declared dead may resume with messages of clients whose wills were already published. Every append
// therefore carries the broker's incarnation, and a log learns the fenced incarnations before it gets a will, and rejects their
// batches (D-465).
//
//   request := log u32 | (node u32 | first boot that may write u64)*             answer := nothing
import { readUint64, writeUint64 } from '#base/binary/bytes'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId } from '#contract/client/engine-client'
import type { Fence } from '../log/append/append-number.ts'

export const FENCE_CALL = 'fence'

/** Boot numbers start here, above the millisecond timestamps that logs written by earlier releases hold. */
const INCARNATION_BOOTS_FROM = 2 ** 48
const FENCE_BYTES = 12

/** Broker incarnations, as recorded in the metadata. */
export interface BrokerIncarnations {
  /** Boot epoch of this node's current incarnation. */
  own(): number
  /** A node's latest fenced incarnation, or 0. */
  lastFenced(node: NodeId): number
  /** Calls `fenced` whenever another incarnation is fenced. */
  watch(fenced: () => void): void
}

export interface FencesOptions {
  readonly incarnations: BrokerIncarnations
  /** All nodes that can append, including this one. */
  readonly members: () => readonly NodeId[]
  /** Resolves when the leader enforces the fences. */
  readonly send: (leader: NodeId, log: LogId, fences: readonly Fence[]) => Promise<void>
  /** Called when there are new fences to distribute. */
  readonly onChange: () => void
}

export class Fences {
  readonly #options: FencesOptions
  /** Replaced on every change, so its identity serves as a version. */
  #fences: readonly Fence[] = []
  /** Logs that have accepted the current fences. */
  readonly #accepted = new Set<LogId>()
  /** The leader with a request in flight, by log. */
  readonly #inFlight = new Map<LogId, NodeId>()

  constructor(options: FencesOptions) {
    this.#options = options
    options.incarnations.watch(() => this.#refresh())
  }

  /** The boot number for this node's new appends. */
  get boot(): number {
    return INCARNATION_BOOTS_FROM + this.#options.incarnations.own()
  }

  get all(): readonly Fence[] {
    return this.#fences
  }

  /** Whether the log has accepted every fence known to this node. */
  areAcceptedBy(log: LogId): boolean {
    return this.#fences.length === 0 || this.#accepted.has(log)
  }

  /** Sends the fences to a leader, unless a request is in flight. Calls `onAccepted` only on success. */
  sendTo(log: LogId, leader: NodeId, onAccepted: () => void): void {
    if (this.#inFlight.get(log) === leader) return
    this.#inFlight.set(log, leader)
    const fences = this.#fences
    const settle = (): void => {
      if (this.#inFlight.get(log) === leader) this.#inFlight.delete(log)
    }
    void this.#options.send(leader, log, fences).then(
      () => {
        settle()
        if (fences === this.#fences) this.#accepted.add(log)
        onAccepted()
      },
      (error: unknown) => {
        settle()
        if (!isPlatformError(error)) throw error
      },
    )
  }

  remove(log: LogId): void {
    this.#accepted.delete(log)
  }

  #refresh(): void {
    const { incarnations, members } = this.#options
    const fencedNodes = members().filter((node) => incarnations.lastFenced(node) > 0)
    this.#fences = fencedNodes.map((node) => ({ node, boot: INCARNATION_BOOTS_FROM + incarnations.lastFenced(node) + 1 }))
    this.#accepted.clear()
    this.#options.onChange()
  }
}

export function encodeFences(log: LogId, fences: readonly Fence[]): Buffer {
  const bytes = Buffer.allocUnsafe(4 + fences.length * FENCE_BYTES)
  bytes.writeUInt32BE(log, 0)
  for (const [index, { node, boot }] of fences.entries()) {
    bytes.writeUInt32BE(node, 4 + index * FENCE_BYTES)
    writeUint64(bytes, boot, 8 + index * FENCE_BYTES)
  }
  return bytes
}

/** Throws dataDamaged. */
export function decodeFences(bytes: Buffer): { readonly log: LogId; readonly fences: readonly Fence[] } {
  if (bytes.length % FENCE_BYTES !== 4) throw new PlatformError(ERROR_CODES.dataDamaged, 'truncated fence request')
  const fences: Fence[] = []
  for (let at = 4; at < bytes.length; at += FENCE_BYTES) fences.push({ node: bytes.readUInt32BE(at), boot: readUint64(bytes, at + 4) })
  if (fences.some(({ boot }) => Number.isNaN(boot))) throw new PlatformError(ERROR_CODES.dataDamaged, 'a fence names an impossible boot')
  return { log: bytes.readUInt32BE(0), fences }
}
