// SPDX-License-Identifier: Apache-2.0
// Writes files on the connector's node. A file gets its final name only once it is complete and synced.
import * as z from 'zod'
import type { Disk } from '#base/port/disk'
import { sinkType, type WriteOutcome } from '../sink.ts'
import { FILE_SINK_PARTS, FORMAT_SCHEMA, formatDefects, openFileSink } from './file-sink-type.ts'
import type { FileStore, StoredFile } from './file-store.ts'

/** In the data directory. Connectors write nowhere else, whoever may create them. */
const ROOT = 'export'

const SCHEMA = z.strictObject({
  directory: z
    .string()
    .regex(/^\w[\w.-]{0,63}$/, 'expected a name of letters, digits, "_", "-" and "."')
    .optional()
    .describe(`Name of the directory, which is in "${ROOT}" in the data directory. By default the name of the connector.`),
  ...FORMAT_SCHEMA.shape,
})

class DirectoryStore implements FileStore {
  readonly #directory: string
  readonly #disk: Disk

  constructor(directory: string, disk: Disk) {
    this.#directory = `${ROOT}/${directory}`
    this.#disk = disk
  }

  /** Disk errors propagate and are retried, since an operator can free space. */
  async put({ name, content, keepsExisting }: StoredFile): Promise<WriteOutcome> {
    const path = `${this.#directory}/${name}`
    const day = path.slice(0, path.lastIndexOf('/'))
    if (!keepsExisting || !(await this.#disk.exists(path))) await this.#make(day, path, content)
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
  summary: 'Writes messages into files in a directory of the node, as JSON Lines, Parquet or a typed table.',
  schema: SCHEMA,
  secrets: [],
  writesFiles: true,
  ...FILE_SINK_PARTS,
  defects: formatDefects,
  open: (settings, services) => openFileSink(new DirectoryStore(settings.directory ?? services.name, services.disk), settings, services),
})
