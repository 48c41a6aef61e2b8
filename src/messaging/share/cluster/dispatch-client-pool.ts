// SPDX-License-Identifier: Apache-2.0
// The dispatch clients of a node, one per owning broker, and the failure detector for those brokers.
import { isPlatformError } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { RpcClient, UnaryHandler } from '#contract/client/cluster/rpc'
import type { BrokerIdentity } from '#contract/record/session'
import { DispatchClient, type DispatchReceiver } from './dispatch-client.ts'
import type { Dispatcher } from './dispatcher.ts'
import { SHARE_METHOD, SHARE_SERVICE } from './share-wire.ts'

/** A broker is considered dead if it is unreachable for this long and no other node reaches it. */
const DEAD_MS = 1_000
const CALL_MS = 1_000
const YES = Buffer.of(1)
const NO = Buffer.of(0)
const PING = Buffer.alloc(0)

export class DispatchClientPool {
  readonly #client: Pick<RpcClient, 'unary' | 'duplex'>
  readonly #clock: Clock
  readonly #incarnation: () => BrokerIdentity
  readonly #others: () => readonly number[]
  readonly #connections = new Map<number, DispatchClient>()
  /** When each unreachable node was first lost. */
  readonly #unreachableSince = new Map<number, number>()

  constructor(
    client: Pick<RpcClient, 'unary' | 'duplex'>,
    clock: Clock,
    incarnation: () => BrokerIdentity,
    others: () => readonly number[],
  ) {
    this.#client = client
    this.#clock = clock
    this.#incarnation = incarnation
    this.#others = others
  }

  /** Returns 'refused' if the node does not own the group, and 'gone' if it does not respond. */
  async join(node: number, group: DispatchReceiver): Promise<Dispatcher | 'refused' | 'gone'> {
    const connection = this.#connectionTo(node)
    let isDone = false
    // A hung process keeps its connection open, so probe it while waiting.
    const check = async (): Promise<void> => {
      if (!isDone && !(await this.#probe(node, PING)) && !isDone) connection.close()
      if (!isDone) this.#clock.after(CALL_MS, check)
    }
    this.#clock.after(CALL_MS, check)
    const joined = await connection.join(group)
    isDone = true
    if (joined !== 'gone') this.#unreachableSince.delete(node)
    return joined
  }

  /** Whether the node has been unreachable for DEAD_MS and all indirect probes fail. */
  async isDead(node: number): Promise<boolean> {
    const sinceMs = this.#unreachableSince.get(node)
    if (sinceMs === undefined || this.#clock.monotonic() - sinceMs < DEAD_MS) return false
    const request = Buffer.from(String(node))
    const others = this.#others().filter((other) => other !== node)
    const reached = await Promise.all(others.map((other) => this.#probe(other, request)))
    return !reached.includes(true)
  }

  /** Serves a probe: an empty request is a ping, and a node id asks this node to ping that one. */
  readonly handleProbe: UnaryHandler = async (request) => {
    if (request.length === 0) return YES
    return (await this.#probe(Number(request.toString()), PING)) ? YES : NO
  }

  close(): void {
    for (const connection of [...this.#connections.values()]) connection.close()
  }

  #connectionTo(node: number): DispatchClient {
    let connection = this.#connections.get(node)
    if (connection === undefined) {
      connection = new DispatchClient(this.#client, node, this.#incarnation, this.#clock, (ended) => {
        if (this.#connections.get(node) === ended) this.#connections.delete(node)
        if (!this.#unreachableSince.has(node)) this.#unreachableSince.set(node, this.#clock.monotonic())
      })
      this.#connections.set(node, connection)
    }
    return connection
  }

  async #probe(node: number, request: Buffer): Promise<boolean> {
    try {
      const reply = await this.#client.unary(node, `${SHARE_SERVICE}/${SHARE_METHOD.reach}`, request, CALL_MS)
      return reply[0] === 1
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return false
    }
  }
}
