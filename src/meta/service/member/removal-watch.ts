// SPDX-License-Identifier: Apache-2.0
// Finds out that this node was removed from the cluster, which nobody tells a node that was away, and ends the process then: it would wait for ever.
//
// Only a group without a leader, or without this node, is a reason to ask. What counts is the answer of a member that a majority has just confirmed, so neither a removal that is not committed yet nor a
// minority that was left behind can end a node that belongs to the cluster. The first such answer is a reason of /health/ready, the second one ends the process.
import type { Component } from '#base/component'
import { errorOf, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import { leavingOf } from '#base/replacement'
import type { MetaAdminClient } from '#contract/client/meta-admin-client'

const LOOK_MS = 2_000

export interface RemovalWatchOptions {
  readonly self: NodeId
  /** A group has no leader that this node knows, or does not have this node. */
  readonly isLeftOut: () => boolean
  /** Whom there is to ask. */
  readonly others: () => readonly NodeId[]
  readonly ask: (node: NodeId) => Pick<MetaAdminClient, 'standing'>
  /** Told when it turns out that this node was removed, before the process ends; and when that is not so after all. */
  readonly tell: (isRemoved: boolean) => void
}

export class RemovalWatch implements Component {
  readonly name = 'membership'
  readonly #ports: Pick<Ports, 'clock' | 'logger' | 'crash'>
  readonly #options: RemovalWatchOptions
  #timer: Timer | undefined
  #looking: Promise<void> = Promise.resolve()
  #isStopped = false
  /** Counts those who were asked, so that each has its turn. */
  #asked = 0
  #removal: string | undefined

  constructor(ports: Pick<Ports, 'clock' | 'logger' | 'crash'>, options: RemovalWatchOptions) {
    this.#ports = { ...ports, logger: ports.logger.scope('membership') }
    this.#options = options
  }

  async start(): Promise<void> {
    this.#lookLater()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    await this.#looking
  }

  unready(): string | undefined {
    return this.#removal
  }

  #lookLater(): void {
    if (this.#isStopped) return
    this.#timer = this.#ports.clock.after(LOOK_MS, () => {
      this.#looking = this.#look().then(
        () => this.#lookLater(),
        (error: unknown) => this.#ports.crash(errorOf(error)),
      )
    })
  }

  #stay(): void {
    if (this.#removal !== undefined) this.#options.tell(false)
    this.#removal = undefined
  }

  async #look(): Promise<void> {
    const { self, isLeftOut, others, ask } = this.#options
    const nodes = others()
    const node = nodes[this.#asked % nodes.length]
    if (node === undefined || !isLeftOut()) {
      this.#stay()
      return
    }
    this.#asked++
    const standing = await standingBy(ask(node), self)
    if (standing === undefined || this.#isStopped) return
    if (standing !== 'removed') {
      this.#stay()
      return
    }
    if (this.#removal !== undefined) throw new PlatformError(ERROR_CODES.refusedByPeer, this.#removal)
    this.#removal = leavingOf(self)
    this.#ports.logger.log('error', this.#removal, { by: node })
    this.#options.tell(true)
  }
}

/** Undefined when the other one does not know: it is out of reach, has no majority, or runs a release that can't tell. */
async function standingBy(
  admin: Pick<MetaAdminClient, 'standing'>,
  node: NodeId,
): Promise<Awaited<ReturnType<MetaAdminClient['standing']>> | undefined> {
  try {
    return await admin.standing(node)
  } catch (error) {
    if (!isPlatformError(error)) throw error
    return undefined
  }
}
