// SPDX-License-Identifier: Apache-2.0
// Pipelined proposals and reads of one process, with the checks of rules T21 and T22. Every proposal opens a new session, so its epoch
// is its place in the log, and the group's epoch counter tells how new a read is.
import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import { EXPIRY_NEVER, type SessionKey } from '#contract/record/session'
import { decodeCount } from '../../../../../src/meta/codec/count-codec.ts'
import { GroupKeys } from '../../../../../src/meta/codec/key.ts'
import { decodeSession } from '../../../../../src/meta/codec/session-codec.ts'
import { encodeEntry } from '../../../../../src/meta/command/command.ts'
import { type OpenReply, openSession } from '../../../../../src/meta/command/session-command.ts'
import type { GroupAccess } from '../../../../../src/meta/service/group/group-access.ts'
import type { Incarnation } from '../../../world/incarnation.ts'
import { SimFailure, type World } from '../../../world/world.ts'

const PAUSE_MS_MAX = 80

export class ClientRuleBroken extends SimFailure {
  readonly checker = 'meta client'
}

interface Proposal {
  readonly key: SessionKey
  /** The epoch, if the proposal was acknowledged. */
  outcome: number | 'pending' | 'refused' | 'unknown'
}

export interface SharedProgress {
  /** The highest epoch acknowledged to any process. */
  acknowledged: number
  isRunning: boolean
}

export class ClientWorkload implements Component {
  readonly name = 'workload'
  readonly #world: World
  readonly #incarnation: Incarnation
  readonly #ports: Ports
  readonly #access: GroupAccess
  readonly #keys: GroupKeys
  readonly #shared: SharedProgress
  readonly #proposals: Proposal[] = []
  #seen = 0
  #hasUsedReplica = false

  constructor(world: World, incarnation: Incarnation, ports: Ports, access: GroupAccess, shared: SharedProgress) {
    this.#world = world
    this.#incarnation = incarnation
    this.#ports = ports
    this.#access = access
    this.#keys = new GroupKeys(access.id)
    this.#shared = shared
  }

  get isIdle(): boolean {
    return !this.#incarnation.alive || this.#proposals.every(({ outcome }) => outcome !== 'pending')
  }

  hasCommittedAfter(epoch: number): boolean {
    return this.#proposals.some(({ outcome }) => typeof outcome === 'number' && outcome > epoch)
  }

  async start(): Promise<void> {
    this.#step()
  }

  async stop(): Promise<void> {}

  /** Compares the outcomes with the group's final state. */
  check(stored: (key: Buffer) => Buffer | undefined): void {
    let previous = 0
    for (const { key, outcome } of this.#proposals) {
      const record = stored(this.#keys.session(key))
      const epoch = record && decodeSession(record).epoch
      const isKnown = outcome !== 'pending' && outcome !== 'unknown'
      if (isKnown && outcome !== (epoch ?? 'refused')) throw new ClientRuleBroken(`${key.clientId} got ${outcome}, but has epoch ${epoch}`)
      // Raft may deliver a follower's forwarded proposal late.
      if (epoch === undefined || (!isKnown && this.#hasUsedReplica)) continue
      if (epoch < previous) throw new ClientRuleBroken(`${key.clientId} overtook an earlier proposal`)
      previous = epoch
    }
  }

  #step(): void {
    if (!this.#shared.isRunning) return
    const { clock, random } = this.#ports
    if (random.chance(0.5)) this.#propose()
    else this.#read(random.chance(0.2)).catch(ignoreFailure)
    clock.after(random.range(0, PAUSE_MS_MAX), () => this.#step())
  }

  #propose(): void {
    const { node, number: bootEpoch } = this.#incarnation
    const key = { tenant: 'default', clientId: `${node}.${bootEpoch}/${this.#proposals.length}` }
    const proposal: Proposal = { key, outcome: 'pending' }
    this.#proposals.push(proposal)
    this.#hasUsedReplica ||= !this.#access.isRemote
    const open = openSession({
      ...key,
      owner: { node, bootEpoch },
      cleanStart: true,
      expirySeconds: EXPIRY_NEVER,
      will: undefined,
      nowMs: 1,
    })
    this.#access.propose(encodeEntry([open]), {
      committed: (_index, replies) => {
        const [{ session }] = replies as [OpenReply]
        proposal.outcome = session.epoch
        this.#seen = Math.max(this.#seen, session.epoch)
        this.#shared.acknowledged = Math.max(this.#shared.acknowledged, session.epoch)
      },
      failed: ({ code }) => {
        proposal.outcome = code === ERROR_CODES.outcomeUnknown ? 'unknown' : 'refused'
      },
    })
  }

  async #read(hasBarrier: boolean): Promise<void> {
    if (hasBarrier) {
      const { acknowledged } = this.#shared
      await this.#access.readIndex()
      this.#seen = Math.max(this.#seen, acknowledged)
    }
    const floor = this.#seen
    const epoch = decodeCount(await this.#access.kv.get(this.#keys.sessionCounter))
    if (epoch < floor)
      this.#world.fail(new ClientRuleBroken(`node ${this.#incarnation.node} read epoch ${epoch} after it had seen ${floor}`))
    this.#seen = Math.max(this.#seen, epoch)
  }
}
