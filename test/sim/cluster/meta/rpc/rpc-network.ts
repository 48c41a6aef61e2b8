// SPDX-License-Identifier: Apache-2.0
// Simulated RpcServer and RpcClient ports. The network delays and loses messages, breaks connections, and delivers requests long after
// their timeout.
import type { Component } from '#base/component'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'
import type { RpcClient, RpcPeer, RpcServer, RpcService } from '#contract/client/cluster/rpc'
import type { Incarnation } from '../../../world/incarnation.ts'
import type { SimRandom } from '../../../world/random.ts'
import type { World } from '../../../world/world.ts'
import { DuplexNetwork, HEALTHY_LINKS, type Links } from '../../duplex/duplex-network.ts'
import type { RpcConditions } from './rpc-conditions.ts'
import { RpcCallStream, type StreamDependencies } from './rpc-stream.ts'

export interface Endpoint {
  readonly incarnation: Incarnation
  readonly services: Map<string, RpcService>
  serving: boolean
}

/** A call that a process has begun to serve. */
interface ServedCall {
  readonly incarnation: Incarnation
  readonly broken: () => void
}

export class RpcNetwork implements StreamDependencies {
  readonly world: World
  readonly random: SimRandom
  conditions: RpcConditions
  readonly #endpoints = new Map<NodeId, Endpoint>()
  readonly #served = new Set<ServedCall>()
  readonly #streams = new Set<RpcCallStream>()
  readonly #duplex: DuplexNetwork
  readonly #links: Links

  /** `links` are the links between nodes, used by calls and bidirectional streams. */
  constructor(world: World, random: SimRandom, conditions: RpcConditions, links = HEALTHY_LINKS) {
    this.world = world
    this.random = random
    this.conditions = conditions
    this.#links = links
    this.#duplex = new DuplexNetwork(world, random.stream('duplex'), links, this)
    world.addChecker(() => this.#look())
  }

  serverFor(incarnation: Incarnation): Component & RpcServer {
    const endpoint: Endpoint = { incarnation, services: new Map(), serving: false }
    this.#endpoints.set(incarnation.node, endpoint)
    return {
      name: 'rpc',
      start: async () => {
        endpoint.serving = true
      },
      stop: async () => {
        endpoint.serving = false
        for (const stream of this.#streams) if (stream.incarnation === incarnation) stream.break()
        this.#duplex.stop(incarnation)
      },
      register: (name, service) => {
        endpoint.services.set(name, service)
      },
    }
  }

  /** The largest frame backlog of any bidirectional stream to a node. */
  framesFor(node: NodeId): number {
    return this.#duplex.framesFor(node)
  }

  /** `incarnation` is the process that calls. */
  clientFor(peer: RpcPeer, incarnation: Incarnation): RpcClient {
    return {
      duplex: (to, call, listener) => this.#duplex.open(incarnation, peer, to, call, listener),
      unary: (to, call, request, deadlineMs) => this.#unary(to, call, request, deadlineMs, peer),
      serverStream: (to, call, request, handler) => {
        const stream = new RpcCallStream(this, handler)
        this.#streams.add(stream)
        this.later(this.#delayMs(), () => {
          const endpoint = this.#endpointAt(to)
          const open = endpoint?.services.get(serviceOf(call))?.serverStream.get(methodOf(call))
          if (endpoint === undefined || open === undefined) stream.break()
          else stream.serve(endpoint.incarnation, (sink) => open(request, sink, peer))
        })
        return stream
      },
    }
  }

  /** The process that serves a node's calls, if one does. */
  endpoint(node: NodeId): Endpoint | undefined {
    return this.#endpointAt(node)
  }

  // ---- used by streams

  later(delayMs: number, act: () => void, incarnation?: Incarnation): void {
    this.world.schedule('network', incarnation, delayMs, act)
  }

  delayMs(): number {
    return this.random.delayMs(this.conditions.delayMsMean)
  }

  ended(stream: RpcCallStream): void {
    this.#streams.delete(stream)
  }

  #unary(to: NodeId, call: string, request: Buffer, deadlineMs: number, peer: RpcPeer): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      let served: ServedCall | undefined
      let settled = false
      const settle = (act: () => void): void => {
        if (settled) return
        settled = true
        if (served !== undefined) this.#served.delete(served)
        act()
      }
      const fail = (code: ErrorCode, text: string): void => settle(() => reject(new PlatformError(code, text)))
      const unknown = (): void => fail(ERROR_CODES.outcomeUnknown, `node ${to} has not answered`)
      this.later(Math.max(0, deadlineMs), unknown)
      if (this.random.chance(this.conditions.breakRatio)) this.later(this.delayMs(), unknown)
      if (this.random.chance(this.conditions.lossRatio)) return
      this.later(this.#delayMs() + this.#linkDelayMs(peer.nodeId, to, request.length), () => {
        const endpoint = this.#endpointAt(to)
        if (!this.#links.passes(peer.nodeId, to)) return
        if (endpoint === undefined) return this.later(this.delayMs(), () => fail(ERROR_CODES.unreachable, `node ${to} is not there`))
        served = { incarnation: endpoint.incarnation, broken: unknown }
        if (!settled) this.#served.add(served)
        this.later(0, () => this.#serve(endpoint, call, request, peer, (act) => settle(act), resolve, reject), endpoint.incarnation)
      })
    })
  }

  /** Runs in the server's process. */
  #serve(
    endpoint: Endpoint,
    call: string,
    request: Buffer,
    peer: RpcPeer,
    settle: (act: () => void) => void,
    resolve: (answer: Buffer) => void,
    reject: (error: PlatformError) => void,
  ): void {
    const answer = (act: () => void, bytes = 0): void => {
      const { node } = endpoint.incarnation
      if (this.random.chance(this.conditions.lossRatio) || !this.#links.passes(node, peer.nodeId)) return
      this.later(this.delayMs() + this.#linkDelayMs(node, peer.nodeId, bytes), () => settle(act))
    }
    const handler = endpoint.services.get(serviceOf(call))?.unary.get(methodOf(call))
    if (handler === undefined) {
      answer(() => reject(new PlatformError(ERROR_CODES.unreachable, `nobody serves ${call}`)))
      return
    }
    handler(request, peer).then(
      (message) => answer(() => resolve(message), message.length),
      (error: unknown) => {
        // Only the code and message are sent. Any error other than a PlatformError is a bug in the service.
        if (isPlatformError(error)) answer(() => reject(new PlatformError(error.code, error.message)))
        else if (endpoint.incarnation.alive) this.world.fail(new Error(`${call} threw: ${messageOf(error)}`, { cause: error }))
      },
    )
  }

  #endpointAt(node: NodeId): Endpoint | undefined {
    const endpoint = this.#endpoints.get(node)
    return endpoint?.incarnation.alive && endpoint.serving ? endpoint : undefined
  }

  /** Connections to a process that has ended break. */
  #look(): void {
    this.#duplex.look()
    for (const call of this.#served) {
      if (call.incarnation.alive) continue
      this.#served.delete(call)
      this.later(this.delayMs(), call.broken)
    }
    for (const stream of this.#streams) if (stream.incarnation?.alive === false) stream.break()
  }

  #linkDelayMs(from: NodeId, to: NodeId, bytes: number): number {
    return this.#links.extraDelayMs(from, to) + (this.#links.bandwidth?.transmit(to, bytes) ?? 0)
  }

  #delayMs(): number {
    const { tailRatio, tailMs } = this.conditions
    return this.delayMs() + (this.random.chance(tailRatio) ? this.random.fraction() * tailMs : 0)
  }
}

const serviceOf = (call: string): string => call.slice(0, call.indexOf('/'))
const methodOf = (call: string): string => call.slice(call.indexOf('/') + 1)
