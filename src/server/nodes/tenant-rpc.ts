// SPDX-License-Identifier: Apache-2.0
// Gives each tenant its own RPC services, so that its instances on different nodes talk only to each other. A service is registered once
// under a name with the tenant's id, and answers notReady while the tenant has no instance here.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { DuplexHandler, RpcClient, RpcDuplex, RpcServer, RpcService } from '#contract/client/cluster/rpc'
import type { TenantId } from '#contract/record/tenant'

export interface TenantRpcLinks {
  readonly server: RpcServer
  readonly client: RpcClient
  close(): void
}

export class TenantRpc {
  readonly #server: RpcServer
  readonly #client: RpcClient
  /** By registered name. Undefined while the service is closed. */
  readonly #services = new Map<string, RpcService | undefined>()

  constructor(server: RpcServer, client: RpcClient) {
    this.#server = server
    this.#client = client
  }

  open(tenant: TenantId): TenantRpcLinks {
    const client = this.#client
    const names: string[] = []
    const streams = new Set<RpcDuplex>()
    const prefix = `Tenant${tenant}`
    return {
      server: {
        register: (name, service) => {
          names.push(prefix + name)
          const duplex = new Map([...(service.duplex ?? [])].map(([method, serve]) => [method, trackedIn(streams, serve)]))
          this.#register(prefix + name, { ...service, duplex })
        },
      },
      client: {
        unary: (to, call, request, deadlineMs) => client.unary(to, prefix + call, request, deadlineMs),
        serverStream: (to, call, request, handler) => client.serverStream(to, prefix + call, request, handler),
        duplex: (to, call, listener) => client.duplex(to, prefix + call, listener),
      },
      close: () => {
        for (const name of names.splice(0)) this.#services.set(name, undefined)
        // The peer would keep using a stream, and never reach the tenant's next instance.
        for (const stream of streams) stream.end()
        streams.clear()
      },
    }
  }

  #register(name: string, service: RpcService): void {
    const isKnown = this.#services.has(name)
    this.#services.set(name, service)
    if (isKnown) return
    const current = <Handler>(method: string, handlersOf: (service: RpcService) => ReadonlyMap<string, Handler> | undefined): Handler => {
      const open = this.#services.get(name)
      const handler = open && handlersOf(open)?.get(method)
      if (handler === undefined) throw new PlatformError(ERROR_CODES.notReady, 'the tenant does not run on this node')
      return handler
    }
    const each = <Handler>(methods: ReadonlyMap<string, Handler> | undefined, forward: (method: string) => Handler) =>
      new Map([...(methods?.keys() ?? [])].map((method) => [method, forward(method)]))
    this.#server.register(name, {
      unary: each(service.unary, (method) => async (request, peer) => await current(method, ({ unary }) => unary)(request, peer)),
      serverStream: each(
        service.serverStream,
        (method) => (request, sink, peer) => current(method, ({ serverStream }) => serverStream)(request, sink, peer),
      ),
      duplex: each(service.duplex, (method) => (stream, peer) => current(method, ({ duplex }) => duplex)(stream, peer)),
    })
  }
}

/** Keeps a handler's streams in `open` until either side ends them. */
const trackedIn =
  (open: Set<RpcDuplex>, serve: DuplexHandler): DuplexHandler =>
  (stream, peer) => {
    const end: RpcDuplex['end'] = (error) => {
      open.delete(stream)
      stream.end(error)
    }
    const listener = serve({ write: (frame) => stream.write(frame), pause: () => stream.pause(), resume: () => stream.resume(), end }, peer)
    open.add(stream)
    return {
      onMessage: (frame) => listener.onMessage(frame),
      onDrain: () => listener.onDrain(),
      onEnd: (error) => {
        open.delete(stream)
        listener.onEnd(error)
      },
    }
  }
