// SPDX-License-Identifier: Apache-2.0
// Splits the data groups or the offset groups: creates each child in the catalogue, moves its pages, and records the completion.
import { must } from '#base/assert'
import { PeriodicTask } from '#base/async/periodic-task'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { GroupSplitter, SplitProgress, SplitRequest } from '#contract/client/cluster/group-split'
import type { LogReplication } from '#contract/client/cluster/log-catalogue'
import { END_POSITION, type SplittableKind, sectionAt } from '../../codec/movable-rows.ts'
import { isSplitting, watermarkOf } from '../../codec/split-codec.ts'
import { createdOf, type GroupCatalogue } from '../../group-catalogue.ts'
import type { Split } from '../../group-tree.ts'
import type { GroupClient } from '../group-client.ts'
import type { GroupRouter } from './group-router.ts'
import { PageMover, readSplitState } from './page-mover.ts'

/** Bounds how long a page stays frozen after a new leader of the parent is elected. */
const ROUND_MS = 100

export interface MetaSplitterOptions {
  readonly kind: SplittableKind
  readonly catalogue: GroupCatalogue
  readonly router: GroupRouter
  /** Resolves when the router has every group in the catalogue. */
  readonly opened: () => Promise<void>
  /** The replica set for the child of a group, or undefined while placement has not begun. Absent on a standalone node. */
  readonly foundersFor: ((parent: number) => LogReplication | undefined) | undefined
}

export class MetaSplitter implements GroupSplitter {
  readonly #ports: Pick<Ports, 'clock' | 'logger' | 'probe'>
  readonly #options: MetaSplitterOptions
  /** Runs while a split is in progress, or complete and missing from this node's routes. */
  readonly #rounds: PeriodicTask
  #moves = 0
  #isStopped = false

  constructor(ports: Pick<Ports, 'clock' | 'logger' | 'probe'>, options: MetaSplitterOptions) {
    this.#ports = ports
    this.#options = options
    this.#rounds = new PeriodicTask(ports.clock, ROUND_MS, () => this.#round().catch(ignoreFailure))
  }

  /** Call after every change of the catalogue. */
  catalogueChanged(): void {
    if (!this.#isStopped && !this.#rounds.isRunning && !this.#isSettled()) this.#rounds.start()
  }

  stop(): void {
    this.#isStopped = true
    this.#rounds.stop()
  }

  /** The leader of the next parent, which reads the rows locally. */
  drivesHere(): boolean {
    return this.#options.router.groups[this.#nextSplit().parent]?.leads === true
  }

  async progress(): Promise<SplitProgress> {
    const { kind, catalogue, router } = this.#options
    await catalogue.upToDate()
    const { groups, isSplitting: hasStep } = catalogue.countOf(kind)
    if (!hasStep) return { groups }
    const { parent, child, modulus } = this.#nextSplit()
    const first = must(router.initial[0], 'there is an initial group').keys.group
    const ids = { parent: first + parent, child: first + child }
    const state = await readSplitState(this.#groupAt(parent))
    const position = watermarkOf(state, modulus)
    if (position.equals(END_POSITION)) return { groups, step: { ...ids, phase: 'finishing' } }
    if (state === undefined || !isSplitting(state)) return { groups, step: { ...ids, phase: 'creating the group' } }
    return { groups, step: { ...ids, phase: sectionAt(kind, position).phase, movedRows: state.movedRows } }
  }

  async refusal({ to }: SplitRequest): Promise<string | undefined> {
    const { kind, catalogue, router } = this.#options
    const { groups } = catalogue.countOf(kind)
    const parents = new Set(Array.from({ length: to - groups }, (_, at) => router.groups[router.tree.splitInto(groups + at).parent]))
    const obstacles = await Promise.all([...parents].flatMap((parent) => (parent === undefined ? [] : obstacleIn(parent))))
    return this.#refusalOf(this.#nextSplit()) ?? obstacles.find((obstacle) => obstacle !== undefined)
  }

  async advance({ to }: SplitRequest): Promise<boolean> {
    const { kind, catalogue, opened } = this.#options
    if (!catalogue.countOf(kind).isSplitting) await catalogue.upToDate()
    await opened()
    const count = catalogue.countOf(kind)
    if (count.isSplitting) await this.#continue(this.#nextSplit())
    else if (count.groups < to) await this.#begin(this.#nextSplit())
    return !count.isSplitting && count.groups >= to
  }

  #refusalOf({ parent }: Split): string | undefined {
    const { router, foundersFor } = this.#options
    const group = router.groups[parent]?.keys.group
    const isPlaced = group !== undefined && (foundersFor === undefined || foundersFor(group) !== undefined)
    return isPlaced ? undefined : 'the cluster has not assigned its groups to nodes yet; try again in a moment'
  }

  async #begin(split: Split): Promise<void> {
    const { kind, catalogue, foundersFor } = this.#options
    const refusal = this.#refusalOf(split)
    if (refusal !== undefined) throw new PlatformError(ERROR_CODES.notReady, refusal)
    await catalogue.beginSplit(kind, split.child, foundersFor?.(this.#groupAt(split.parent).keys.group))
    this.#ports.probe.reached('split.meta-created')
  }

  async #continue(split: Split): Promise<void> {
    if (await this.#move(split, (mover) => mover.moveNext())) return
    this.#ports.probe.reached('split.meta-moved')
    await this.#options.catalogue.endSplit(this.#options.kind, split.child)
    const [parent, child] = [split.parent, split.child].map((ordinal) => this.#groupAt(ordinal).keys.group)
    this.#ports.logger.log('info', 'split a group', { kind: this.#options.kind, parent, child })
  }

  async #move<T>(split: Split, move: (mover: PageMover) => Promise<T>): Promise<T> {
    const mover = new PageMover(this.#options.kind, split, this.#groupAt(split.parent), this.#groupAt(split.child), this.#ports.probe)
    this.#moves++
    try {
      return await move(mover)
    } finally {
      this.#moves--
    }
  }

  /** A frozen page does not wait for the driver, because a starting node may need its units before the driver runs. */
  async #round(): Promise<void> {
    const { kind, catalogue, router } = this.#options
    if (catalogue.countOf(kind).isSplitting && this.#moves === 0 && this.drivesHere())
      await this.#move(this.#nextSplit(), (mover) => mover.finishFrozen())
    await router.adopt(Math.min(catalogue.countOf(kind).groups, router.groups.length))
    if (this.#isSettled()) this.#rounds.stop()
  }

  #isSettled(): boolean {
    const { kind, catalogue, router } = this.#options
    return router.routes.groups.length === createdOf(catalogue.countOf(kind))
  }

  /** The split in progress, or else the one that would follow. */
  #nextSplit(): Split {
    const { kind, catalogue, router } = this.#options
    return router.tree.splitInto(catalogue.countOf(kind).groups)
  }

  #groupAt(ordinal: number): GroupClient {
    const { kind, router } = this.#options
    const group = router.groups[ordinal]
    if (group === undefined) throw new PlatformError(ERROR_CODES.notReady, `this node is still opening a new ${kind} group; try again`)
    return group
  }
}

async function obstacleIn(parent: GroupClient): Promise<string | undefined> {
  const answers = await readSplitState(parent).then(() => true, ignoreFailure)
  return answers ? undefined : `group ${parent.keys.group} has no leader, and the split needs it: start its nodes`
}
