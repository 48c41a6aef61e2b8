// SPDX-License-Identifier: Apache-2.0
// Replaces a node's data with a copy built beside it, and can resume after a crash at any point. The name of a marker file in
// `recovery/` records the stage:
//
//   requested   the old data is untouched, and `recovery/new` is being filled
//   built       `recovery/new` is complete, and the old data is moving to `recovery/old`
//   vacated     the new data is moving into place
import type { Disk } from '#base/port/disk'

const STAGES = ['requested', 'built', 'vacated'] as const
type Stage = (typeof STAGES)[number]

const DIRECTORY = 'recovery'
const NEW = `${DIRECTORY}/new`
const OLD = `${DIRECTORY}/old`

const markerOf = (stage: Stage): string => `${DIRECTORY}/${stage}`

/** Only `stage` may be called by two processes at a time. */
export class DataReplacement {
  readonly #disk: Disk
  /** Absolute paths of the working directory and of the new data. */
  readonly path: string
  readonly newPath: string

  constructor(disk: Disk) {
    this.#disk = disk
    this.path = disk.fullPath(DIRECTORY)
    this.newPath = disk.fullPath(NEW)
  }

  /** Undefined when no replacement is in progress. */
  async stage(): Promise<Stage | undefined> {
    const names = await this.#disk.list(DIRECTORY)
    return STAGES.find((stage) => names.includes(stage))
  }

  async request(): Promise<void> {
    await this.#disk.makeDirectory(NEW)
    await (await this.#disk.open(markerOf('requested'), 'create')).close()
    await this.#disk.syncDirectory(DIRECTORY)
  }

  cancel(): Promise<void> {
    return this.#end('requested')
  }

  /** The new data is complete and durable. From here on the replacement cannot be cancelled. */
  commit(): Promise<void> {
    return this.#advance('requested', 'built')
  }

  /** After `commit`; may be repeated after a crash. The files and directories `names` end up in the new directory `keptIn`. */
  async swap(names: readonly string[], keptIn: string): Promise<void> {
    const disk = this.#disk
    if ((await this.stage()) === 'built') {
      await disk.makeDirectory(OLD)
      for (const name of names) if (await disk.exists(name)) await disk.rename(name, `${OLD}/${name}`)
      await disk.syncDirectory(OLD)
      await disk.syncDirectory('')
      await this.#advance('built', 'vacated')
    }
    for (const name of await disk.list(NEW)) await disk.rename(`${NEW}/${name}`, name)
    if (await disk.exists(OLD)) await disk.rename(OLD, keptIn)
    await disk.syncDirectory('')
    await disk.syncDirectory(NEW)
    await this.#end('vacated')
  }

  async #advance(from: Stage, to: Stage): Promise<void> {
    await this.#disk.rename(markerOf(from), markerOf(to))
    await this.#disk.syncDirectory(DIRECTORY)
  }

  async #end(stage: Stage): Promise<void> {
    await this.#disk.remove(markerOf(stage))
    await this.#disk.syncDirectory(DIRECTORY)
  }
}
