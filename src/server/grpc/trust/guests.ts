// SPDX-License-Identifier: Apache-2.0
// Tracks the advertised addresses of peers with an open Raft stream to this node. A replica that was offline during membership changes
// may not know its leader's address, and must be able to reply before it can catch up.
import type { NodeId } from '#base/port/peer-transport'

interface Guest {
  readonly address: string
  /** The peer's open Raft streams. */
  streams: number
}

export class Guests {
  readonly #guests = new Map<NodeId, Guest>()
  readonly #onChange: () => void

  constructor(onChange: () => void) {
    this.#onChange = onChange
  }

  get addresses(): ReadonlyMap<NodeId, string> {
    return new Map([...this.#guests].map(([node, { address }]) => [node, address]))
  }

  /** Registers a stream. Call the returned function once, when the stream ends. */
  enter(node: NodeId, address: string): () => void {
    const before = this.#guests.get(node)
    const guest = before?.address === address ? before : { address, streams: 0 }
    guest.streams++
    if (guest !== before) {
      this.#guests.set(node, guest)
      this.#onChange()
    }
    return () => {
      guest.streams--
      if (guest.streams > 0 || this.#guests.get(node) !== guest) return
      this.#guests.delete(node)
      this.#onChange()
    }
  }
}
