// SPDX-License-Identifier: Apache-2.0
// Detects that this node was removed from the cluster and exits. A node removed while offline is never notified and would wait
// forever.
//
// Peers are queried only while some group has no leader or excludes this node. Their responses are confirmed by a quorum, so neither
// an uncommitted removal nor a stale minority can stop a valid member. The first 'removed' response fails /health/ready; the second
// ends the process.
import type { Component } from '#base/component'
import { errorOf, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import type { NodeId } from '#base/port/peer-transport'
import type { Ports } from '#base/port/ports'
import { removedNodeAdvice } from '#base/recovery-advice'
import type { MetaAdminClient } from '#contract/client/meta-admin-client'

const POLL_MS = 2_000

export interface RemovalWatchOptions {
  readonly self: NodeId
  /** Whether some group has no known leader or excludes this node. */
  readonly isLeftOut: () => boolean
  /** The peers to query. */
  readonly others: () => readonly NodeId[]
  readonly adminOf: (node: NodeId) => Pick<MetaAdminClient, 'standing'>
  /** Called with true when a removal is detected, before the process exits, and with false if the next check contradicts it. */
  readonly onRemovalChange: (isRemoved: boolean) => void
}

export class RemovalWatch implements Component {
  readonly name = 'membership'
  readonly #ports: Pick<Ports, 'clock' | 'logger' | 'crash'>
  readonly #options: RemovalWatchOptions
  #timer: Timer | undefined
  #polling: Promise<void> = Promise.resolve()
  #isStopped = false
  /** Round-robin counter for choosing a peer. */
  #queries = 0
  #removal: string | undefined

  constructor(ports: Pick<Ports, 'clock' | 'logger' | 'crash'>, options: RemovalWatchOptions) {
    this.#ports = { ...ports, logger: ports.logger.scope('membership') }
    this.#options = options
  }

  async start(): Promise<void> {
    this.#schedulePoll()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    await this.#polling
  }

  unready(): string | undefined {
    return this.#removal
  }

  #schedulePoll(): void {
    if (this.#isStopped) return
    this.#timer = this.#ports.clock.after(POLL_MS, () => {
      this.#polling = this.#poll().then(
        () => this.#schedulePoll(),
        (error: unknown) => this.#ports.crash(errorOf(error)),
      )
    })
  }

  #clearRemoval(): void {
    if (this.#removal !== undefined) this.#options.onRemovalChange(false)
    this.#removal = undefined
  }

  async #poll(): Promise<void> {
    const { self, isLeftOut, others, adminOf } = this.#options
    const nodes = others()
    const node = nodes[this.#queries % nodes.length]
    if (node === undefined || !isLeftOut()) {
      this.#clearRemoval()
      return
    }
    this.#queries++
    const status = await queryMembership(adminOf(node), self)
    if (status === undefined || this.#isStopped) return
    if (status !== 'removed') {
      this.#clearRemoval()
      return
    }
    if (this.#removal !== undefined) throw new PlatformError(ERROR_CODES.refusedByPeer, this.#removal)
    this.#removal = removedNodeAdvice(self)
    this.#ports.logger.log('error', this.#removal, { by: node })
    this.#options.onRemovalChange(true)
  }
}

/** Undefined if the peer is unreachable, has no quorum or does not support the call. */
async function queryMembership(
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
