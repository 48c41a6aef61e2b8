// SPDX-License-Identifier: Apache-2.0
// Runs one fetch loop for each broker of the source that leads mirrored partitions.
import { Sleeper } from '#base/async/sleep'
import { groupBy } from '#base/collection/group-by'
import type { Clock } from '#base/port/clock'
import type { BrokerAddress } from '#contract/client/kafka-gateway'
import type { MirrorHost } from '#contract/client/kafka-mirror'
import { fetchCommitted } from '../client/fetch-committed.ts'
import type { KafkaClient } from '../client/kafka-client.ts'
import type { PartitionMirror } from './partition-mirror.ts'

/** A loop holds two responses at most: the one that is being stored, and the next. */
const LIMITS = { waitMs: 500, bytesMax: 4 * 1024 * 1024, partitionBytesMax: 1024 * 1024 }
/** The wait while a partition is about to join the fetches. */
const OPENING_WAIT_MS = 50
/** Without a fetch in flight, a restart of the broker would go unnoticed. None takes less than this. */
const UNWATCHED_MS_MAX = 1_000

export class LeaderFetchers {
  readonly #clock: Clock
  readonly #client: KafkaClient
  readonly #host: Pick<MirrorHost, 'refusal' | 'throttled'>
  readonly #sleeper: Sleeper
  readonly #loops = new Map<BrokerAddress, Promise<void>>()
  #assigned: ReadonlyMap<BrokerAddress | undefined, readonly PartitionMirror[]> = new Map()
  readonly #unthrottle = new Set<() => void>()

  constructor(clock: Clock, client: KafkaClient, host: Pick<MirrorHost, 'refusal' | 'throttled'>) {
    this.#clock = clock
    this.#client = client
    this.#host = host
    this.#sleeper = new Sleeper(clock)
  }

  /** Replaces the partitions. A loop ends when its broker leads none of them. */
  assign(partitions: readonly PartitionMirror[]): void {
    this.#assigned = groupBy(partitions, ({ leader }) => leader)
    for (const leader of this.#assigned.keys())
      if (leader !== undefined && !this.#loops.has(leader))
        this.#loops.set(
          leader,
          this.#follow(leader).finally(() => this.#loops.delete(leader)),
        )
  }

  /** The client must be closed, which ends the fetches in flight. */
  async stop(): Promise<void> {
    this.assign([])
    this.#sleeper.wake()
    for (const unthrottle of this.#unthrottle) unthrottle()
    await Promise.all(this.#loops.values())
  }

  async #follow(leader: BrokerAddress): Promise<void> {
    let answeredAtMs = this.#clock.monotonic()
    for (let round = 0; this.#assigned.has(leader); round++) {
      await this.#waitOutRates()
      const partitions = this.#assigned.get(leader)?.filter((partition) => partition.leader === leader) ?? []
      if (this.#host.refusal() !== undefined) {
        await this.#sleeper.sleep(LIMITS.waitMs)
        continue
      }
      if (this.#clock.monotonic() - answeredAtMs > UNWATCHED_MS_MAX) for (const partition of partitions) partition.restart()
      answeredAtMs = this.#clock.monotonic()
      const positions = partitions.flatMap((partition) => partition.position() ?? [])
      const waitMs = partitions.some(({ isOpening }) => isOpening) ? OPENING_WAIT_MS : LIMITS.waitMs
      if (positions.length === 0) {
        await this.#sleeper.sleep(waitMs)
        continue
      }
      // The broker fills its response in this order.
      positions.push(...positions.splice(0, round % positions.length))
      try {
        const results = await fetchCommitted(this.#client, leader, positions, { ...LIMITS, waitMs })
        answeredAtMs = this.#clock.monotonic()
        await Promise.all(positions.map(({ owner }) => owner.settled()))
        await Promise.all(results.map((result) => result.position.owner.accept(result)))
      } catch (error) {
        for (const { owner } of positions) owner.fail(error)
      }
    }
  }

  async #waitOutRates(): Promise<void> {
    const throttled = this.#host.throttled()
    if (throttled === undefined) return
    await new Promise<void>((resolve) => {
      this.#unthrottle.add(resolve)
      void throttled.then(resolve).finally(() => this.#unthrottle.delete(resolve))
    })
  }
}
