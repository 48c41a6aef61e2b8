// SPDX-License-Identifier: Apache-2.0
// Lists a directory tree in pages, sorted by name. A page reads only the directories of its objects and their ancestors.
import type { ExternalDirectory, FileStat } from '#base/port/backends'
import type { StoredObject } from '#contract/client/pack-store'
import { isObjectName, PAGE_OBJECTS, type Transfer } from '../backend.ts'

/** Child paths by directory, in the order of their objects. */
type Contents = Map<string, readonly string[]>

interface Page {
  readonly prefix: string
  readonly after: string
  readonly transfer: Transfer
  /** Contents of the directories being walked. */
  readonly contents: Contents
  readonly objects: StoredObject[]
}

export class Listing {
  readonly #directory: ExternalDirectory
  /** Saved after a full page, so that the next page does not reread a large directory. */
  #continuation: Pick<Page, 'prefix' | 'after' | 'contents'> | undefined

  constructor(directory: ExternalDirectory) {
    this.#directory = directory
  }

  async page(prefix: string, after: string, transfer: Transfer): Promise<readonly StoredObject[]> {
    const contents = this.#continuation?.prefix === prefix && this.#continuation.after === after ? this.#continuation.contents : new Map()
    this.#continuation = undefined
    const page: Page = { prefix, after, transfer, contents, objects: [] }
    await this.#walk('', page)
    const last = page.objects[PAGE_OBJECTS - 1]
    if (last !== undefined) this.#continuation = { prefix, after: last.name, contents }
    return page.objects
  }

  async #walk(directory: string, page: Page): Promise<void> {
    const { prefix, after, transfer, contents, objects } = page
    const paths = contents.get(directory) ?? (await this.#pathsIn(directory, transfer))
    contents.set(directory, paths)
    for (const path of paths) {
      const folder = `${path}/`
      const isWanted = path > after && path.startsWith(prefix)
      const mayHold = (folder.startsWith(prefix) || prefix.startsWith(folder)) && (folder > after || after.startsWith(folder))
      const facts = (isWanted || mayHold) && isObjectName(path) ? await this.#stat(path, transfer) : undefined
      if (facts?.isDirectory === true && mayHold) await this.#walk(folder, page)
      else if (facts?.isDirectory === false && isWanted) objects.push({ name: path, bytes: facts.bytes })
      if (objects.length === PAGE_OBJECTS) return
    }
    contents.delete(directory)
  }

  /** The contents of a directory 'a' sort after 'a-b' and 'a.b', so only a name that begins such another is looked up. */
  async #pathsIn(directory: string, transfer: Transfer): Promise<readonly string[]> {
    const names = (await this.#directory.entries(directory, transfer.signal)).toSorted()
    const keys: string[] = []
    for (const [at, name] of names.entries()) {
      const isAmbiguous = (names[at + 1] ?? `${name}/`) < `${name}/`
      keys.push(isAmbiguous && (await this.#stat(directory + name, transfer))?.isDirectory ? `${name}/` : name)
    }
    return keys.sort().map((key) => directory + key.replace(/\/$/, ''))
  }

  async #stat(path: string, { signal, progressed }: Transfer): Promise<FileStat | undefined> {
    const facts = await this.#directory.stat(path, signal)
    progressed()
    return facts
  }
}
