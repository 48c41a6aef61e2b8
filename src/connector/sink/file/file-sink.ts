// SPDX-License-Identifier: Apache-2.0
// Appends messages as JSON Lines to a file in the data directory. A write succeeds only after fsync.
import * as z from 'zod'
import type { Semaphore } from '#base/async/semaphore'
import type { Disk, DiskFile } from '#base/port/disk'
import { recordJson, recordJsonText } from '../record-json.ts'
import { type Sink, type SinkRecord, type SinkServices, sinkType, type WriteOutcome } from '../sink.ts'

const SCHEMA = z.strictObject({
  file: z
    .string()
    .regex(/^[A-Za-z0-9][\w.-]{0,127}$/, 'expected the name of a file, without a directory')
    .describe('File name, under "export" in the data directory.')
    .meta({ examples: ['readings.jsonl'] }),
})
type Settings = z.output<typeof SCHEMA>

const DIRECTORY = 'export'
const LOOK_BACK_BYTES = 64 * 1024

class FileSink implements Sink {
  readonly #path: string
  readonly #disk: Disk
  readonly #appends: Semaphore

  constructor({ file }: Settings, { disk, fileAppends }: SinkServices) {
    this.#path = `${DIRECTORY}/${file}`
    this.#disk = disk
    this.#appends = fileAppends
  }

  async write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    const lines = Buffer.from(records.map((record) => `${recordJsonText(record)}\n`).join(''))
    await this.#appends.run(() => this.#append(lines))
    return { kind: 'done' }
  }

  async close(): Promise<void> {}

  /** Opens the file for every batch, because it may have been rotated, truncated or deleted since the last one. */
  async #append(lines: Buffer): Promise<void> {
    const isThere = await this.#disk.exists(this.#path)
    if (!isThere) await this.#disk.makeDirectory(DIRECTORY)
    const file = await this.#disk.open(this.#path, isThere ? 'open' : 'create')
    try {
      const end = await endOfLines(file)
      if (end === 0) await this.#disk.syncDirectory(DIRECTORY)
      await file.write(end, [lines]).catch(async (error: unknown) => {
        // On a full disk, every retry would otherwise add the batch's first lines again.
        await file.truncate(end)
        throw error
      })
      await file.sync()
    } finally {
      await file.close()
    }
  }
}

/** Truncates a partial last line left by a crash, and returns the new size. That record is redelivered. */
async function endOfLines(file: DiskFile): Promise<number> {
  for (let end = await file.size(); end > 0; ) {
    const from = Math.max(0, end - LOOK_BACK_BYTES)
    const newline = (await file.read(from, end - from)).lastIndexOf(0x0a)
    if (newline !== -1) {
      await file.truncate(from + newline + 1)
      return from + newline + 1
    }
    end = from
  }
  await file.truncate(0)
  return 0
}

export const FILE_SINK = sinkType({
  type: 'file',
  summary: 'Appends messages to a file in the data directory, each as a line of JSON.',
  schema: SCHEMA,
  secrets: [],
  writesFiles: true,
  batch: () => ({ records: 1000, waitMs: 1000 }),
  open: (settings, services) => new FileSink(settings, services),
  preview: (_settings, record) => recordJson(record),
})
