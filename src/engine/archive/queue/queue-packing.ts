// SPDX-License-Identifier: Apache-2.0
// Moves the middle of large backlogs to archives, in the queue logs that this node leads. Each priority of a queue has its own series,
// whose packs are dropped as their messages are settled (D-4440).
//
//   next             series.from                 series.end        end
//     | local head     | packs                     | local tail      |
//
// Only series and packs are replicated. The choice of the archive is the owner's, and is looked up in every round (D-4441).
import { ARCHIVE_DEFAULTS } from '#base/config/section/archive-schema'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { LogId, Position } from '#contract/client/engine-client'
import type { Archive } from '#contract/client/pack-store'
import type { Pack } from '../../log/archived/pack.ts'
import { PackList } from '../../log/archived/pack-list.ts'
import type { Series } from '../../log/archived/series.ts'
import { type BacklogRow, parseQueueTopic, queueTopic } from '../../log/state/queue-changes.ts'
import { type StoredQueue, storedSizeOf } from '../../log/state/queue-table.ts'
import type { Stripe } from '../../log/stripe.ts'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import type { ArchiveContext } from '../archive-context.ts'
import type { PackScheduler } from '../write/pack-scheduler.ts'
import type { Packer } from '../write/packer.ts'
import { DROPPED_MAX, type SeriesReconciler } from '../write/series-reconciler.ts'
import { TopicSpan } from './topic-span.ts'

/** A backlog is packed while it exceeds this many packs. Consumers would reach the packs of a smaller one too soon to save any space. */
const BACKLOG_PACKS_MIN = 4
/** Without space for the local part of every backlog, packs may be this fraction of `pack_bytes`, and the local part shrinks with them. */
const SHORTAGE_FRACTION = 1 / 16

export interface QueuePolicies {
  /** Undefined if the queue has no archive, or its owner does not run. */
  archiveOf(machine: StripeMachine, queue: StoredQueue): string | undefined
  /** Whether the log's publishers are blocked, or about to be, for lack of disk space or quota. */
  isShortOfSpace(machine: StripeMachine): boolean
}

export interface QueuePackingDeps {
  readonly policies: QueuePolicies
  readonly packer: Packer
  readonly scheduler: Pick<PackScheduler, 'inTurn'>
  readonly series: Pick<SeriesReconciler, 'drop'>
  readonly startJob: (name: string, work: () => Promise<void>) => void
  /** Reports that local records starting at `position` are unreadable. */
  readonly onCorruption: (log: LogId, position: Position) => void
}

/** A backlog that is large enough to be packed, and may be. */
interface Target {
  readonly archive: Archive
  readonly backlog: BacklogRow
  /** The size of the local head, and of the smallest pack. */
  readonly bytesMin: number
}

interface Located {
  readonly queue: StoredQueue
  readonly backlog: BacklogRow
}

export class QueuePacking {
  readonly #context: ArchiveContext
  readonly #deps: QueuePackingDeps
  /** The records that follow each open series. */
  readonly #tails = new WeakMap<Series, TopicSpan>()
  /** The end of each series' oldest pack, which saves a lookup until the consumers have passed it. */
  readonly #oldestEnds = new WeakMap<Series, Position>()
  /** The archives that a log's large backlogs named in its last round, and that this node lacks. */
  readonly #unknown = new WeakMap<Stripe, ReadonlySet<string>>()

  constructor(context: ArchiveContext, deps: QueuePackingDeps) {
    this.#context = context
    this.#deps = deps
  }

  /** Starts the work that is due, in the background. */
  round(): void {
    for (const stripe of this.#ledLogs()) this.#deps.startJob(`queues ${stripe.machine.log}`, () => this.#reconcile(stripe))
  }

  warnings(): readonly string[] {
    return Array.from(
      new Set(this.#ledLogs().flatMap((stripe) => [...(this.#unknown.get(stripe) ?? [])])),
      (name) => `queues name the archive '${name}', of which this node has no [[archive]] table: their messages stay on the local disk`,
    )
  }

  #ledLogs(): readonly Stripe[] {
    const { logs } = this.#context
    return logs.all.filter(({ leading, machine }) => leading && logs.describe(machine.log)?.holdsQueues === true)
  }

  #isStopped({ leading, machine }: Stripe): boolean {
    return !leading || machine.isAbandoned || this.#context.isStopping()
  }

  /** Needs no archive access, so the packs of settled messages are dropped during an outage too. */
  async #reconcile(stripe: Stripe): Promise<void> {
    const { machine } = stripe
    for (const series of machine.archive.series) {
      if (series.queueTopic === undefined || this.#isStopped(stripe)) continue
      if (series.progress.isOpen && !this.#continues(machine, series, series.queueTopic))
        await stripe.changeArchive({ kind: 'close', series: series.id })
      if (series.progress.packs > 0) await this.#dropSettled(stripe, series, series.queueTopic)
    }
    for (const [topic, target] of this.#targetsOf(stripe)) {
      if (this.#isStopped(stripe)) return
      const series = machine.archive.ofQueue(topic).find(({ progress }) => progress.isOpen) ?? (await this.#open(stripe, topic, target))
      if (series !== undefined) this.#deps.startJob(`queue packs ${machine.log} ${series.id}`, () => this.#pack(stripe, series, topic))
    }
  }

  /** A series has no gaps, so it ends when the consumers have passed its packs: it would otherwise have to pack the head. */
  #continues(machine: StripeMachine, series: Series, topic: string): boolean {
    const found = locate(machine, topic)
    if (found === undefined || found.backlog.next >= series.progress.end) return false
    return this.#deps.policies.archiveOf(machine, found.queue) === series.archive
  }

  /** By topic. */
  #targetsOf(stripe: Stripe): ReadonlyMap<string, Target> {
    const { machine } = stripe
    const targets = new Map<string, Target>()
    const unknown = new Set<string>()
    // The default size stands in for the archives that this node lacks.
    const packBytesMin = Math.min(ARCHIVE_DEFAULTS.packBytes, ...this.#context.archives.all().map(({ packBytes }) => packBytes))
    for (const queue of machine.tables.queues.queuesLargerThan(BACKLOG_PACKS_MIN * SHORTAGE_FRACTION * packBytesMin))
      for (const backlog of queue.progress?.backlogs ?? []) {
        const target = this.#targetOf(machine, { queue, backlog }, unknown)
        if (target !== undefined) targets.set(queueTopic(queue.uid, backlog.priority), target)
      }
    this.#unknown.set(stripe, unknown)
    return targets
  }

  #targetOf(machine: StripeMachine, { queue, backlog }: Located, unknown?: Set<string>): Target | undefined {
    const { policies } = this.#deps
    const { archives, allowances } = this.#context
    const name = policies.archiveOf(machine, queue)
    if (name === undefined || allowances.refusalOf(machine.tenant, name) !== undefined) return undefined
    const archive = archives.get(name)
    if (archive === undefined) return void unknown?.add(name)
    const bytesMin = archive.packBytes * (policies.isShortOfSpace(machine) ? SHORTAGE_FRACTION : 1)
    return storedSizeOf(backlog) > BACKLOG_PACKS_MIN * bytesMin ? { archive, backlog, bytesMin } : undefined
  }

  /** Starts a series behind the head, or where the topic's last series has ended. */
  async #open(stripe: Stripe, topic: string, { archive, backlog, bytesMin }: Target): Promise<Series | undefined> {
    const { machine } = stripe
    let from = machine.archive.ofQueue(topic).at(-1)?.progress.end ?? 0
    if (from <= backlog.next) {
      const head = new TopicSpan(machine, topic, backlog.next)
      await head.grow(bytesMin)
      if (head.bytes < bytesMin) return undefined
      from = head.to
    }
    const id = machine.archive.nextSeries
    const definition = { archive: archive.name, rules: [{ filter: topic, isTaken: true }], from, isQueue: true } as const
    return (await stripe.changeArchive({ kind: 'open', series: id, definition })) ? machine.archive.get(id) : undefined
  }

  /** Writes packs until the tail is too small for another. */
  async #pack(stripe: Stripe, series: Series, topic: string): Promise<void> {
    const { packer, scheduler, onCorruption } = this.#deps
    const { machine } = stripe
    try {
      while (series.progress.isOpen && !this.#isStopped(stripe)) {
        const found = locate(machine, topic)
        const target = found && this.#targetOf(machine, found)
        if (target?.archive.name !== series.archive) return
        const { archive, backlog, bytesMin } = target
        const tail = this.#tailOf(machine, series, topic)
        if (tail.to < backlog.end) await tail.grow(archive.packBytes)
        if (tail.bytes < bytesMin) return
        const pack = async (): Promise<boolean> =>
          series.progress.end !== tail.from || (await packer.pack(stripe, series, { from: tail.from, to: tail.to }, 2 * archive.packBytes))
        if (!(await scheduler.inTurn(archive.name, pack))) return
      }
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.dataDamaged)) onCorruption(machine.log, series.progress.end)
      throw error
    }
  }

  #tailOf(machine: StripeMachine, series: Series, topic: string): TopicSpan {
    const known = this.#tails.get(series)
    const tail = known?.from === series.progress.end ? known : new TopicSpan(machine, topic, series.progress.end)
    this.#tails.set(series, tail)
    return tail
  }

  /** An unsettled message keeps only its own pack. */
  async #dropSettled(stripe: Stripe, series: Series, topic: string): Promise<void> {
    const { machine } = stripe
    const head = locate(machine, topic)?.backlog.next ?? Number.POSITIVE_INFINITY
    if (head < (this.#oldestEnds.get(series) ?? 0)) return
    const { revision, start } = series.progress
    const list = new PackList(this.#context.kv, machine)
    const settled: Pack[] = []
    let oldestKept: Pack | undefined
    let newStart = start
    await list.upToDate()
    for await (const pack of list.each(series.id, start)) {
      if (machine.tables.queues.needs(topic, pack.from, pack.to)) oldestKept ??= pack
      else settled.push(pack)
      if (oldestKept === undefined) newStart = pack.to
      if (pack.to > head || settled.length === DROPPED_MAX) break
    }
    if (settled.length === 0) this.#oldestEnds.set(series, oldestKept?.to ?? 0)
    else if (await this.#deps.series.drop(stripe, series, revision, settled, newStart))
      this.#context.probe.reached('engine.queue.packs-dropped')
  }
}

/** Undefined if the topic's queue is gone, or has no backlog of that priority. */
function locate({ tables }: StripeMachine, topic: string): Located | undefined {
  const { uid, priority } = parseQueueTopic(topic)
  const queue = tables.queues.queues.get(uid)
  const backlog = queue?.progress?.backlogs.find((row) => row.priority === priority)
  return queue && backlog && { queue, backlog }
}
