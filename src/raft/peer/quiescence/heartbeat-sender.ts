// SPDX-License-Identifier: Apache-2.0
// The leader's side of the heartbeat between two nodes: the standing heartbeats for one peer, and whether that peer responds. Every
// node heartbeat repeats the changes that the peer has not acknowledged, so frames may be lost, duplicated or reordered.
import type { GroupId } from '../../core/message.ts'
import { type NodeHeartbeat, type NodeHeartbeatResponse, type StandingHeartbeat, VERSION_NONE } from '../../wire/peer-message.ts'

export class HeartbeatSender {
  readonly #session: number
  readonly #timeoutTicks: number
  /** The quiescent groups that this node leads and the peer is a member of. They have no heartbeat while the peer is down. */
  readonly #groups = new Map<GroupId, StandingHeartbeat | undefined>()
  /** The version of each group's last unacknowledged change. */
  readonly #changes = new Map<GroupId, number>()
  #version = VERSION_NONE + 1
  #acknowledged = VERSION_NONE
  /** Older acknowledgements concern a copy that the peer may have discarded. */
  #resetVersion = this.#version
  #isUp: boolean | undefined
  #silentTicks = 0
  #unusedTicks = 0

  /** `session` must differ from that of every earlier sender to this peer. */
  constructor(session: number, timeoutTicks: number) {
    this.#session = session
    this.#timeoutTicks = timeoutTicks
  }

  /** Undefined until the first response or timeout. */
  get isUp(): boolean | undefined {
    return this.#isUp
  }

  get groups(): Iterable<GroupId> {
    return this.#groups.keys()
  }

  /** No group has needed the sender for so long that it can be dropped, and none has quiesced since the last tick. */
  get isUnused(): boolean {
    return this.#groups.size === 0 && this.#unusedTicks > 2 * this.#timeoutTicks
  }

  set(group: GroupId, heartbeat: StandingHeartbeat | undefined): void {
    const old = this.#groups.get(group)
    this.#groups.set(group, heartbeat)
    if (old?.term !== heartbeat?.term || old?.commit !== heartbeat?.commit) this.#changes.set(group, ++this.#version)
  }

  delete(group: GroupId): void {
    if (this.#groups.get(group) !== undefined) this.#changes.set(group, ++this.#version)
    this.#groups.delete(group)
  }

  /** Returns the node heartbeat to send. */
  tick(): NodeHeartbeat {
    this.#unusedTicks = this.#groups.size === 0 ? this.#unusedTicks + 1 : 0
    if (++this.#silentTicks > this.#timeoutTicks) this.markDown()
    const header = { kind: 'nodeHeartbeat', session: this.#session, base: this.#acknowledged, version: this.#version } as const
    if (this.#isUp === false) return { ...header, added: [], removed: [] }
    const added: StandingHeartbeat[] = []
    const removed: GroupId[] = []
    for (const group of this.#acknowledged === VERSION_NONE ? this.#groups.keys() : this.#changes.keys()) {
      const heartbeat = this.#groups.get(group)
      if (heartbeat === undefined) removed.push(group)
      else added.push(heartbeat)
    }
    return { ...header, added, removed }
  }

  onResponse({ session, version }: NodeHeartbeatResponse): void {
    if (session !== this.#session || version > this.#version) return
    this.#isUp = true
    this.#silentTicks = 0
    if (version === VERSION_NONE) this.#reset()
    else if (version >= this.#resetVersion && version > this.#acknowledged) {
      this.#acknowledged = version
      for (const [group, changed] of this.#changes) if (changed <= version) this.#changes.delete(group)
    }
  }

  /** Withdraws all standing heartbeats. */
  markDown(): void {
    if (this.#isUp === false) return
    this.#isUp = false
    for (const group of this.#groups.keys()) this.#groups.set(group, undefined)
    this.#reset()
  }

  /** The next node heartbeats carry the whole set. */
  #reset(): void {
    this.#changes.clear()
    this.#acknowledged = VERSION_NONE
    this.#resetVersion = ++this.#version
  }
}
