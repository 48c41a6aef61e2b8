// SPDX-License-Identifier: Apache-2.0
// The file in which a node keeps audit entries while the cluster cannot commit them: one JSON write per line. It exists only then.
import * as z from 'zod'
import type { Disk } from '#base/port/disk'
import { parseJson } from '#base/text/json'
import { AUDIT_ENTRY, type EntryWrite } from './entry.ts'

const FILE = 'audit-spool'
const WRITE = z.object({ kind: z.enum(['intent', 'finished', 'event', 'cancelled']), entry: AUDIT_ENTRY })

/** Calls must not overlap. They reject as the disk does. */
export class SpoolFile {
  readonly #disk: Disk

  constructor(disk: Disk) {
    this.#disk = disk
  }

  /** Undefined if there is no file. A line that a crash has torn was never acknowledged, and is skipped. */
  async read(): Promise<readonly EntryWrite[] | undefined> {
    if (!(await this.#disk.exists(FILE))) return undefined
    const file = await this.#disk.open(FILE, 'read')
    try {
      const lines = (await file.read(0, await file.size())).toString().split('\n')
      return lines.flatMap((line) => WRITE.safeParse(parseJson(line)).data ?? [])
    } finally {
      await file.close()
    }
  }

  /** Resolves when the writes are durable. The leading line break ends whatever an earlier failure has left. */
  async append(writes: readonly EntryWrite[]): Promise<void> {
    const file = await this.#disk.open(FILE, (await this.#disk.exists(FILE)) ? 'open' : 'create')
    try {
      await file.write(await file.size(), [Buffer.from(`\n${writes.map((write) => JSON.stringify(write)).join('\n')}\n`)])
      await file.sync()
    } finally {
      await file.close()
    }
    await this.#disk.syncDirectory('')
  }

  async remove(): Promise<void> {
    if (await this.#disk.exists(FILE)) await this.#disk.remove(FILE)
  }
}
