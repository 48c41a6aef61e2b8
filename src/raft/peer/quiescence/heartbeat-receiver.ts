// SPDX-License-Identifier: Apache-2.0
// The follower's side of the heartbeat between two nodes: a copy of the standing heartbeats of one peer.
import type { GroupId } from '../../core/message.ts'
import { type NodeHeartbeat, type NodeHeartbeatResponse, type StandingHeartbeat, VERSION_NONE } from '../../wire/peer-message.ts'

export class HeartbeatReceiver {
  readonly heartbeats = new Map<GroupId, StandingHeartbeat>()
  /** Ticks since the peer last confirmed the copy. */
  silentTicks = 0
  readonly #onChange: (group: GroupId) => void
  #session: number | undefined
  #version = VERSION_NONE

  /** `onChange` is called for each group whose heartbeat is added, replaced or withdrawn. */
  constructor(onChange: (group: GroupId) => void) {
    this.#onChange = onChange
  }

  receive({ session, base, version, added, removed }: NodeHeartbeat): NodeHeartbeatResponse {
    const known = session === this.#session ? this.#version : VERSION_NONE
    if (base > known) return { kind: 'nodeHeartbeatResponse', session, version: VERSION_NONE }
    if (version >= known) this.silentTicks = 0
    if (version > known) {
      this.#session = session
      this.#version = version
      for (const group of base === VERSION_NONE ? this.heartbeats.keys() : removed) if (this.heartbeats.delete(group)) this.#onChange(group)
      for (const heartbeat of added) {
        const old = this.heartbeats.get(heartbeat.group)
        this.heartbeats.set(heartbeat.group, heartbeat)
        if (old?.term !== heartbeat.term || old.commit !== heartbeat.commit) this.#onChange(heartbeat.group)
      }
    }
    return { kind: 'nodeHeartbeatResponse', session, version: this.#version }
  }
}
