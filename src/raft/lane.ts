// SPDX-License-Identifier: Apache-2.0
// A lane is one log store together with its write pipeline, its reclaimer and the groups whose entries it holds.
import type { Ports } from '#base/port/ports'
import type { GroupId } from './core/message.ts'
import type { GroupDriver } from './group/driver.ts'
import { LogReclaimer } from './log-reclaimer.ts'
import type { GroupWrite, LogScrub, LogStore, LogUsage, RecoveredGroup, ScrubCursors } from './log-store.ts'
import { WritePipeline } from './write-pipeline.ts'

export interface LaneOptions {
  /** The metric label. */
  readonly name: string
  /** Size of the log above which it is reclaimed. */
  readonly bytesMax: number
  /** Entry bytes per write, across all groups. The last group added may exceed it. */
  readonly writeBytesMax: number
  /** While a write of at least this size is synced, the next write's entries are written ahead. */
  readonly aheadBytesMin: number
  /** Called with the entry bytes of each write. */
  readonly onWritten?: ((bytes: number, batch: readonly GroupWrite[]) => void) | undefined
  readonly crash: (reason: Error) => void
}

const TORN_TAIL =
  'discarded an incomplete write at the end of a log file. This is normal after a crash, and nothing acknowledged is lost. ' +
  'If the file was truncated instead, or the disk ignores fsync, the last acknowledged messages or metadata changes are lost on this node; ' +
  'in a cluster, start all other nodes so that their copies are used'

export class Lane {
  readonly name: string
  readonly store: LogStore
  readonly pipeline: WritePipeline
  readonly reclaimer: LogReclaimer
  /** The running groups. */
  readonly groups = new Map<GroupId, GroupDriver>()
  /** Groups that have a stored log but are not running. */
  readonly unclaimed = new Map<GroupId, RecoveredGroup>()
  readonly #logger: Ports['logger']
  #isOpen = false

  constructor(store: LogStore, ports: Pick<Ports, 'clock' | 'metrics' | 'logger' | 'probe' | 'disk'>, options: LaneOptions) {
    const { name, bytesMax, writeBytesMax, aheadBytesMin, crash } = options
    this.name = name
    this.store = store
    this.#logger = ports.logger
    this.reclaimer = new LogReclaimer(store, ports.logger, ports.probe, {
      bytesMax,
      disk: ports.disk,
      group: (id) => this.groups.get(id),
      crash,
    })
    const onWritten = (bytes: number, batch: readonly GroupWrite[]): void => {
      this.reclaimer.onWritten(bytes)
      options.onWritten?.(bytes, batch)
    }
    this.pipeline = new WritePipeline(store, ports.clock, ports.metrics, { name, writeBytesMax, aheadBytesMin, onWritten, crash })
  }

  /** Recovers the store. All its groups start out unclaimed. */
  async open(): Promise<void> {
    const groups = await this.store.open()
    const { tornTail } = this.store
    if (tornTail !== undefined) this.#logger.log('warn', TORN_TAIL, { file: tornTail.path, offset: tornTail.offset, bytes: tornTail.bytes })
    for (const recovered of groups) this.unclaimed.set(recovered.group, { ...recovered, hadTornTail: tornTail !== undefined })
    this.#isOpen = true
  }

  /** Does nothing unless the store is open. */
  async close(): Promise<void> {
    if (!this.#isOpen) return
    this.#isOpen = false
    await this.store.close()
  }

  /** Undefined before it is opened and after it is closed. */
  get openStore(): LogStore | undefined {
    return this.#isOpen ? this.store : undefined
  }

  get usage(): LogUsage | undefined {
    return this.#isOpen ? this.store.usage?.() : undefined
  }

  /** Verifies the files. */
  async scrub(cursorOf: ScrubCursors): Promise<LogScrub> {
    return (this.#isOpen ? await this.store.scrub?.(cursorOf) : undefined) ?? { damaged: [], verified: [] }
  }

  /** Takes the recovered state of a group that is about to run. Undefined for a new group. */
  claim(id: GroupId): RecoveredGroup | undefined {
    const recovered = this.unclaimed.get(id)
    this.unclaimed.delete(id)
    return recovered
  }

  /** Stops a group after its accepted requests and store operations have finished. */
  async end(group: GroupDriver, ticksMax: number): Promise<void> {
    group.close()
    this.groups.delete(group.id)
    await this.reclaimer.idle()
    await group.settled(ticksMax)
    await group.drained()
  }
}
