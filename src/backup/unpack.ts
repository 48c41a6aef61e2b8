// SPDX-License-Identifier: Apache-2.0
// Writes the records of a backup into a store and Raft logs, with one node as the only member of all groups.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { DiskFile } from '#base/port/disk'
import type { KvPair } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import { FileLogStore, makeSoleMember } from '#raft'
import { type BackupContents, type BackupRecord, decodePairs } from './backup-format.ts'
import type { GroupLogs } from './group/group-logs.ts'
import { decodeEntries, decodeGroupEnd } from './group/group-records.ts'
import { LOG_FILE, removeDirectory } from './log-files.ts'

type DataPorts = Pick<Ports, 'disk' | 'clock' | 'kv'>

export interface UnpackOptions {
  readonly nodeId: number
  /** Whether a key-value pair carries over to the new cluster. */
  keeps(pair: KvPair): boolean
  /** For the marker of a half-deleted replica, the directory of its dedicated store. Neither is restored. */
  droppedDirectoryOf(pair: KvPair): string | undefined
  /** Receives the Raft logs of a collected backup. */
  readonly groups?: GroupLogs
  /** Skips the Raft entries of the message logs, except in the files of the write-ahead log. */
  readonly skipsMessages?: boolean
}

/** Resolves with the backup's summary. Rejects with dataDamaged for a corrupt or truncated backup. The caller syncs the store. */
export const unpackBackup = (ports: DataPorts, options: UnpackOptions, records: AsyncIterable<BackupRecord>): Promise<BackupContents> =>
  new Unpacker(ports, options).run(records)

class Unpacker {
  readonly #ports: DataPorts
  readonly #options: UnpackOptions
  #file: { readonly written: DiskFile | undefined; readonly size: number; at: number } | undefined
  readonly #directories = new Set<string>()
  readonly #dropped = new Set<string>()
  #contents: BackupContents | undefined

  constructor(ports: DataPorts, options: UnpackOptions) {
    this.#ports = ports
    this.#options = options
  }

  async run(records: AsyncIterable<BackupRecord>): Promise<BackupContents> {
    const { disk, clock } = this.#ports
    try {
      for await (const record of records) await this.#applyRecord(record)
    } finally {
      await this.#file?.written?.close()
      await this.#options.groups?.close()
    }
    if (this.#contents === undefined || this.#file !== undefined)
      throw new PlatformError(ERROR_CODES.dataDamaged, 'the backup is not complete')
    for (const directory of this.#dropped) if (this.#directories.delete(directory)) await removeDirectory(disk, directory)
    for (const directory of this.#directories) {
      await disk.syncDirectory(directory)
      await makeSoleMember(new FileLogStore(disk, clock, { directory }), this.#options.nodeId)
    }
    return this.#contents
  }

  async #applyRecord({ kind, bytes }: BackupRecord): Promise<void> {
    switch (kind) {
      case 'pairs':
        await this.#ports.kv.write(
          decodePairs(bytes).filter((pair) => this.#keeps(pair)),
          { sync: false },
        )
        return
      case 'file':
        await this.#startFile(JSON.parse(bytes.toString()) as { readonly path: string; readonly size: number })
        return
      case 'part':
        await this.#write(bytes)
        return
      case 'entries': {
        if (this.#options.skipsMessages === true) return
        const { group, entries } = decodeEntries(bytes)
        await this.#options.groups?.append(group, entries)
        return
      }
      case 'group':
        await this.#options.groups?.end(decodeGroupEnd(bytes))
        return
      case 'contents':
        this.#contents = JSON.parse(bytes.toString())
        return
      case 'head':
      case 'failure':
    }
  }

  #keeps(pair: KvPair): boolean {
    const dropped = this.#options.droppedDirectoryOf(pair)
    if (dropped !== undefined) this.#dropped.add(dropped)
    return dropped === undefined && this.#options.keeps(pair)
  }

  async #startFile({ path, size }: { readonly path: string; readonly size: number }): Promise<void> {
    const { disk } = this.#ports
    if (!LOG_FILE.test(path) || this.#file !== undefined)
      throw new PlatformError(ERROR_CODES.dataDamaged, `the backup has a file ${path} that does not belong there`)
    const directory = path.slice(0, path.lastIndexOf('/'))
    const isKept = directory === 'wal' || this.#options.skipsMessages !== true
    if (isKept && !this.#directories.has(directory)) {
      await disk.makeDirectory(directory)
      this.#directories.add(directory)
    }
    this.#file = { written: isKept ? await disk.open(path, 'create') : undefined, size, at: 0 }
    await this.#closeIfComplete()
  }

  async #write(bytes: Buffer): Promise<void> {
    const file = this.#file
    if (file === undefined) throw new PlatformError(ERROR_CODES.dataDamaged, 'the backup has file data without a file header')
    await file.written?.write(file.at, [bytes])
    file.at += bytes.length
    await this.#closeIfComplete()
  }

  async #closeIfComplete(): Promise<void> {
    const file = this.#file
    if (file === undefined || file.at < file.size) return
    await file.written?.sync()
    await file.written?.close()
    this.#file = undefined
  }
}
