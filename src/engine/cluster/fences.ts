// SPDX-License-Identifier: Apache-2.0
// A broker that was taken for dead may wake with messages of clients whose wills the others have published meanwhile. So a node writes under the life of its broker, and a log
// learns which lives are fenced before it is given a will: from then on it refuses their batches (D-465).
//
//   request := log u32 | (node u32 | first boot that may write u64)*             answer := nothing
import { readUint64, writeUint64 } from '#base/binary/bytes'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { LogId } from '#contract/client/engine-client'
import type { Fence } from '../log/append/append-number.ts'

export const FENCE_CALL = 'fence'

/** Boots that stand for lives begin here. Those of processes are times in ms, and lower: a node goes on from one kind to the other. */
const LIFE_BOOTS_FROM = 2 ** 48
const FENCE_BYTES = 12

/** What the metadata says of the lives of brokers. */
export interface BrokerLives {
  /** False while a member runs a program that writes under the boot of its process: a fence would lock it out for good. */
  areFencedInLogs(): boolean
  /** Boot epoch of the life that this node leads. */
  own(): number
  /** The latest life of a node that is fenced; 0 for none. */
  lastFenced(node: NodeId): number
  /** `fenced` is called whenever more lives are. */
  follow(fenced: () => void): void
}

export interface FencesOptions {
  /** Larger at every start of this node. */
  readonly processBoot: number
  readonly lives: BrokerLives
  /** The nodes that can reach a log. This one is among them. */
  readonly members: () => readonly NodeId[]
  /** Resolves when the leader refuses what the fences forbid. */
  readonly send: (leader: NodeId, log: LogId, fences: readonly Fence[]) => Promise<void>
  /** There are more fences, and no log is known to have them. */
  readonly onMore: () => void
}

export class Fences {
  readonly #options: FencesOptions
  /** Replaced when more lives are fenced. */
  #fences: readonly Fence[] = []
  /** Logs that have taken all of them. */
  readonly #taken = new Set<LogId>()
  /** By log, the leader whose answer is waited for. */
  readonly #asked = new Map<LogId, NodeId>()

  constructor(options: FencesOptions) {
    this.#options = options
    options.lives.follow(() => this.#review())
  }

  /** Under which this node writes now. */
  get boot(): number {
    const { lives, processBoot } = this.#options
    return lives.areFencedInLogs() ? LIFE_BOOTS_FROM + lives.own() : processBoot
  }

  /** Whether the log is known to refuse every life of which this node knows that it is fenced. */
  areTakenBy(log: LogId): boolean {
    return this.#fences.length === 0 || this.#taken.has(log) || !this.#options.lives.areFencedInLogs()
  }

  /** Hands the fences to the leader of the log, unless its answer is waited for already. `taken` is not called when that fails. */
  hand(log: LogId, leader: NodeId, taken: () => void): void {
    if (this.#asked.get(log) === leader) return
    this.#asked.set(log, leader)
    const fences = this.#fences
    const over = (): void => {
      if (this.#asked.get(log) === leader) this.#asked.delete(log)
    }
    void this.#options.send(leader, log, fences).then(
      () => {
        over()
        if (fences === this.#fences) this.#taken.add(log)
        taken()
      },
      (error: unknown) => {
        over()
        if (!isPlatformError(error)) throw error
      },
    )
  }

  /** The log is gone. */
  remove(log: LogId): void {
    this.#taken.delete(log)
  }

  #review(): void {
    const { lives, members } = this.#options
    const concerned = members().filter((node) => lives.lastFenced(node) > 0)
    this.#fences = concerned.map((node) => ({ node, boot: LIFE_BOOTS_FROM + lives.lastFenced(node) + 1 }))
    this.#taken.clear()
    this.#options.onMore()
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
  if (bytes.length % FENCE_BYTES !== 4) throw new PlatformError(ERROR_CODES.dataDamaged, 'a request about fences is cut short')
  const fences: Fence[] = []
  for (let at = 4; at < bytes.length; at += FENCE_BYTES) fences.push({ node: bytes.readUInt32BE(at), boot: readUint64(bytes, at + 4) })
  if (fences.some(({ boot }) => Number.isNaN(boot))) throw new PlatformError(ERROR_CODES.dataDamaged, 'a fence names an impossible boot')
  return { log: bytes.readUInt32BE(0), fences }
}
