// SPDX-License-Identifier: Apache-2.0
// The streams to the brokers that hand out groups with members here, and whether a broker that does not answer is gone.
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { RpcClient, UnaryHandler } from '#contract/client/cluster/rpc'
import type { BrokerIdentity } from '#contract/record/session'
import type { Desk } from './desk.ts'
import { DeskLine, type LineGroup } from './desk-line.ts'
import { SHARE_METHOD, SHARE_SERVICE } from './share-wire.ts'

/** A broker that is out of reach for so long, for all other nodes too, has ended. */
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
  /** Nodes that do not answer, with the time since when. */
  readonly #silent = new Map<number, number>()

  constructor(client: Pick<RpcClient, 'unary' | 'duplex'>, clock: Clock, life: () => BrokerIdentity, others: () => readonly number[]) {
    this.#client = client
    this.#clock = clock
    this.#life = life
    this.#others = others
  }

  /** 'refused' when that node does not hand the group out, 'gone' when it does not answer. */
  async join(node: number, group: LineGroup): Promise<Desk | 'refused' | 'gone'> {
    const line = this.#lineTo(node)
    let isOver = false
    // A process that hangs is still connected to, and says nothing.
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

  /** Whether the node was out of reach for a while, and is so for the other nodes. */
  async isDead(node: number): Promise<boolean> {
    const sinceMs = this.#silent.get(node)
    if (sinceMs === undefined || this.#clock.monotonic() - sinceMs < DEAD_MS) return false
    const request = Buffer.from(String(node))
    const others = this.#others().filter((other) => other !== node)
    const reached = await Promise.all(others.map((other) => this.#ask(other, request)))
    return !reached.includes(true)
  }

  /** Whether this node reaches the one that the request names; without a name, whether it is there itself. */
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
