// SPDX-License-Identifier: Apache-2.0
// Finalizes an upgrade, on request or once all members have run this release for `cluster.finalize_after`. The root group's leader
// measures that time on its monotonic clock, and only while every member responds (D-2601, D-2602).

import { PeriodicTask } from '#base/async/periodic-task'
import { RISK_CHECK_MS } from '#base/compatibility/rollback-risk'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { ClusterVersions } from '../../cluster-versions.ts'
import { describeUpgrade, FINALIZED, mergeRisks, nodesText, type UpgradeProgress, type UpgradeStatus } from './upgrade-status.ts'

const ROUND_MS = 1_000
/** A longer gap between rounds means that the process was suspended or stalled. */
const GAP_MS_MAX = 5 * ROUND_MS
/** A restart or an election loses at most this much of the measured time, which only delays finalizing. */
const SAVE_MS = 60_000
/** Lets a node report which of its checks have timed out. */
const RISKS_MS = RISK_CHECK_MS + 500

export interface FinalizerDeps {
  readonly versions: ClusterVersions
  readonly nodes: ClusterQueries
  /** Whether this node leads the root group. */
  readonly leads: () => boolean
  /** Whether this node's `cluster.finalize_after` is set rather than the default. */
  readonly isConfigured: () => boolean
  readonly rollbackRisks: () => Promise<readonly string[]>
  /** Makes the releases before the cluster version refuse this node's data directory. Idempotent. */
  readonly markData: () => Promise<void>
}

interface NodeSetting {
  /** Undefined for "never", because JSON has no Infinity. */
  readonly afterMs: number | undefined
  readonly isConfigured: boolean
}

/** A node that has not finished starting responds with undefined. */
type Queries = {
  readonly setting: () => Promise<NodeSetting | undefined>
  readonly risks: () => Promise<readonly string[] | undefined>
}

/** Starts last, so that a node which cannot start on this release does not count as running it. */
export class UpgradeFinalizer implements Component {
  readonly name = 'upgrade'
  readonly #ports: Pick<Ports, 'clock' | 'logger'>
  readonly #deps: FinalizerDeps
  readonly #nodes: ClusterQueryClient<Queries>
  readonly #rounds: PeriodicTask
  #afterMs: number
  #unsavedMs = 0
  /** The time of the previous round, if it found every member running this release. */
  #countedAtMs: number | undefined

  constructor({ clock, logger }: Pick<Ports, 'clock' | 'logger'>, config: Pick<Config, 'cluster'>, deps: FinalizerDeps) {
    this.#ports = { clock, logger: logger.scope('upgrade') }
    this.#deps = deps
    this.#afterMs = config.cluster.finalizeAfter
    this.#rounds = new PeriodicTask(clock, ROUND_MS, () => this.#round().catch(ignoreFailure))
    this.#nodes = deps.nodes.share<Queries>('upgrade', {
      setting: async () => (this.#rounds.isRunning ? this.#setting : undefined),
      risks: async () => (this.#rounds.isRunning ? await this.#localRisks() : undefined),
    })
  }

  get #setting(): NodeSetting {
    return { afterMs: Number.isFinite(this.#afterMs) ? this.#afterMs : undefined, isConfigured: this.#deps.isConfigured() }
  }

  async start(): Promise<void> {
    await this.#deps.markData()
    if (this.#deps.versions.rollbackTarget !== undefined) this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  reload({ cluster }: Pick<Config, 'cluster'>): void {
    this.#afterMs = cluster.finalizeAfter
  }

  /** Needs no quorum. */
  async status(): Promise<UpgradeStatus> {
    const target = this.#deps.versions.rollbackTarget
    if (target === undefined) return FINALIZED
    const [progress, responses] = await Promise.all([this.#progress(), this.#nodes.all('risks', [], { withinMs: RISKS_MS })])
    return describeUpgrade(target, progress, mergeRisks(responses, progress))
  }

  /** Idempotent. Rejects with conflict while a member has not started on this release. */
  async finalize(): Promise<void> {
    const { versions, markData } = this.#deps
    const wasPending = versions.rollbackTarget !== undefined
    await versions.finalize()
    if (versions.rollbackTarget !== undefined) {
      const { older, unregistered } = await versions.memberVersions()
      const behind = nodesText([...older, ...unregistered])
      throw new PlatformError(ERROR_CODES.conflict, `the upgrade cannot be finalized yet: upgrade and start, or remove, ${behind}`)
    }
    await markData()
    if (wasPending) this.#ports.logger.log('info', 'the upgrade is finalized, and can no longer be rolled back')
  }

  async #localRisks(): Promise<readonly string[]> {
    return this.#deps.versions.rollbackTarget === undefined ? [] : await this.#deps.rollbackRisks()
  }

  async #round(): Promise<void> {
    const { versions, leads } = this.#deps
    const previousMs = this.#countedAtMs
    this.#countedAtMs = undefined
    if (versions.rollbackTarget === undefined) return this.#rounds.stop()
    const progress = leads() ? await this.#progress() : undefined
    if (progress === undefined || progress.older.length > 0) {
      this.#unsavedMs = 0
      if (progress !== undefined) await versions.upgradeTimer.reset()
      return
    }
    if (progress.silent.length > 0) return
    if (progress.leftMs === 0) return await this.finalize()
    const nowMs = this.#ports.clock.monotonic()
    this.#countedAtMs = nowMs
    await this.#count(Math.min(nowMs - (previousMs ?? nowMs), GAP_MS_MAX))
  }

  async #count(elapsedMs: number): Promise<void> {
    const unsavedMs = this.#unsavedMs + elapsedMs
    this.#unsavedMs = unsavedMs < SAVE_MS ? unsavedMs : 0
    if (unsavedMs >= SAVE_MS) await this.#deps.versions.upgradeTimer.advance(unsavedMs)
  }

  async #progress(): Promise<UpgradeProgress> {
    const { versions } = this.#deps
    const { answers } = await this.#nodes.all('setting', [])
    const { members, older } = await versions.memberVersions()
    const settings = new Map(answers.flatMap(({ node, value }) => (value === undefined ? [] : [[node, value] as const])))
    const elapsedMs = (await versions.upgradeTimer.elapsedMs()) + this.#unsavedMs
    return {
      older,
      silent: members.filter((node) => !settings.has(node) && !older.includes(node)),
      leftMs: Math.max(0, longestOf([this.#setting, ...settings.values()]) - elapsedMs),
    }
  }
}

/** Finalizing cannot be undone, so the longest time wins. A default counts only if no node sets the key. */
function longestOf(settings: readonly NodeSetting[]): number {
  const configured = settings.filter(({ isConfigured }) => isConfigured)
  return Math.max(...(configured.length > 0 ? configured : settings).map(({ afterMs }) => afterMs ?? Number.POSITIVE_INFINITY))
}
