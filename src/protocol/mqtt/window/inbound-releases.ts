// SPDX-License-Identifier: Apache-2.0
// QoS 2 messages of the client between PUBLISH and PUBREL, by packet id (MQTT 5 section 4.3.3).
import { LazyMap } from '#base/collection/lazy-map'
import type { LogId } from '#contract/client/engine-client'

export interface InboundRelease {
  readonly log: LogId
  /** Published on this connection: counts against the Receive Maximum until PUBCOMP (section 4.9). */
  readonly counted: boolean
  /** It was sent before, on an earlier connection, and that sending may still be stored. */
  readonly isRepetition: boolean
  stored: boolean
  /** PUBREL came before the message was stored: it is settled after it. */
  releasing: boolean
  /** Tags of repetitions that came before the first one was stored: each is answered too. */
  readonly repeated: number[]
}

export class InboundReleases {
  readonly #releases = new LazyMap<number, InboundRelease>()
  #counted = 0

  /** Messages that count against the Receive Maximum. */
  get counted(): number {
    return this.#counted
  }

  get(packetId: number): InboundRelease | undefined {
    return this.#releases.get(packetId)
  }

  /**
   * Of a message that comes again and is refused for now, the first sending may still be stored. Told of the refusal, the client would give its packet id to another message, which would be
   * taken for that one.
   */
  mayBeStored(packetId: number, refusal: string): boolean {
    return refusal !== 'too-large' && refusal !== 'limit' && this.#releases.get(packetId)?.isRepetition === true
  }

  /** A message of this connection. */
  begin(packetId: number, log: LogId, isRepetition: boolean): void {
    this.#counted++
    this.#releases.set(packetId, { log, counted: true, isRepetition, stored: false, releasing: false, repeated: [] })
  }

  /** A message of an earlier connection, which its log remembers. */
  restore(packetId: number, log: LogId): void {
    this.#releases.set(packetId, { log, counted: false, isRepetition: false, stored: true, releasing: false, repeated: [] })
  }

  end(packetId: number): void {
    const release = this.#releases.get(packetId)
    if (release?.counted) this.#counted--
    this.#releases.delete(packetId)
  }
}
