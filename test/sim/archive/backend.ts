// SPDX-License-Identifier: Apache-2.0
// One archive backend that all nodes share. It can be slow, read-only, or down for some or all nodes. It can also lose responses, complete
// a failed put later, and return stale listings.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { ByteRange, PackStore, StoredObject } from '#contract/client/pack-store'
import { type Incarnation, never } from '../world/incarnation.ts'
import type { SimRandom } from '../world/random.ts'
import type { World } from '../world/world.ts'
import { ArchiveViolation } from './violation.ts'

export type BackendCall = 'put' | 'read' | 'list' | 'remove'

export interface BackendConditions {
  readonly delayMs: number
  /** The probability that a call takes effect but reports failure. */
  readonly lossRatio: number
  /** The probability that a put reports failure and takes effect later. */
  readonly lateRatio: number
  /** The maximum delay until listings show a change. */
  readonly listLagMs: number
}

export interface BackendObserver {
  /** Called when a process starts a call. `name` is an object, a listing's prefix, or empty. Returns the extra latency. */
  onCall(call: BackendCall, incarnation: Incarnation, name: string): number
  /** Called when a process requests the deletion of objects. */
  onRemove(names: readonly string[]): void
  /** Called when an object has been stored or deleted. */
  onChange?(name: string): void
  reached(name: string): void
}

/** A total outage, which other states and `heal` do not end. */
export interface Outage {
  readonly untilMs: number
  /** Calls get no response until they time out, instead of failing at once. */
  readonly hangs: boolean
}

const TIMEOUT_MS = 30_000
const LATE_MS_MEAN = 4_000
const LISTED_MAX = 20

const unreachable = (what: string): PlatformError => new PlatformError(ERROR_CODES.unreachable, `the simulated archive ${what}`)

export const calmBackend = ({ delayMs }: BackendConditions): BackendConditions => ({ delayMs, lossRatio: 0, lateRatio: 0, listLagMs: 0 })

export class SimBackend {
  readonly objects = new Map<string, Buffer>()
  conditions: BackendConditions
  state: 'up' | 'slow' | 'down' | 'read-only' = 'up'
  outage: Outage = { untilMs: 0, hangs: false }
  /** The objects that have been read successfully. */
  readonly read = new Set<string>()
  /** By object name: the time until which responses are held up, although the calls take effect. */
  readonly heldResponses = new Map<string, number>()
  /** The nodes that cannot reach the backend. */
  readonly cutOff = new Set<NodeId>()
  readonly #world: World
  readonly #random: SimRandom
  readonly #observer: BackendObserver
  /** The objects that listings currently show. */
  readonly #listed = new Map<string, number>()
  #latePuts = 0
  #putsInFlight = 0

  constructor(world: World, random: SimRandom, conditions: BackendConditions, observer: BackendObserver) {
    this.#world = world
    this.#random = random
    this.conditions = conditions
    this.#observer = observer
  }

  /** Whether no failed put can still take effect. */
  get isSettled(): boolean {
    return this.#latePuts === 0
  }

  /** Whether no put at all can still take effect. */
  get isIdle(): boolean {
    return this.isSettled && this.#putsInFlight === 0
  }

  get isInOutage(): boolean {
    return this.#world.nowMs < this.outage.untilMs
  }

  heal(): void {
    this.conditions = calmBackend(this.conditions)
    this.state = 'up'
    this.cutOff.clear()
  }

  /** Loses or replaces an object behind the back of the processes and the observer. */
  damage(name: string, bytes: Buffer | undefined): void {
    this.#change(name, bytes, false)
  }

  /** One process's handle on the store. A call in flight continues after the process dies. */
  storeFor(incarnation: Incarnation): PackStore & { close(): void } {
    const waiting = new Set<(error: unknown) => void>()
    let isClosed = false
    const call = <Result>(kind: BackendCall, name: string, work: () => Result): Promise<Result> => {
      if (!incarnation.alive) return never()
      if (isClosed) return Promise.reject(unreachable('is closed'))
      return new Promise<Result>((resolve, reject) => {
        waiting.add(reject)
        this.#carry(kind, name, incarnation, work, (outcome) => {
          waiting.delete(reject)
          if ('result' in outcome) resolve(outcome.result)
          else reject(outcome.error)
        })
      })
    }
    return {
      put: (name, parts) => {
        const bytes = Buffer.concat(parts)
        return call('put', name, () => this.#put(name, bytes))
      },
      read: (name, ranges) => call('read', name, () => this.#read(name, ranges)),
      list: (prefix, after = '') => call('list', prefix, () => this.#list(prefix, after)),
      remove: (names) => {
        if (incarnation.alive) this.#observer.onRemove(names)
        return call('remove', '', () => this.#remove(names))
      },
      close: () => {
        isClosed = true
        for (const reject of waiting) reject(unreachable('is closed'))
      },
    }
  }

  #carry<Result>(
    call: BackendCall,
    name: string,
    incarnation: Incarnation,
    work: () => Result,
    answer: (outcome: { readonly result: Result } | { readonly error: PlatformError }) => void,
  ): void {
    const reply = (outcome: Parameters<typeof answer>[0]): void => {
      const heldMs = Math.max(0, (this.heldResponses.get(name) ?? 0) - this.#world.nowMs)
      this.#world.schedule('network', incarnation, this.#latencyMs() + heldMs, () => answer(outcome))
    }
    const hangMs = this.isInOutage && this.outage.hangs ? TIMEOUT_MS : 0
    if (call === 'put') this.#putsInFlight++
    this.#world.schedule('network', undefined, this.#latencyMs() + hangMs + this.#observer.onCall(call, incarnation, name), () => {
      if (call === 'put') this.#putsInFlight--
      try {
        this.#admit(call, incarnation.node)
        const result = work()
        if (!this.#random.chance(this.conditions.lossRatio)) return reply({ result })
        this.#observer.reached('backend.answer-lost')
        reply({ error: unreachable('has lost its answer') })
      } catch (error) {
        if (!(error instanceof PlatformError)) throw error
        reply({ error })
      }
    })
  }

  #latencyMs(): number {
    return this.#random.delayMs(this.state === 'slow' ? 1_000 : this.conditions.delayMs)
  }

  #admit(call: BackendCall, node: NodeId): void {
    if (this.state === 'down' || this.isInOutage || this.cutOff.has(node)) throw unreachable('is down')
    if (this.state === 'read-only' && (call === 'put' || call === 'remove'))
      throw new PlatformError(ERROR_CODES.configInvalid, 'the simulated archive is read-only')
  }

  #put(name: string, bytes: Buffer): void {
    if (this.objects.get(name)?.equals(bytes) === false) throw new ArchiveViolation('objects', `${name} is put again with other bytes`)
    if (!this.#random.chance(this.conditions.lateRatio)) {
      this.#change(name, bytes)
      return
    }
    this.#latePuts++
    this.#world.schedule('network', undefined, this.#random.delayMs(LATE_MS_MEAN), () => {
      this.#latePuts--
      this.#observer.reached('backend.put-late')
      this.#change(name, bytes)
    })
    throw unreachable('has not answered in time')
  }

  #read(name: string, ranges: readonly ByteRange[]): readonly Buffer[] {
    const bytes = this.objects.get(name)
    if (bytes === undefined) throw new PlatformError(ERROR_CODES.notFound, `the simulated archive has no object ${name}`)
    this.read.add(name)
    return ranges.map(({ offset, length }) => {
      if (offset + length > bytes.length) throw new ArchiveViolation('objects', `${name} is read beyond its end`)
      return Buffer.from(bytes.subarray(offset, offset + length))
    })
  }

  #list(prefix: string, after: string): readonly StoredObject[] {
    const names = [...this.#listed.keys()].filter((name) => name.startsWith(prefix) && name > after).sort()
    return names.slice(0, LISTED_MAX).map((name) => ({ name, bytes: this.#listed.get(name) ?? 0 }))
  }

  #remove(names: readonly string[]): void {
    for (const name of names) this.#change(name, undefined)
  }

  #change(name: string, bytes: Buffer | undefined, isObserved = true): void {
    if (bytes === undefined) this.objects.delete(name)
    else this.objects.set(name, bytes)
    if (isObserved) this.#observer.onChange?.(name)
    const show = (): void => {
      const now = this.objects.get(name)
      if (now === undefined) this.#listed.delete(name)
      else this.#listed.set(name, now.length)
    }
    if (this.conditions.listLagMs === 0) show()
    else this.#world.schedule('network', undefined, this.#random.fraction() * this.conditions.listLagMs, show)
  }
}
