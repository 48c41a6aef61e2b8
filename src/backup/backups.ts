// SPDX-License-Identifier: Apache-2.0
// Online backups. Nothing is copied to the local disk: a backup streams a snapshot of the store, and log files that stay open until
// they have been read.
import { assert } from '#base/assert'
import { pagesOf } from '#base/collection/kv-pages'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Kv, KvIterator } from '#base/port/kv'
import type { Logger } from '#base/port/logger'
import { formatRfc3339 } from '#base/text/rfc3339'
import type { CopiedFile, NodeCopy } from '#raft'
import { type BackupHead, BackupWriter } from './backup-format.ts'
import { BackupStream } from './backup-stream.ts'
import type { Inventory } from './inventory.ts'
import { pairRecords, RECORD_BYTES, Throttle } from './pair-records.ts'

export interface BackupSource {
  readonly about: Omit<BackupHead, 'createdAt'>
  /** Resolves when this node has everything that was committed before the call. */
  catchUp(): Promise<void>
  /** Describes the cluster data that this node lacks, if any. */
  missingData(): string | undefined
  /** Captures the logs and the result of `view` at a single point in time. */
  copy<View>(view: () => View): Promise<NodeCopy<View>>
  inventory(): Inventory
}

export interface Backup {
  readonly createdAt: string
  /** An estimate: the store is smaller on disk than in a backup. */
  readonly bytes: number
  /** Must be consumed once, or closed. */
  readonly chunks: AsyncIterable<Buffer>
}

type BackupPorts = { readonly clock: Clock; readonly kv: Kv; readonly logger: Logger }

/** Covers every key, because keys start with the letter of their layer. */
const ALL = { gte: Buffer.of(0), lt: Buffer.of(0xff) }

export class Backups {
  readonly #ports: BackupPorts
  readonly #source: BackupSource
  #isBusy = false

  constructor(ports: BackupPorts, source: BackupSource) {
    this.#ports = ports
    this.#source = source
  }

  /**
   * Starts a backup of everything acknowledged before the call, or with `isAsItIs` of the local data without a quorum check. Rejects
   * with quotaExceeded during another backup, notReady without a quorum, and conflict if this node lacks data.
   */
  async start(isAsItIs: boolean): Promise<Backup> {
    if (this.#isBusy)
      throw new PlatformError(ERROR_CODES.quotaExceeded, 'this node is making a backup already: wait for that, or ask another node')
    this.#isBusy = true
    try {
      if (!isAsItIs) await this.#catchUp()
      const { kv, clock } = this.#ports
      const copy = await this.#source.copy(() => kv.iterate(ALL))
      const files = copy.logs.flatMap((log) => log.files)
      const createdAt = formatRfc3339(clock.realtime())
      const bytes = files.reduce((sum, { size }) => sum + size, kv.tableBytes?.() ?? 0)
      const close = async (): Promise<void> => {
        this.#isBusy = false
        await copy.view.close()
        for (const log of copy.logs) await log.close()
      }
      return { createdAt, bytes, chunks: new BackupStream(clock, this.#read(copy.view, files, createdAt, isAsItIs), close) }
    } catch (error) {
      this.#isBusy = false
      throw error
    }
  }

  async #catchUp(): Promise<void> {
    try {
      await this.#source.catchUp()
      const missing = this.#source.missingData()
      if (missing !== undefined) throw new PlatformError(ERROR_CODES.conflict, missing)
    } catch (error) {
      if (!isPlatformError(error) || error.code === ERROR_CODES.conflict) throw error
      const text = `no quorum is reachable, so the data on this node may be stale (${error.message}): try again, or back up the local data with asItIs=true`
      throw new PlatformError(ERROR_CODES.notReady, text, { cause: error })
    }
  }

  async *#read(view: KvIterator, files: readonly CopiedFile[], createdAt: string, isAsItIs: boolean): AsyncGenerator<Buffer, void> {
    const { about, inventory: openInventory } = this.#source
    const writer = new BackupWriter()
    const inventory = openInventory()
    try {
      yield writer.start({ ...about, createdAt, ...(isAsItIs && { isAsItIs }) })
      yield* pairRecords(this.#ports.clock, pagesOf(view), writer, inventory)
      for (const file of files) yield* this.#readFile(file, writer)
      yield writer.json('contents', { ...about, createdAt, ...inventory.result() })
      yield writer.end()
    } catch (error) {
      this.#ports.logger.log('error', 'backup failed', { reason: messageOf(error) })
      yield Buffer.concat(writer.record('failure', Buffer.from(messageOf(error))))
    }
  }

  async *#readFile({ path, size, read }: CopiedFile, writer: BackupWriter): AsyncGenerator<Buffer, void> {
    const throttle = new Throttle(this.#ports.clock)
    yield writer.json('file', { path, size })
    for (let at = 0; at < size; ) {
      throttle.start()
      const bytes = await read(at, RECORD_BYTES)
      assert(bytes.length > 0, 'a log file has the bytes that were written to it')
      at += bytes.length
      const record = writer.record('part', bytes)
      await throttle.pause()
      yield* record
    }
  }
}
