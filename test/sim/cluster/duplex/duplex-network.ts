// SPDX-License-Identifier: Apache-2.0
// Opens bidirectional streams between simulated processes, and breaks them when a process ends.

import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { DuplexListener, RpcDuplex, RpcPeer, RpcService } from '#contract/client/cluster/rpc'
import type { Incarnation } from '../../world/incarnation.ts'
import type { SimRandom } from '../../world/random.ts'
import type { World } from '../../world/world.ts'
import type { Bandwidth } from '../network/bandwidth.ts'
import { BytePipe, type PipeDependencies } from './byte-pipe.ts'
import { DuplexSide } from './duplex-side.ts'

/** The fault state of the links between nodes. */
export interface Links {
  readonly bandwidth?: Bandwidth
  passes(from: NodeId, to: NodeId): boolean
  extraDelayMs(from: NodeId, to: NodeId): number
}

export const HEALTHY_LINKS: Links = { passes: () => true, extraDelayMs: () => 0 }

export interface DuplexConditions {
  readonly delayMsMean: number
  /** The probability, per frame, that the connection breaks. */
  readonly breakRatio: number
  readonly windowMessages: number
}

/** A process that serves calls. */
export interface Serving {
  readonly incarnation: Incarnation
  readonly services: ReadonlyMap<string, RpcService>
}

export interface DuplexDependencies {
  readonly conditions: DuplexConditions
  endpoint(node: NodeId): Serving | undefined
}

interface Opening {
  readonly caller: DuplexSide
  readonly peer: RpcPeer
  readonly to: NodeId
  readonly call: string
}

/** The connect timeout, and the interval between attempts. */
const HANDSHAKE_MS = 5000
const ATTEMPT_MS = 200
const SPLIT_RATIO = 0.1

export class DuplexNetwork implements PipeDependencies {
  readonly world: World
  readonly #random: SimRandom
  readonly #links: Links
  readonly #dependencies: DuplexDependencies
  /** The client and server side of each connection. */
  readonly #connections = new Set<{ readonly caller: DuplexSide; readonly served: DuplexSide }>()

  constructor(world: World, random: SimRandom, links: Links, dependencies: DuplexDependencies) {
    this.world = world
    this.#random = random
    this.#links = links
    this.#dependencies = dependencies
  }

  open(incarnation: Incarnation, peer: RpcPeer, to: NodeId, call: string, listener: DuplexListener): RpcDuplex {
    const caller = this.#side(incarnation)
    caller.listen(listener)
    this.world.schedule('timer', incarnation, HANDSHAKE_MS, () => caller.hasBegun || caller.break(`node ${to} was not reached in time`))
    this.#attempt({ caller, peer, to, call }, this.#random.delayMs(this.#dependencies.conditions.delayMsMean))
    return caller
  }

  /** Stops serving the process's streams. */
  stop(incarnation: Incarnation): void {
    for (const { served } of this.#connections) if (served.incarnation === incarnation) served.break('the node is stopping')
  }

  /** The largest frame backlog of any stream to a node. */
  framesFor(node: NodeId): number {
    const sides = [...this.#connections].flatMap(({ caller, served }) => [
      ...(served.incarnation.node === node ? [caller] : []),
      ...(caller.incarnation.node === node ? [served] : []),
    ])
    return Math.max(0, ...sides.map(({ framesAhead }) => framesAhead))
  }

  /** To be called after each event. */
  look(): void {
    for (const connection of this.#connections) {
      const { caller, served } = connection
      if (caller.incarnation.alive && served.incarnation.alive && !(caller.isClosed && served.isClosed)) continue
      this.#connections.delete(connection)
      // A power loss sends no reset, so the peer has to time out.
      for (const side of [caller, served]) if (!side.incarnation.alive && !side.isClosed && this.#random.chance(0.5)) side.hangUp()
    }
  }

  get bandwidth(): Bandwidth | undefined {
    return this.#links.bandwidth
  }

  delayMs(from: Incarnation, to: Incarnation): number {
    return this.#random.delayMs(this.#dependencies.conditions.delayMsMean) + this.#links.extraDelayMs(from.node, to.node)
  }

  passes(from: Incarnation, to: Incarnation): boolean {
    return this.#links.passes(from.node, to.node)
  }

  #side(incarnation: Incarnation): DuplexSide {
    const { world } = this
    return new DuplexSide({
      world,
      incarnation,
      windowFrames: () => this.#dependencies.conditions.windowMessages,
      breaks: () => this.#random.chance(this.#dependencies.conditions.breakRatio),
      loses: () => this.#random.chance(0.5),
      splits: () => this.#random.chance(SPLIT_RATIO),
    })
  }

  #attempt(opening: Opening, delayMs: number): void {
    const { caller, to } = opening
    this.world.schedule('network', caller.incarnation, delayMs, () => {
      const from = caller.incarnation.node
      const serving = this.#dependencies.endpoint(to)
      if (caller.isClosed) return
      if (!this.#links.passes(from, to) || !this.#links.passes(to, from)) this.#attempt(opening, ATTEMPT_MS)
      else if (serving === undefined) caller.break(`node ${to} is not there`)
      else
        this.world.schedule('network', serving.incarnation, this.delayMs(caller.incarnation, serving.incarnation), () =>
          this.#serve(opening, serving),
        )
    })
  }

  /** Runs in the server's process. */
  #serve({ caller, peer, to, call }: Opening, { incarnation, services }: Serving): void {
    if (caller.isClosed) return
    const back = new BytePipe(this, incarnation, caller.incarnation)
    const refuse = (error: PlatformError): void => back.send(() => caller.refuse(error))
    const [service = '', method = ''] = call.split('/')
    const handler = services.get(service)?.duplex?.get(method)
    if (handler === undefined) {
      refuse(new PlatformError(ERROR_CODES.notReady, `node ${to} does not serve ${call}`))
      return
    }
    const served = this.#side(incarnation)
    try {
      served.listen(handler(served, peer))
    } catch (error) {
      if (!isPlatformError(error)) throw error
      refuse(error)
      return
    }
    this.#connections.add({ caller, served })
    back.send(() => caller.begin(served, new BytePipe(this, caller.incarnation, incarnation)))
    served.begin(caller, back)
  }
}
