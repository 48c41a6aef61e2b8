// SPDX-License-Identifier: Apache-2.0
// Watches the log catalogue in the local metadata replica and reports created and deleted logs in commit order. The cost of a change
// does not depend on the number of logs.
import type { KvOperation } from '#base/port/kv'
import type { CataloguedLog, CatalogueListener, LogCatalogue, LogDirectory, LogEntry } from '#contract/client/cluster/log-catalogue'
import { catalogueLogOf, checkName, type KeyRange } from '../codec/key.ts'
import { decodeCatalogueLog } from '../codec/log-codec.ts'
import { enterLog } from '../command/log-command.ts'
import type { GroupClient } from './group-client.ts'
import type { LogCatalogueService } from './log-catalogue-service.ts'

/** Indexed by storage key, as a latin1 string. */
type Logs = Map<string, CataloguedLog>

export class LogDirectoryService implements LogDirectory {
  readonly #group: GroupClient
  readonly #catalogue: LogCatalogueService
  readonly #crash: (reason: Error) => void
  readonly #range: KeyRange
  #known: Logs = new Map()
  #nextId = 0
  #loading: Promise<void> | undefined
  #isLoaded = false
  readonly #listeners: CatalogueListener[] = []
  /** Catalogue writes observed so far. A write during a full read invalidates that read. */
  #changes = 0
  /** The number of snapshot installations at the last full read. */
  #replacements = 0
  #reading: Promise<void> | undefined
  #stopListening: readonly (() => void)[] = []

  constructor(group: GroupClient, catalogue: LogCatalogueService, crash: (reason: Error) => void) {
    this.#group = group
    this.#catalogue = catalogue
    this.#crash = crash
    this.#range = group.keys.catalogueLogs()
  }

  async addLog(log: LogEntry): Promise<void> {
    checkName(log.topic, 'topic')
    await this.#group.submit(enterLog(log))
    await this.#reading
  }

  async removeLog(log: CataloguedLog): Promise<void> {
    await this.#catalogue.remove(log)
    await this.#reading
  }

  async watch(listener: CatalogueListener): Promise<LogCatalogue> {
    await this.upToDate()
    this.#loading ??= this.#load()
    await this.#loading
    this.#listeners.push(listener)
    return { nextId: this.#nextId, logs: [...this.#known.values()].sort((a, b) => a.id - b.id) }
  }

  async #load(): Promise<void> {
    const { signal } = this.#group
    this.#stopListening = [signal.observeWrites((writes) => this.#onWrites(writes)), signal.listen(() => this.#reloadAfterSnapshot())]
    this.#known = await this.#readAll()
    this.#isLoaded = true
  }

  async upToDate(): Promise<void> {
    await this.#group.barrier()
    await this.#reading
  }

  stop(): void {
    for (const stop of this.#stopListening) stop()
  }

  #onWrites(writes: readonly KvOperation[]): void {
    const { gte, lt } = this.#range
    const changed = writes.filter(({ key }) => key.compare(gte) >= 0 && key.compare(lt) < 0)
    if (changed.length === 0) return
    this.#changes++
    // A full read in progress will pick up these changes.
    if (!this.#isLoaded || this.#reading !== undefined) return
    this.#notify(
      changed.map(({ key, value }) => [
        key.toString('latin1'),
        value === undefined ? undefined : { ...catalogueLogOf(key), ...decodeCatalogueLog(value) },
      ]),
    )
  }

  /** Rereads the catalogue after a snapshot, which reports no individual writes. */
  #reloadAfterSnapshot(): void {
    const { signal } = this.#group
    if (!this.#isLoaded || this.#reading !== undefined) return
    if (signal.isReplacing || signal.replacements === this.#replacements) return
    this.#reading = this.#readAll().then(
      (logs) => {
        this.#reading = undefined
        const gone = [...this.#known.keys()].filter((name) => !logs.has(name)).map((name) => [name, undefined] as const)
        this.#notify([...gone, ...logs])
      },
      (error: Error) => this.#crash(error),
    )
  }

  async #readAll(): Promise<Logs> {
    for (;;) {
      const changes = this.#changes
      const { replacements } = this.#group.signal
      const catalogue = await this.#catalogue.listLocal()
      if (changes !== this.#changes || replacements !== this.#group.signal.replacements) continue
      this.#replacements = replacements
      const nameOf = ({ storage, topic }: CataloguedLog): string => this.#group.keys.catalogueLog(storage, topic).toString('latin1')
      this.#nextId = catalogue.nextId
      return new Map(catalogue.logs.map((log) => [nameOf(log), log]))
    }
  }

  /** Reports the differences between `changes` and the known logs. */
  #notify(changes: readonly (readonly [name: string, log: CataloguedLog | undefined])[]): void {
    const added: CataloguedLog[] = []
    for (const [name, log] of changes) {
      const before = this.#known.get(name)
      if (before?.id === log?.id) continue
      if (before !== undefined) for (const listener of this.#listeners) listener.removed(before.id)
      if (log === undefined) this.#known.delete(name)
      else {
        this.#known.set(name, log)
        this.#nextId = Math.max(this.#nextId, log.id + 1)
        added.push(log)
      }
    }
    added.sort((a, b) => a.id - b.id)
    if (added.length > 0) for (const listener of this.#listeners) listener.added(added)
  }
}
