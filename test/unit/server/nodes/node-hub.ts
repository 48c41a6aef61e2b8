// SPDX-License-Identifier: Apache-2.0
// RPC between in-process nodes. A node can become unresponsive, or support no calls, like an older release.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { RpcService } from '#contract/client/cluster/rpc'
import { AllNodes } from '#server'

export class NodeHub {
  readonly #services = new Map<number, Map<string, RpcService>>()
  readonly silent = new Set<number>()

  /** A node that serves nothing. */
  addOld(node: number): void {
    this.#services.set(node, new Map())
  }

  add(node: number, clock: Clock): AllNodes {
    const services = new Map<string, RpcService>()
    this.#services.set(node, services)
    const find = (to: number, call: string): RpcService => {
      if (this.silent.has(to)) throw new PlatformError(ERROR_CODES.unreachable, 'silent')
      const service = this.#services.get(to)?.get(call.split('/')[0] ?? '')
      if (service === undefined) throw new PlatformError(ERROR_CODES.notReady, 'nobody serves it')
      return service
    }
    const peer = { nodeId: node, bootEpoch: 1 }
    return new AllNodes(node, clock, {
      server: { register: (name, service) => void services.set(name, service) },
      others: () => [...this.#services.keys()].filter((other) => other !== node),
      client: {
        unary: async (to, call, request) => {
          const handler = find(to, call).unary.get(call.split('/')[1] ?? '')
          if (handler === undefined) throw new PlatformError(ERROR_CODES.notReady, 'nobody serves it')
          return handler(request, peer)
        },
        serverStream: (to, call, request, handler) => {
          let isOver = false
          const end = (error?: PlatformError): void => {
            if (!isOver) queueMicrotask(() => handler.onEnd(error))
            isOver = true
          }
          const write = (message: Buffer): boolean => {
            if (!isOver) handler.onMessage(message)
            return true
          }
          try {
            const source = find(to, call).serverStream.get(call.split('/')[1] ?? '')?.(request, { write, end }, peer)
            const cancel = (): void => {
              isOver = true
              source?.onCancel()
            }
            return { pause: () => undefined, resume: () => undefined, cancel }
          } catch (error) {
            end(error as PlatformError)
            return { pause: () => undefined, resume: () => undefined, cancel: () => undefined }
          }
        },
      },
    })
  }
}
