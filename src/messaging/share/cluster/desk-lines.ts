// SPDX-License-Identifier: Apache-2.0
// The dispatch clients of a node, one per owning broker, and the failure detector for those brokers.
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { RpcClient, UnaryHandler } from '#contract/client/cluster/rpc'
import type { BrokerIdentity } from '#contract/record/session'
import type { Desk } from './desk.ts'
import { DeskLine, type LineGroup } from './desk-line.ts'
import { SHARE_METHOD, SHARE_SERVICE } from './share-wire.ts'

/** A broker is considered dead if it is unreachable for this long and no other node reaches it. */
const DEAD_MS = 1_000
const CALL_MS = 1_000
const YES = Buffer.of(1)
const NO = Buffer.of(0)
const ITSELF = Buffer.alloc(0)

export class DeskLines {
  readonly #client: Pick<RpcClient, 'unary' | 'duplex'>
  readonly #clock: Clock
  readonly #life: () => BrokerIdentity
  readonly #others: () => readonly number[]
  readonly #lines = new Map<number, DeskLine>()
  /** When each unreachable node was first lost. */
  readonly #silent = new Map<number, number>()

  constructor(client: Pick<RpcClient, 'unary' | 'duplex'>, clock: Clock, life: () => BrokerIdentity, others: () => readonly number[]) {
    this.#client = client
    this.#clock = clock
    this.#life = life
    this.#others = others
  }

  /** Returns 'refused' if the node does not own the group, and 'gone' if it does not respond. */
  async join(node: number, group: LineGroup): Promise<Desk | 'refused' | 'gone'> {
    const line = this.#lineTo(node)
    let isOver = false
    // A hung process keeps its connection open, so probe it while waiting.
    const look = async (): Promise<void> => {
      if (!isOver && !(await this.#ask(node, ITSELF)) && !isOver) line.close()
      if (!isOver) this.#clock.after(CALL_MS, look)
    }
    this.#clock.after(CALL_MS, look)
    const joined = await line.join(group)
    isOver = true
    if (joined !== 'gone') this.#silent.delete(node)
    return joined
  }

  /** Whether the node has been unreachable for DEAD_MS and all indirect probes fail. */
  async isDead(node: number): Promise<boolean> {
    const sinceMs = this.#silent.get(node)
    if (sinceMs === undefined || this.#clock.monotonic() - sinceMs < DEAD_MS) return false
    const request = Buffer.from(String(node))
    const others = this.#others().filter((other) => other !== node)
    const reached = await Promise.all(others.map((other) => this.#ask(other, request)))
    return !reached.includes(true)
  }

  /** Serves a probe: an empty request is a ping, and a node id asks this node to ping that one. */
  readonly answerReach: UnaryHandler = async (request) => {
    if (request.length === 0) return YES
    return (await this.#ask(Number(request.toString()), ITSELF)) ? YES : NO
  }

  close(): void {
    for (const line of [...this.#lines.values()]) line.close()
  }

  #lineTo(node: number): DeskLine {
    let line = this.#lines.get(node)
    if (line === undefined) {
      line = new DeskLine(this.#client, node, this.#life().bootEpoch, this.#clock, (ended) => {
        if (this.#lines.get(node) === ended) this.#lines.delete(node)
        if (!this.#silent.has(node)) this.#silent.set(node, this.#clock.monotonic())
      })
      this.#lines.set(node, line)
    }
    return line
  }

  async #ask(node: number, request: Buffer): Promise<boolean> {
    try {
      const answer = await this.#client.unary(node, `${SHARE_SERVICE}/${SHARE_METHOD.reach}`, request, CALL_MS)
      return answer[0] === 1
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return false
    }
  }
}
