// SPDX-License-Identifier: Apache-2.0
// The final checks of an MQTT run: after healing, all outstanding messages must arrive, and the stored state must match what was published.
import { must } from '#base/assert'
import type { DeliveryOracle } from './checker/delivery-oracle.ts'
import { HistoryReader } from './client/history-reader.ts'
import { RetainedReader } from './client/retained-reader.ts'
import type { SimNetwork } from './port/network.ts'
import { SimFailure, type World } from './world/world.ts'

/** The virtual time that a healed node and its clients may spend without progress. */
const STANDSTILL_MS_MAX = 120_000
const MISSING_SHOWN_MAX = 10
/** Longer than any stall of the network. */
const QUIET_MS = 8_000
/** Allows for a long history on a high-latency link with a small window. */
const READING_MS_MAX = 3_600_000
const POLL_MS = 250

/** What the final checks need from the clients. */
export interface CheckedClients {
  /** The number of queued or unacknowledged messages. */
  readonly backlog: number
  readonly isSettled: boolean
  /** Describes the clients that have not settled. */
  unsettledClients(): readonly string[]
}

export class FinalChecks {
  readonly #world: World
  readonly #network: SimNetwork
  readonly #oracle: DeliveryOracle
  readonly #clientPool: CheckedClients
  readonly #quietMs: number

  /** `quietMs`: how long to watch for duplicate or unexpected messages after the last expected one, and the silence that ends a read. */
  constructor(world: World, network: SimNetwork, oracle: DeliveryOracle, clientPool: CheckedClients, quietMs = QUIET_MS) {
    this.#world = world
    this.#network = network
    this.#oracle = oracle
    this.#clientPool = clientPool
    this.#quietMs = quietMs
  }

  /** Waits as long as the outstanding work shrinks. A slow client on a slow link may take an hour. */
  async awaitDeliveries(): Promise<void> {
    const left = (): number => this.#clientPool.backlog + this.#oracle.missingCount
    const settled = (): boolean => this.#clientPool.isSettled && left() === 0
    let leastBacklog = Number.POSITIVE_INFINITY
    for (let before = Number.POSITIVE_INFINITY; !(await this.#world.reaches(STANDSTILL_MS_MAX, POLL_MS, settled)); before = left()) {
      // One publish can owe many deliveries, so the total may grow while throttled publishers make progress.
      const { backlog } = this.#clientPool
      if (left() >= before && backlog >= leastBacklog) throw new SimFailure(this.#unsettled())
      leastBacklog = Math.min(leastBacklog, backlog)
    }
    await this.#world.runFor(Math.max(0, this.#oracle.lastDueMs - this.#world.nowMs) + this.#quietMs)
  }

  /** Checks retained values and history concurrently, because each reader ends with a long wait for silence. */
  async checkKept(filter: string, retainedPort: number, historyPort: number): Promise<void> {
    const request = { port: retainedPort, filter, mayLag: this.#oracle.mayLag }
    const retained = new RetainedReader(this.#world, this.#network, this.#world.random.stream('retained reader'), request)
    await this.checkHistory(historyPort)
    await this.#readAll(retained)
    const readAtMs = must(retained.quietSinceMs(), 'a reader that is done has subscribed') + this.#quietMs
    this.#oracle.retained.check(retained.values, retained.connectingSinceMs, readAtMs)
  }

  /** Checks the stored history from the start, and again from an offset within it. */
  async checkHistory(port: number): Promise<void> {
    const random = this.#world.random.stream('history reader')
    const read = async (replayFrom: string): Promise<HistoryReader> => {
      const reader = new HistoryReader(this.#world, this.#network, random, { port, filter: '#', replayFrom })
      await this.#readAll(reader)
      return reader
    }
    const { entries, connectingSinceMs } = await read('earliest')
    this.#oracle.history.checkWhole(entries, connectingSinceMs, this.#world.nowMs)
    this.#oracle.retained.noteStored(new Set(entries.map(({ payload }) => payload)))
    if (entries.length === 0) return
    const { offset } = random.pick(entries)
    this.#oracle.history.checkFrom(offset, (await read(String(offset))).entries, entries, this.#world.nowMs)
  }

  /** Reads until no message has arrived for the quiet period. */
  async #readAll(reader: RetainedReader | HistoryReader): Promise<void> {
    const quietMs = (): number => this.#world.nowMs - (reader.quietSinceMs() ?? Number.POSITIVE_INFINITY)
    if (!(await this.#world.reaches(READING_MS_MAX, POLL_MS, () => quietMs() > this.#quietMs)))
      throw new SimFailure(`not within ${READING_MS_MAX} ms: all is read`)
    reader.close()
  }

  #unsettled(): string {
    const title = `${STANDSTILL_MS_MAX} ms without progress after everything was healed, ${this.#oracle.missingCount} deliveries are owed:`
    return [title, ...this.#oracle.missing(MISSING_SHOWN_MAX), ...this.#clientPool.unsettledClients()].join('\n  ')
  }
}
