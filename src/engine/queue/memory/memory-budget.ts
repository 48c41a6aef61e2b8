// SPDX-License-Identifier: Apache-2.0
// Keeps the memory logs of one process within `engine.memory_bytes`, by freeing settled messages and spilling the largest backlogs.
// Publishers are blocked only when the disk takes no more, because blocking one queue's publishers blocks them all (D-4402).
import { PeriodicTask } from '#base/async/periodic-task'
import { diskLimits } from '#base/disk-limits'
import { errorOf, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Disk } from '#base/port/disk'
import type { Ports } from '#base/port/ports'
import type { Chunk } from './chunk.ts'
import type { MemoryAccount, MemoryLog } from './memory-log.ts'
import { SpillFiles } from './spill-files.ts'

const ROUND_MS = 1_000
/** Parts of the budget. Spilling starts early, so that it runs beside the publishers. */
const SPILL = { from: 3 / 4, downTo: 1 / 2 } as const
/** One unsettled message keeps its whole file. */
const FILE = { bytesMax: 4 * 1024 * 1024, chunksMax: 1024 } as const

export interface SpillOptions {
  readonly disk: Disk
  /** limits.disk_free_min. */
  readonly freeMinBytes: number
}

/** The account of `limits.disk_queue_max`, which the spill files share with the node's queue logs. */
export interface QueueDisk {
  readonly queueBudget: {
    bytesMax: number
    /** Why queues may not grow, if so. */
    readonly reason: string | undefined
    update(queueBytes: number, diskBytes: number, isContended: boolean): unknown
  }
  /** Undefined on a node without data, where nothing else updates the budget. */
  readonly onAppend: ((bytes: number) => void) | undefined
}

type BudgetPorts = Pick<Ports, 'clock' | 'logger' | 'crash' | 'probe'>

export class MemoryBudget implements MemoryAccount {
  /** Includes settled messages until the next cleaning. */
  memoryBytes = 0
  readonly files: SpillFiles
  readonly #ports: BudgetPorts
  readonly #bytesMax: number
  readonly #disk: Disk
  readonly #queueDisk: QueueDisk
  readonly #logs = new Set<MemoryLog>()
  readonly #rounds: PeriodicTask
  #freeMinBytes: number
  #diskBytes = 0
  /** Never rejects. */
  #relief: Promise<void> | undefined
  /** Why the last spill failed, if it did. Only the rounds retry. */
  #failure: string | undefined

  constructor(ports: BudgetPorts, bytesMax: number, { disk, freeMinBytes }: SpillOptions, queueDisk: QueueDisk) {
    this.#ports = ports
    this.#bytesMax = bytesMax
    this.#disk = disk
    this.#queueDisk = queueDisk
    this.#freeMinBytes = freeMinBytes
    this.files = new SpillFiles(disk)
    const hasWork = (): boolean => !this.isEmpty || this.warnings().length > 0
    this.#rounds = new PeriodicTask(ports.clock, ROUND_MS, () => this.#relieve(), hasWork)
  }

  add(log: MemoryLog): void {
    this.#logs.add(log)
    this.#rounds.start()
  }

  remove(log: MemoryLog): void {
    this.#logs.delete(log)
    log.close()
  }

  /** Call once all logs are removed. */
  async stop(): Promise<void> {
    this.#rounds.stop()
    await this.#relief
    await this.files.idle()
  }

  setLimits(freeMinBytes: number, queueBytesMax: number): void {
    this.#freeMinBytes = freeMinBytes
    this.#queueDisk.queueBudget.bytesMax = queueBytesMax
  }

  get isEmpty(): boolean {
    return this.memoryBytes + this.files.bytes === 0
  }

  /** Whether the memory is used up, and the disk does not take the excess. */
  get isExhausted(): boolean {
    return this.#failure !== undefined && this.memoryBytes >= this.#bytesMax
  }

  /** Whether a log may take only dead letters, because it has spilled and the queues on the disk may not grow. */
  isOverBudget(log: MemoryLog): boolean {
    return log.spilledBytes > 0 && this.#queueDisk.queueBudget.reason !== undefined
  }

  warnings(): readonly string[] {
    const reason = this.#queueDisk.onAppend === undefined ? this.#queueDisk.queueBudget.reason : undefined
    return [
      ...(this.#failure === undefined ? [] : [`the backlog of memory queues cannot be moved to the disk: ${this.#failure}`]),
      ...(reason === undefined ? [] : [`publishers to queues are blocked: ${reason}; consume or purge the largest queues`]),
    ]
  }

  charge(bytes: number): Promise<void> | undefined {
    this.memoryBytes += bytes
    if (this.memoryBytes <= SPILL.from * this.#bytesMax || this.#failure !== undefined) return undefined
    const relief = this.#relieve()
    return this.memoryBytes > this.#bytesMax ? relief : undefined
  }

  #relieve(): Promise<void> {
    this.#relief ??= this.#cleanAndSpill().then(
      () => this.#onRelieved(undefined),
      (error: unknown) => (isPlatformError(error) ? this.#onRelieved(error.message) : this.#ports.crash(errorOf(error))),
    )
    return this.#relief
  }

  #onRelieved(failure: string | undefined): void {
    if (failure !== undefined && this.#failure === undefined)
      this.#ports.logger.log('warn', 'the backlog of memory queues cannot be moved to the disk; retrying', { reason: failure })
    this.#failure = failure
    this.#relief = undefined
    if (this.#queueDisk.onAppend === undefined && this.#diskBytes > 0)
      this.#queueDisk.queueBudget.update(this.files.bytes, this.#diskBytes, false)
  }

  async #cleanAndSpill(): Promise<void> {
    const isSpillDue = this.memoryBytes > SPILL.from * this.#bytesMax
    this.#clean()
    if (!isSpillDue || this.memoryBytes <= SPILL.downTo * this.#bytesMax) return
    try {
      for (const chunks of filesOf(this.#largestBacklogs(this.memoryBytes - SPILL.downTo * this.#bytesMax))) await this.#spill(chunks)
    } finally {
      this.#clean()
    }
  }

  #clean(): void {
    this.memoryBytes = 0
    for (const log of this.#logs) this.memoryBytes += log.clean()
  }

  /** Chunks that take at least `bytes` of memory. A topic's newest go first, because they are read last. */
  #largestBacklogs(bytes: number): readonly Chunk[] {
    const topics = [...this.#logs].flatMap((log) =>
      Array.from(log.topics, (all) => {
        const chunks = all.filter(({ memoryBytes }) => memoryBytes > 0)
        return { chunks, size: chunks.reduce((sum, { memoryBytes }) => sum + memoryBytes, 0) }
      }),
    )
    const chosen: Chunk[] = []
    let left = bytes
    for (const { chunks } of topics.sort((a, b) => b.size - a.size))
      for (const chunk of chunks.reverse()) {
        if (left <= 0) return chosen
        chosen.push(chunk)
        left -= chunk.memoryBytes
      }
    return chosen
  }

  async #spill(chosen: readonly Chunk[]): Promise<void> {
    const { freeBytes, sizeBytes } = await this.#disk.space()
    this.#diskBytes = sizeBytes
    // A log may have been closed meanwhile.
    const chunks = chosen.filter(({ memoryBytes }) => memoryBytes > 0)
    const bytes = chunks.reduce((sum, { length }) => sum + length, 0)
    if (freeBytes - bytes < diskLimits(sizeBytes, this.#freeMinBytes).appendsWaitBelow)
      throw new PlatformError(ERROR_CODES.diskFull, 'the disk is full')
    const ranges = await this.files.write(chunks.map((chunk) => chunk.seal()))
    for (const [at, range] of ranges.entries()) (chunks[at] as Chunk).onSpilled(range)
    this.#queueDisk.onAppend?.(bytes)
    this.#ports.probe.reached('engine.queue.spilled')
  }
}

function* filesOf(chunks: readonly Chunk[]): Iterable<readonly Chunk[]> {
  let file: Chunk[] = []
  let bytes = 0
  for (const chunk of chunks) {
    file.push(chunk)
    bytes += chunk.length
    if (bytes < FILE.bytesMax && file.length < FILE.chunksMax) continue
    yield file
    file = []
    bytes = 0
  }
  if (file.length > 0) yield file
}
