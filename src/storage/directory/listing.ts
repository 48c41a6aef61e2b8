// SPDX-License-Identifier: Apache-2.0
// Lists a directory tree in pages, sorted by name. A page reads only the directories of its objects and their ancestors.
import type { ExternalDirectory } from '#base/port/backends'
import type { StoredObject } from '#contract/client/pack-store'
import { isObjectName, PAGE_OBJECTS } from '../backend.ts'

/** Sorted child paths by directory. Directory paths end in '/', so that they sort like their contents. */
type Contents = Map<string, readonly string[]>

interface Page {
  readonly prefix: string
  readonly after: string
  readonly signal: AbortSignal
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

  async page(prefix: string, after: string, signal: AbortSignal): Promise<readonly StoredObject[]> {
    const contents = this.#continuation?.prefix === prefix && this.#continuation.after === after ? this.#continuation.contents : new Map()
    this.#continuation = undefined
    const page: Page = { prefix, after, signal, contents, objects: [] }
    await this.#walk('', page)
    const last = page.objects[PAGE_OBJECTS - 1]
    if (last !== undefined) this.#continuation = { prefix, after: last.name, contents }
    return page.objects
  }

  async #walk(directory: string, page: Page): Promise<void> {
    const { prefix, after, signal, contents, objects } = page
    const paths = contents.get(directory) ?? (await this.#pathsIn(directory, signal))
    contents.set(directory, paths)
    for (const path of paths) {
      if (path.endsWith('/')) {
        const mayHold = (path.startsWith(prefix) || prefix.startsWith(path)) && (path > after || after.startsWith(path))
        if (mayHold && isObjectName(path.slice(0, -1))) await this.#walk(path, page)
      } else if (path > after && path.startsWith(prefix) && isObjectName(path)) {
        const facts = await this.#directory.stat(path, signal)
        if (facts !== undefined) objects.push({ name: path, bytes: facts.bytes })
      }
      if (objects.length === PAGE_OBJECTS) return
    }
    contents.delete(directory)
  }

  async #pathsIn(directory: string, signal: AbortSignal): Promise<readonly string[]> {
    const entries = await this.#directory.entries(directory, signal)
    return entries.map(({ name, isDirectory }) => `${directory}${name}${isDirectory ? '/' : ''}`).sort()
  }
}
