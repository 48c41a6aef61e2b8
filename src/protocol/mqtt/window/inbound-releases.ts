// SPDX-License-Identifier: Apache-2.0
// QoS 2 messages of the client between PUBLISH and PUBREL, by packet id (MQTT 5 section 4.3.3).
import { LazyMap } from '#base/collection/lazy-map'
import type { LogId } from '#contract/client/engine-client'

interface RetiredMessage {
  readonly topic: string
  readonly headers: Buffer
  readonly payload: Buffer
}

export interface InboundRelease {
  /** Undefined if any log may have the message. */
  readonly log: LogId | undefined
  /** Published on this connection: counts against the Receive Maximum until PUBCOMP (section 4.9). */
  readonly counted: boolean
  /** The DUP flag was set, so an earlier connection's copy may still be stored. */
  readonly isDuplicate: boolean
  stored: boolean
  /** PUBREL came before the message was stored: it is settled after it. */
  releasing: boolean
  /** The release waits for an unavailable log, so a repeated PUBREL starts no second one. */
  isRetrying?: true
  /** A restore has retired the id, so a PUBLISH is a repeat only if it has the DUP flag and this content (D-2505). */
  readonly retired?: RetiredMessage
  /** Inbound window tags of duplicates that arrived before the original was stored. Each gets a PUBREC. */
  readonly duplicateTags: number[]
}

const storedIn = (log: LogId | undefined): InboundRelease => ({
  log,
  counted: false,
  isDuplicate: false,
  stored: true,
  releasing: false,
  duplicateTags: [],
})

export class InboundReleases {
  /** The logs may remember packet ids that are missing here, because one was unavailable when the session resumed. */
  isIncomplete = false
  readonly #releases = new LazyMap<number, InboundRelease>()
  #counted = 0

  /** Messages that count against the Receive Maximum. */
  get counted(): number {
    return this.#counted
  }

  get(packetId: number): InboundRelease | undefined {
    return this.#releases.get(packetId)
  }

  entries(): Iterable<readonly [number, InboundRelease]> {
    return this.#releases
  }

  /**
   * Whether a refused duplicate may have a stored original. A negative PUBREC would then let the client reuse the packet id, and the
   * new message would be dropped as a duplicate.
   */
  mayBeStored(packetId: number, refusal: string): boolean {
    return refusal !== 'too-large' && refusal !== 'limit' && this.#releases.get(packetId)?.isDuplicate === true
  }

  /** A message of this connection. */
  begin(packetId: number, log: LogId, isDuplicate: boolean): void {
    this.#counted++
    this.#releases.set(packetId, { log, counted: true, isDuplicate, stored: false, releasing: false, duplicateTags: [] })
  }

  /** A message of an earlier connection, which its log remembers. */
  restore(packetId: number, log: LogId | undefined): void {
    this.#releases.set(packetId, storedIn(log))
  }

  restoreRetired(packetId: number, log: LogId, retired: RetiredMessage): void {
    this.#releases.set(packetId, { ...storedIn(log), retired })
  }

  end(packetId: number): void {
    const release = this.#releases.get(packetId)
    if (release?.counted) this.#counted--
    this.#releases.delete(packetId)
  }
}
