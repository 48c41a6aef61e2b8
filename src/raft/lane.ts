// SPDX-License-Identifier: Apache-2.0
// A log store with what works on it: the loop of its writes, its reclaimer, and the groups whose entries it holds.
import type { Ports } from '#base/port/ports'
import type { GroupId } from './core/message.ts'
import type { GroupDriver } from './group/driver.ts'
import type { LogScrub, LogStore, LogUsage, Pace, RecoveredGroup } from './log-store.ts'
import { LogReclaimer } from './writing/log-reclaimer.ts'
import { WritePipeline } from './writing/write-pipeline.ts'

export interface LaneOptions {
  /** Label of the metrics. */
  readonly name: string
  /** Size of the log above which it is reclaimed. */
  readonly bytesMax: number
  /** Entries of one write, over all groups; one group more may go over it. */
  readonly writeBytesMax: number
  /** While a write with this many bytes of entries is synced, those of the next one are written ahead. */
  readonly aheadBytesMin: number
  /** Told the bytes of entries of each write. */
  readonly onWritten?: ((bytes: number) => void) | undefined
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
  /** Those that run. */
  readonly groups = new Map<GroupId, GroupDriver>()
  /** Found in the store, and run by nobody. */
  readonly unclaimed = new Map<GroupId, RecoveredGroup>()
  readonly #logger: Ports['logger']
  #isOpen = false

  constructor(store: LogStore, ports: Pick<Ports, 'clock' | 'metrics' | 'logger' | 'probe'>, options: LaneOptions) {
    const { name, bytesMax, writeBytesMax, aheadBytesMin, crash } = options
    this.name = name
    this.store = store
    this.#logger = ports.logger
    this.reclaimer = new LogReclaimer(store, ports.logger, ports.probe, { bytesMax, group: (id) => this.groups.get(id), crash })
    const onWritten = (bytes: number): void => {
      this.reclaimer.onWritten(bytes)
      options.onWritten?.(bytes)
    }
    this.pipeline = new WritePipeline(store, ports.clock, ports.metrics, { name, writeBytesMax, aheadBytesMin, onWritten, crash })
  }

  /** Reads the store; all that it has is unclaimed. */
  async open(): Promise<void> {
    const groups = await this.store.open()
    const { tornTail } = this.store
    if (tornTail !== undefined) this.#logger.log('warn', TORN_TAIL, { file: tornTail.path, offset: tornTail.offset, bytes: tornTail.bytes })
    for (const recovered of groups) this.unclaimed.set(recovered.group, { ...recovered, hadTornTail: tornTail !== undefined })
    this.#isOpen = true
  }

  /** Does nothing when it was not opened, or is closed. */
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

  /** Verifies the files that are written no more. */
  async scrub(pace: Pace): Promise<LogScrub> {
    return (this.#isOpen ? await this.store.scrub?.(pace) : undefined) ?? { damaged: [], verified: [] }
  }

  /** What the store has of a group that is about to run; undefined for a new one. */
  claim(id: GroupId): RecoveredGroup | undefined {
    const recovered = this.unclaimed.get(id)
    this.unclaimed.delete(id)
    return recovered
  }

  /** Ends a group: what was accepted is finished, and nothing of it is under way in the store any more. */
  async end(group: GroupDriver, ticksMax: number): Promise<void> {
    group.refuse()
    this.groups.delete(group.id)
    await this.reclaimer.idle()
    await group.settled(ticksMax)
    await group.quiet()
  }
}
