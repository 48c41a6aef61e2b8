// SPDX-License-Identifier: Apache-2.0
// Fences zombie brokers. A hung broker may resume with messages of clients that have published elsewhere since, or whose will messages
// were published. Every append therefore carries its writer's generation. A log learns the lowest valid generations before it gets
// further messages, and rejects the batches below them (D-465, D-4190).
//
//   request := log u32 | (node u32 | first boot that may write u64)*             answer := nothing
import { readUint64, writeUint64 } from '#base/binary/bytes'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId } from '#contract/client/engine-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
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
  readonly generations: WriterGenerations
}

/** A generation rises with each incarnation of its node, and whenever the node's right to append is revoked. */
export interface WriterGenerations {
  readonly own: number
  /** The publishers whose unsent batches must fail, because their sessions have moved. */
  readonly withdrawn: Pick<ReadonlySet<number>, 'size' | 'has'>
  /** 1 unless the node was fenced or revoked. */
  lowestOf(node: NodeId): number
  /** Calls `revoked` after each revocation. */
  watch(revoked: () => void): void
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
    options.incarnations.generations.watch(() => this.#refresh())
  }

  /** The boot number for this node's new appends. */
  get boot(): number {
    return INCARNATION_BOOTS_FROM + this.#options.incarnations.generations.own
  }

  get incarnation(): number {
    return this.#options.incarnations.own()
  }

  isWithdrawn(batch: RecordBatch): boolean {
    const { withdrawn } = this.#options.incarnations.generations
    if (withdrawn.size === 0) return false
    const cursor = new RecordCursor()
    for (cursor.reset(batch); cursor.next(); ) if (withdrawn.has(cursor.publisher)) return true
    return false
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
    const all = members().map((node) => ({ node, boot: INCARNATION_BOOTS_FROM + incarnations.generations.lowestOf(node) }))
    const fences = all.filter(({ boot }) => boot > INCARNATION_BOOTS_FROM + 1)
    if (JSON.stringify(fences) === JSON.stringify(this.#fences)) return
    this.#fences = fences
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
