// SPDX-License-Identifier: Apache-2.0
// The end of a run with MQTT clients: once all is healed, all that is owed must arrive, and what is kept must be what was published.
import { must } from '#base/assert'
import type { DeliveryOracle } from './checker/delivery-oracle.ts'
import { HistoryReader } from './client/history-reader.ts'
import { RetainedReader } from './client/retained-reader.ts'
import type { SimNetwork } from './port/network.ts'
import { SimFailure, type World } from './world/world.ts'

/** Virtual time that a healed node and its clients may go without coming closer to having kept every promise. */
const STANDSTILL_MS_MAX = 120_000
const MISSING_TOLD_MAX = 10
/** What comes too much, and what nobody waits for, comes within this time after all is delivered and the last delayed message is due. */
const AFTERMATH_MS = 8_000
/** Longer than any stall of the network. */
const READING_QUIET_MS = 8_000
/** A long history on a long way with a small window takes its time. */
const READING_MS_MAX = 3_600_000
const POLL_MS = 250

/** The clients of a run, as far as its end depends on them. */
export interface Company {
  /** Messages that they have handed over and that are not acknowledged. */
  readonly backlog: number
  readonly isSettled: boolean
  /** Who has not settled down, and why. */
  restless(): readonly string[]
}

export class LastLook {
  readonly #world: World
  readonly #network: SimNetwork
  readonly #oracle: DeliveryOracle
  readonly #crowd: Company

  constructor(world: World, network: SimNetwork, oracle: DeliveryOracle, crowd: Company) {
    this.#world = world
    this.#network = network
    this.#oracle = oracle
    this.#crowd = crowd
  }

  /** Goes on as long as what is left becomes less: a slow client on a long way may take an hour. */
  async keepPromises(): Promise<void> {
    const left = (): number => this.#crowd.backlog + this.#oracle.missingCount
    const settled = (): boolean => this.#crowd.isSettled && left() === 0
    for (let least = Number.POSITIVE_INFINITY; !(await this.#world.reaches(STANDSTILL_MS_MAX, POLL_MS, settled)); least = left()) {
      if (left() >= least) throw new SimFailure(this.#unsettled())
    }
    await this.#world.runFor(Math.max(0, this.#oracle.lastDueMs - this.#world.nowMs) + AFTERMATH_MS)
  }

  /** The retained values and the history. Both are read at once, since each reader waits for long to see that nothing more comes. */
  async checkKept(retainedPort: number, historyPort: number): Promise<void> {
    const request = { port: retainedPort, filter: 't/#', mayLag: this.#oracle.mayLag }
    const retained = new RetainedReader(this.#world, this.#network, this.#world.random.stream('retained reader'), request)
    await this.checkHistory(historyPort)
    await this.#readAll(retained)
    const readAtMs = must(retained.quietSinceMs(), 'a reader that is done has subscribed') + READING_QUIET_MS
    this.#oracle.retained.check(retained.values, retained.connectingSinceMs, readAtMs)
  }

  /** What is stored, whole, and once more from a place in it. */
  async checkHistory(port: number): Promise<void> {
    const random = this.#world.random.stream('history reader')
    const read = async (replayFrom: string): Promise<HistoryReader> => {
      const reader = new HistoryReader(this.#world, this.#network, random, { port, filter: '#', replayFrom })
      await this.#readAll(reader)
      return reader
    }
    const { entries, connectingSinceMs } = await read('earliest')
    this.#oracle.history.checkWhole(entries, connectingSinceMs, this.#world.nowMs)
    if (entries.length === 0) return
    const { offset } = random.pick(entries)
    this.#oracle.history.checkFrom(offset, (await read(String(offset))).entries, entries, this.#world.nowMs)
  }

  /** Until nothing has come for long enough. */
  async #readAll(reader: RetainedReader | HistoryReader): Promise<void> {
    const quietMs = (): number => this.#world.nowMs - (reader.quietSinceMs() ?? Number.POSITIVE_INFINITY)
    if (!(await this.#world.reaches(READING_MS_MAX, POLL_MS, () => quietMs() > READING_QUIET_MS)))
      throw new SimFailure(`not within ${READING_MS_MAX} ms: all is read`)
    reader.close()
  }

  #unsettled(): string {
    const title = `${STANDSTILL_MS_MAX} ms without progress after everything was healed, ${this.#oracle.missingCount} deliveries are owed:`
    return [title, ...this.#oracle.missing(MISSING_TOLD_MAX), ...this.#crowd.restless()].join('\n  ')
  }
}
