// SPDX-License-Identifier: Apache-2.0
// Tracks the advertised addresses of peers with an open Raft stream to this node. A replica that was offline during membership changes
// may not know its leader's address, and must be able to reply before it can catch up.
import type { NodeId } from '#base/port/peer-transport'

interface InboundPeer {
  readonly address: string
  /** The peer's open Raft streams. */
  streams: number
}

export class InboundPeers {
  readonly #peers = new Map<NodeId, InboundPeer>()
  readonly #onChange: () => void

  constructor(onChange: () => void) {
    this.#onChange = onChange
  }

  get addresses(): ReadonlyMap<NodeId, string> {
    return new Map([...this.#peers].map(([node, { address }]) => [node, address]))
  }

  /** Registers a stream. Call the returned function once, when the stream ends. */
  addStream(node: NodeId, address: string): () => void {
    const before = this.#peers.get(node)
    const peer = before?.address === address ? before : { address, streams: 0 }
    peer.streams++
    if (peer !== before) {
      this.#peers.set(node, peer)
      this.#onChange()
    }
    return () => {
      peer.streams--
      if (peer.streams > 0 || this.#peers.get(node) !== peer) return
      this.#peers.delete(node)
      this.#onChange()
    }
  }
}
