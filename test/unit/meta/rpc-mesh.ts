// SPDX-License-Identifier: Apache-2.0
// Calls between the nodes of a test, in one process. A node can be cut off: nothing reaches it or comes from it.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { RpcClient, RpcServer, RpcService } from '#contract/client/cluster/rpc'

export class RpcMesh {
  /** Nodes that nobody reaches, and that reach nobody. */
  readonly cut = new Set<number>()
  /** Pairs of nodes that do not reach each other, as `lower higher`. */
  readonly broken = new Set<string>()
  /** Every call that was made, as `node service/method`. */
  readonly calls: string[] = []
  readonly #services = new Map<string, RpcService>()

  endpoint(node: number): { readonly server: RpcServer; readonly client: Pick<RpcClient, 'unary'> } {
    const register = (name: string, service: RpcService): void => {
      this.#services.set(`${node} ${name}`, service)
    }
    const unary = async (to: number, call: string, request: Buffer): Promise<Buffer> => {
      this.calls.push(`${to} ${call}`)
      const [name, method] = call.split('/') as [string, string]
      const handler = this.#services.get(`${to} ${name}`)?.unary.get(method)
      const isCut = this.cut.has(to) || this.cut.has(node) || this.broken.has([node, to].sort().join(' '))
      if (isCut || handler === undefined) throw new PlatformError(ERROR_CODES.unreachable, `node ${to} is out of reach`)
      return handler(request, { nodeId: node, bootEpoch: 1 })
    }
    return { server: { register }, client: { unary } }
  }
}
