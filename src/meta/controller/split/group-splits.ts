// SPDX-License-Identifier: Apache-2.0
// Controls online splits: accepts one request at a time, reports its progress, and keeps splits and backups apart. Runs on every node.

import type { Component } from '#base/component'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import { SPLIT_GROUPS_MAX, SPLIT_KINDS, type SplitKind, type SplitRequest, type SplitStep } from '#contract/client/cluster/group-split'
import type { CopyKind, SplitExclusion, SplitHold } from '#contract/client/cluster/split-exclusion'
import { SplitDriver, type SplitPorts, type Splitters } from './split-driver.ts'
import { SplitMetrics } from './split-metrics.ts'
import { describeSplit, groupsNoun, type Split, SplitTable } from './split-table.ts'

export interface SplitStatus {
  readonly kind: SplitKind
  /** Undefined if the count cannot be read now. */
  readonly groups: number | undefined
  /** The cluster's latest split, if it was of this kind. */
  readonly split: Split | undefined
  readonly step: SplitStep | undefined
  /** What the split waits for, the error of its last step, or why `groups` is unknown. */
  readonly problem: string | undefined
}

interface NodeActivity {
  readonly copies: readonly CopyKind[]
  readonly error?: string | undefined
}

type SplitQueries = { readonly activity: () => Promise<NodeActivity> }

interface SplitMeta {
  readonly tables: ClusterTables
}

export class GroupSplits implements Component, SplitExclusion {
  readonly name = 'splits'
  readonly #clock: Clock
  readonly #splitters: Splitters
  readonly #table: SplitTable
  readonly #driver: SplitDriver
  readonly #metrics: SplitMetrics
  readonly #nodes: ClusterQueryClient<SplitQueries>
  /** This node's backups and snapshots in progress. */
  readonly #holds = new Set<{ readonly kind: CopyKind }>()
  #isStarted = false

  constructor(ports: SplitPorts, meta: SplitMeta, nodes: ClusterQueries, splitters: Splitters) {
    this.#clock = ports.clock
    this.#splitters = splitters
    this.#table = new SplitTable(meta.tables)
    this.#driver = new SplitDriver(ports, this.#table, splitters, async () => (await this.#activity()).some(isCopying))
    this.#metrics = new SplitMetrics(ports, this.#table, splitters)
    this.#nodes = nodes.share<SplitQueries>('splits', {
      activity: async () => ({ copies: [...this.#holds].map(({ kind }) => kind), error: this.#driver.lastError }),
    })
  }

  async start(): Promise<void> {
    await this.#table.watch(() => {
      this.#driver.wake()
      this.#metrics.wake()
    })
    this.#isStarted = true
  }

  stop(): Promise<void> {
    this.#metrics.stop()
    return this.#driver.stop()
  }

  get isSplitting(): boolean {
    return this.#table.active !== undefined
  }

  /**
   * Resolves once the request is committed; the split then runs in the background. Repeating a request that is active or met changes
   * nothing. Rejects with conflict and the reason if the split cannot start.
   */
  async request(request: SplitRequest): Promise<void> {
    const { kind, to, force } = request
    if (!Number.isInteger(to) || to < 1 || to > SPLIT_GROUPS_MAX)
      throw new PlatformError(ERROR_CODES.invalid, `the number of ${groupsNoun(kind)} must be from 1 to ${SPLIT_GROUPS_MAX}`)
    for (;;) {
      await this.#refresh()
      const { active, startedRevision } = this.#table
      if (active?.kind === kind && active.to === to) return
      if (active !== undefined) throw conflict(`${describeSplit(active)} is in progress, and only one runs at a time`)
      const from = await this.#validate(request)
      if (from === to) return
      if (await this.#table.request({ kind, from, to, force, requestedMs: this.#clock.realtime() }, startedRevision)) return
    }
  }

  /** Ends the active split, if any, after the group that is being divided. The groups that it has added stay. */
  async cancel(): Promise<void> {
    for (;;) {
      await this.#refresh()
      const { active } = this.#table
      if (active === undefined || active.isCancelled) return
      if (await this.#table.cancel(active, (await this.groupsOf(active.kind).catch(ignoreFailure)) ?? active.from)) return
    }
  }

  /** Undefined unless the kind can be split. */
  async groupsOf(kind: SplitKind): Promise<number | undefined> {
    return (await this.#splitters[kind]?.progress())?.groups
  }

  /** One entry per kind. */
  async status(): Promise<readonly SplitStatus[]> {
    await this.#refresh()
    const { latest } = this.#table
    return await Promise.all(SPLIT_KINDS.map((kind) => this.#statusOf(kind, latest?.kind === kind ? latest : undefined)))
  }

  /** The hold is registered before the table is read, and a driver asks for holds after it has read the request: one sees the other. */
  async hold(kind: CopyKind): Promise<SplitHold> {
    const hold = { kind }
    const release = (): void => void this.#holds.delete(hold)
    this.#holds.add(hold)
    try {
      await this.#refresh()
      const { active, startedRevision } = this.#table
      if (active !== undefined) throw conflict(`${describeSplit(active)} is in progress: try again when it has finished`)
      const verify = async (): Promise<void> => {
        await this.#refresh()
        if (this.#table.startedRevision !== startedRevision) throw conflict(`a split started during the ${kind}: try again after it`)
      }
      return { verify, release }
    } catch (error) {
      release()
      throw error
    }
  }

  async #refresh(): Promise<void> {
    if (!this.#isStarted) throw new PlatformError(ERROR_CODES.notReady, 'the node is starting')
    await this.#table.upToDate()
  }

  /** Resolves with the current number of groups. A snapshot is no reason to refuse, because the operator cannot foresee it. */
  async #validate(request: SplitRequest): Promise<number> {
    const { kind, to } = request
    const splitter = this.#splitters[kind]
    if (splitter === undefined) throw conflict(unsupported(kind))
    const { groups } = await splitter.progress()
    if (to < groups) throw conflict(`the cluster has ${groups} ${groupsNoun(kind)}, and they cannot be merged`)
    if (to === groups) return groups
    const refusal = await splitter.refusal(request)
    if (refusal !== undefined) throw conflict(refusal)
    const busy = (await this.#activity()).find(({ copies }) => copies.includes('backup'))
    if (busy !== undefined) throw conflict(`node ${busy.node} is making a backup: try again when it has finished`)
    return groups
  }

  async #statusOf(kind: SplitKind, split: Split | undefined): Promise<SplitStatus> {
    const unknown = { kind, split, groups: undefined, step: undefined }
    const splitter = this.#splitters[kind]
    if (splitter === undefined) return { ...unknown, problem: unsupported(kind) }
    try {
      const [{ groups, step }, problem] = await Promise.all([splitter.progress(), this.#obstacleOf(split)])
      return { kind, split, groups, step, problem }
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return { ...unknown, problem: error.message }
    }
  }

  async #obstacleOf(split: Split | undefined): Promise<string | undefined> {
    if (split === undefined || split.state === 'done') return undefined
    const nodes = await this.#activity()
    const failing = nodes.find(({ error }) => error !== undefined)
    if (failing !== undefined) return `node ${failing.node} is retrying: ${failing.error}`
    const busy = split.state === 'waiting' ? nodes.find(isCopying) : undefined
    return busy && `waiting for the ${busy.copies[0]} on node ${busy.node}`
  }

  /** Omits unreachable nodes, so that a crashed backup delays nothing. One that is only cut off fails in `verify`. */
  async #activity(): Promise<readonly (NodeActivity & { readonly node: number })[]> {
    const { answers } = await this.#nodes.all('activity', [])
    return answers.map(({ node, value }) => ({ node, ...value }))
  }
}

const isCopying = ({ copies }: NodeActivity): boolean => copies.length > 0

const unsupported = (kind: SplitKind): string => `this node cannot split ${groupsNoun(kind)}`

const conflict = (text: string): PlatformError => new PlatformError(ERROR_CODES.conflict, text)
