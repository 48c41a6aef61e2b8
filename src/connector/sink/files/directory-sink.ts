// SPDX-License-Identifier: Apache-2.0
// Writes each batch to a file on the connector's node. A file gets its final name only once it is complete and synced.
import * as z from 'zod'
import type { Disk } from '#base/port/disk'
import { recordJson } from '../record-json.ts'
import { type Sink, type SinkRecord, sinkType, type WriteOutcome } from '../sink.ts'
import { FILE_BATCH, FORMAT, type Format, fileContent, fileName } from './record-file.ts'

/** In the data directory. Connectors write nowhere else, whoever may create them. */
const ROOT = 'export'

const SCHEMA = z.strictObject({
  directory: z
    .string()
    .regex(/^\w[\w.-]{0,63}$/, 'expected a name of letters, digits, "_", "-" and "."')
    .optional()
    .describe(`Name of the directory, which is in "${ROOT}" in the data directory. By default the name of the connector.`),
  format: FORMAT,
})

class DirectorySink implements Sink {
  readonly #directory: string
  readonly #format: Format
  readonly #disk: Disk

  constructor(directory: string, format: Format, disk: Disk) {
    this.#directory = `${ROOT}/${directory}`
    this.#format = format
    this.#disk = disk
  }

  /** Disk errors propagate and are retried, since an operator can free space. */
  async write(records: readonly SinkRecord[]): Promise<WriteOutcome> {
    const path = `${this.#directory}/${fileName(records, this.#format)}`
    const day = path.slice(0, path.lastIndexOf('/'))
    if (!(await this.#disk.exists(path))) await this.#make(day, path, await fileContent(records, this.#format))
    await this.#disk.syncDirectory(day)
    return { kind: 'done' }
  }

  async close(): Promise<void> {}

  async #make(day: string, path: string, content: Buffer): Promise<void> {
    const unfinished = `${path}.part`
    await this.#disk.makeDirectory(day)
    if (await this.#disk.exists(unfinished)) await this.#disk.remove(unfinished)
    const file = await this.#disk.open(unfinished, 'create')
    try {
      await file.write(0, [content])
      await file.sync()
    } finally {
      await file.close()
    }
    await this.#disk.rename(unfinished, path)
  }
}

export const DIRECTORY_SINK = sinkType({
  type: 'directory',
  summary: 'Writes messages into files in a directory of the node, as JSON Lines or Parquet.',
  schema: SCHEMA,
  secrets: [],
  writesFiles: true,
  batch: () => FILE_BATCH,
  open: ({ directory, format }, { disk, name }) => new DirectorySink(directory ?? name, format, disk),
  preview: ({ format }, record) => ({ name: fileName([record], format), record: recordJson(record) }),
})
