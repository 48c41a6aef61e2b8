// SPDX-License-Identifier: Apache-2.0
// Decides which entries of a definitions file to import, by comparing the file, the ledger and the cluster (D-2948).
import type { AdminDeps } from '../../common-admin.ts'
import type { Definitions } from '../file-admin.ts'
import { ImportReport } from '../report.ts'
import { ABSENT, type Ledger, type LedgerRow } from './ledger.ts'
import { type AnyEntry, type DefinedObject, objectsOf, vhostId } from './objects.ts'

const VERSIONS_MAX = 16

interface Change {
  readonly object: DefinedObject
  readonly version: string
  readonly row: LedgerRow | undefined
  /** The object was changed or deleted in the cluster, and so no longer follows the file. */
  readonly isDiverged: boolean
}

export class Selection {
  readonly report = new ImportReport()
  readonly #deps: AdminDeps
  readonly #ledger: Ledger
  readonly #entries = new Set<AnyEntry>()
  /** The objects that are new or edited in the file, by their key in the ledger. */
  readonly #changes = new Map<string, Change>()

  private constructor(deps: AdminDeps, ledger: Ledger) {
    this.#deps = deps
    this.#ledger = ledger
  }

  static async of(deps: AdminDeps, ledger: Ledger, file: Definitions): Promise<Selection> {
    const selection = new Selection(deps, ledger)
    const versions = new Map<string, string>()
    for (const object of objectsOf(deps, file)) {
      await deps.share.enter()
      const [key, version] = [ledger.keyOf(object.id), await ledger.versionOf(object)]
      if (!versions.has(key)) selection.#add(object, key, version)
      else if (versions.get(key) !== version) selection.report.refuse([], `${object.subject} has two different entries`)
      versions.set(key, version)
    }
    selection.report.throwIfRefused()
    return selection
  }

  get isEmpty(): boolean {
    return this.#changes.size === 0
  }

  /** The entries to import. */
  filter(file: Definitions): Definitions {
    const sections = Object.entries<readonly AnyEntry[]>(file)
    return {
      ...file,
      ...Object.fromEntries(sections.map(([name, entries]) => [name, entries.filter((entry) => this.#entries.has(entry))])),
    }
  }

  /** What to record after the import. An entry that the import has skipped is tried again at the next start. */
  async rows(): Promise<ReadonlyMap<string, LedgerRow>> {
    const rows = new Map<string, LedgerRow>()
    await this.#deps.share.each(this.#changes, ([key, { object, version, row, isDiverged }]) => {
      const { versions = [], state: before = ABSENT } = row ?? {}
      const state = isDiverged ? before : this.#ledger.stateOf(object)
      if (state !== before || !this.report.skipped.has(object.subject))
        rows.set(key, { versions: [...new Set([version, ...versions])].slice(0, VERSIONS_MAX), state })
    })
    return rows
  }

  #add(object: DefinedObject, key: string, version: string): void {
    const row = this.#ledger.get(key)
    const skip = (reason: string): void => this.report.warn(object.subject, `not imported, because ${reason}`)
    if (row?.versions[0] === version) return
    if (this.#isDeleted(object.vhost)) skip('its virtual host was deleted')
    else if (row?.versions.includes(version) && this.#deps.cluster?.isAlone() === false)
      skip('the cluster has loaded a later version of the entry')
    else {
      const isDiverged = row !== undefined && row.state !== this.#ledger.stateOf(object)
      this.#changes.set(key, { object, version, row, isDiverged })
      if (isDiverged) skip('it was changed or deleted after it was loaded')
      else if (row === undefined && object.hasSettings?.()) skip('it exists already')
      else this.#select(object)
    }
  }

  /** A permission in a deleted virtual host would create it again. */
  #select({ subject, entries }: DefinedObject): void {
    for (const entry of entries) {
      if ('user' in entry && this.#isDeleted(entry.vhost))
        this.report.warn(subject, `its permissions in the deleted vhost '${entry.vhost}' are not imported`)
      else this.#entries.add(entry)
    }
  }

  #isDeleted(vhost: string | undefined): boolean {
    return (
      vhost !== undefined && !this.#deps.topology.vhosts.has(vhost) && this.#ledger.get(this.#ledger.keyOf(vhostId(vhost))) !== undefined
    )
  }
}
