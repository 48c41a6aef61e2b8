// SPDX-License-Identifier: Apache-2.0
// A fast or slow watch consumer that sometimes closes its watch and resumes from the same revision, possibly on another node.
import type { KvClient, KvWatch, KvWatchMessage } from '#contract/client/kv-client'
import type { SimRandom } from '../../world/random.ts'
import type { World } from '../../world/world.ts'
import type { WatchObserver } from './watch-checker.ts'

export interface WatchBehaviour {
  /** The mean processing time per message. */
  readonly readMs: number
  /** The probability of closing the watch after a message. */
  readonly leaveRatio: number
}

const REST_MS = 300
const HURRY_MS = 1

export class WatchActor {
  readonly #world: World
  readonly #random: SimRandom
  readonly #client: KvClient
  readonly #observer: WatchObserver
  #behaviour: WatchBehaviour
  #watch: KvWatch | undefined
  #stopped = false

  constructor(world: World, random: SimRandom, client: KvClient, observer: WatchObserver, behaviour: WatchBehaviour) {
    this.#world = world
    this.#random = random
    this.#client = client
    this.#observer = observer
    this.#behaviour = behaviour
    this.#openLater()
  }

  /** Reads at full speed from now on, because a slow consumer might never catch up. */
  hurry(): void {
    this.#behaviour = { readMs: HURRY_MS, leaveRatio: 0 }
  }

  stop(): void {
    this.#stopped = true
    this.#watch?.close()
  }

  #openLater(): void {
    this.#world.schedule('client', undefined, this.#random.delayMs(REST_MS), () => {
      if (this.#stopped) return
      const { scope, told } = this.#observer
      const gte = Buffer.from(scope.prefix ?? '')
      const lt = scope.prefix === undefined ? undefined : Buffer.from(`${scope.prefix}~`)
      const { previousValues } = scope
      this.#watch = this.#client.watch({ gte, lt, previousValues, ...(told !== undefined && { fromRevision: told + 1 }) })
      this.#read(this.#watch)
    })
  }

  #read(watch: KvWatch): void {
    watch.next().then(
      (message) => {
        if (!this.#stopped && watch === this.#watch) this.#took(watch, message)
      },
      // The client fails over automatically.
      (error: unknown) => this.#world.fail(error),
    )
  }

  #took(watch: KvWatch, message: KvWatchMessage | undefined): void {
    if (message !== undefined && !this.#told(message)) return
    if (message === undefined || this.#random.chance(this.#behaviour.leaveRatio)) {
      watch.close()
      this.#openLater()
      return
    }
    this.#world.schedule('client', undefined, this.#random.delayMs(this.#behaviour.readMs), () => {
      if (!this.#stopped) this.#read(watch)
    })
  }

  #told(message: KvWatchMessage): boolean {
    try {
      this.#observer.tell(message)
      return true
    } catch (broken) {
      this.#world.fail(broken)
      return false
    }
  }
}
