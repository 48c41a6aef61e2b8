// SPDX-License-Identifier: Apache-2.0
// What a node needs for links: WebSockets in both directions, as bare byte streams, and compression without threads.
import { LINK_SUBPROTOCOL, type Network } from '#base/port/network'
import type { Ports } from '#base/port/ports'
import type { OutgoingSocket, SocketHandler } from '#base/port/source-client'
import { NodeCompression } from '#runtime'
import type { Endpoint } from '../port/connection.ts'
import type { SimNetwork } from '../port/network.ts'
import type { Incarnation } from '../world/incarnation.ts'

export interface Dialler {
  readonly network: SimNetwork
  /** Stands for a load balancer. */
  readonly choosePort: () => number
  /** The edges' ends of all connections so far. */
  readonly endpoints: Endpoint[]
}

class InlineCompression extends NodeCompression {
  override async gzipAsync(bytes: Buffer): Promise<Buffer> {
    return this.gzip(bytes)
  }

  override async gunzipAsync(bytes: Buffer, bytesMax: number): Promise<Buffer> {
    return this.gunzip(bytes, bytesMax)
  }
}

export function withLinks(ports: Ports, incarnation: Incarnation, dialler: Dialler): Ports {
  const { network } = ports
  const sources: Ports['sources'] = {
    ...ports.sources,
    confinedTo: () => sources,
    webSocket: (_, handler) => dial(ports, incarnation, dialler, handler),
  }
  const listener: Network['listener'] = (options) => {
    if (options.transport !== 'ws') return network.listener(options)
    const plain = network.listener({ host: options.host, port: options.port, transport: 'tcp' })
    return {
      address: plain.address,
      start: (accept) => plain.start((channel) => accept(Object.assign(channel, { subprotocol: LINK_SUBPROTOCOL }))),
      stop: () => plain.stop(),
      setTls: (tls) => plain.setTls(tls),
    }
  }
  return {
    ...ports,
    network: { ...network, listener },
    sources,
    compression: new InlineCompression(),
  }
}

/** Events go through the node's clock, so that a paused node sees them late and a dead one never. Its connection stays half-open. */
function dial(
  { clock }: Ports,
  incarnation: Incarnation,
  { network, choosePort, endpoints }: Dialler,
  handler: SocketHandler,
): OutgoingSocket {
  const events: (() => void)[] = []
  const post = (event: () => void): void => {
    if (!incarnation.alive || events.push(event) > 1) return
    clock.after(0, () => {
      for (const due of events.splice(0)) due()
    })
  }
  let endpoint: Endpoint | undefined
  let isDestroyed = false
  network.connect(choosePort(), {
    refused: () => post(() => handler.closed('ECONNREFUSED')),
    opened: (opened) => {
      endpoint = opened
      endpoints.push(opened)
      post(() => (isDestroyed ? opened.destroy() : handler.opened()))
      return {
        onData: (chunk) => post(() => handler.received(chunk)),
        onDrain: () => post(() => handler.drained()),
        onEnd: () => {},
        onClose: (error) => post(() => handler.closed(error?.message)),
      }
    },
  })
  return {
    write: (bytes) => {
      endpoint?.write(bytes)
      return (endpoint?.queuedBytes() ?? 0) === 0
    },
    pause: () => endpoint?.pause(),
    resume: () => endpoint?.resume(),
    destroy: () => {
      isDestroyed = true
      endpoint?.end(2_000)
    },
  }
}
