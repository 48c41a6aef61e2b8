// SPDX-License-Identifier: Apache-2.0
// Validates the virtual hosts of a definitions file, and then creates the missing ones and updates the properties that the file gives.

import { PLAIN_MESSAGES } from '#contract/http/issue-message'
import { DEFAULT_VHOST, type QueueType } from '../../topology/model.ts'
import { TOPOLOGY_LIMITS } from '../../topology/store.ts'
import { type VirtualHostChange, validateVhost } from '../../topology/virtual-hosts.ts'
import type { AdminDeps } from '../common-admin.ts'
import { type Definitions, type Entry, VHOST_PROPERTIES } from './file-admin.ts'
import type { ImportReport } from './report.ts'
import { inBatches } from './topology-plan.ts'

export const deletionProtectionOf = (vhost: string): string => `protected_from_deletion of vhost '${vhost}'`

export class VhostPlan {
  readonly #deps: AdminDeps
  readonly #report: ImportReport
  readonly #names = new Set<string>()
  readonly #changes = new Map<string, VirtualHostChange>()

  constructor(deps: AdminDeps, report: ImportReport) {
    this.#deps = deps
    this.#report = report
  }

  /** As it will be after the import. */
  defaultTypeOf(vhost: string): QueueType | undefined {
    return this.#changes.get(vhost)?.defaultQueueType ?? this.#deps.topology.vhosts.describe(vhost).defaultQueueType
  }

  /** `others` are named by entries of the file, which need not list them. */
  async validate(entries: Definitions['vhosts'], others: Iterable<string>): Promise<void> {
    const { share, topology } = this.#deps
    const report = this.#report
    await topology.upToDate()
    await share.each(entries.entries(), ([index, entry]) => report.check(['vhosts', index], () => this.#addEntry(entry, index)))
    await share.each(others, (name) => void (this.#names.has(name) || report.check(['vhosts'], () => this.#add({ name }))))
    if (topology.catalog.counts.vhost + report.counts.vhosts.new > TOPOLOGY_LIMITS.vhost)
      report.refuse(['vhosts'], `a cluster is limited to ${TOPOLOGY_LIMITS.vhost} virtual hosts`)
  }

  async apply(): Promise<void> {
    await inBatches(this.#changes.values(), (change) => this.#deps.topology.vhosts.put(change))
  }

  #addEntry({ name, limits, metadata, ...fields }: Entry<'vhosts'>, index: number): void {
    const isProtected = (fields.protected_from_deletion ?? metadata['protected_from_deletion']) === true
    const lost = Object.keys({ ...metadata, ...limits, ...(isProtected && { protected_from_deletion: true }) }).filter(
      (key) => !Object.hasOwn(VHOST_PROPERTIES.shape, key),
    )
    if (lost.length > 0) this.#report.warn(`vhost '${name}'`, `not imported: ${lost.join(', ')}`)
    if (isProtected) this.#report.ignoredProtections.push(deletionProtectionOf(name))
    const { data, error } = VHOST_PROPERTIES.safeParse({ ...fields, ...metadata }, PLAIN_MESSAGES)
    for (const { path, message } of error?.issues ?? []) this.#report.refuse(['vhosts', index, ...path], message)
    if (data === undefined) return
    const isStockText = name === DEFAULT_VHOST && data.description === 'Default virtual host'
    const description = (!isStockText && data.description) || undefined
    const tags = data.tags?.length ? data.tags : undefined
    this.#add({ name, description, tags, defaultQueueType: data.default_queue_type ?? undefined })
  }

  #add(change: VirtualHostChange): void {
    const { name } = change
    const current = this.#deps.topology.vhosts.get(name)
    if (!this.#names.has(name)) this.#report.counts.vhosts[current === undefined ? 'new' : 'existing']++
    this.#names.add(name)
    validateVhost(change)
    // The plan would take the objects that are about to go for existing ones.
    if (this.#deps.topology.catalog.vhostRows.get(name)?.state === 'deleting')
      this.#report.refuse(['vhosts'], `vhost '${name}' is being deleted; import the file when it is gone`)
    if (current === undefined) return void this.#changes.set(name, change)
    const { description = current.description, tags = current.tags, defaultQueueType = current.defaultQueueType } = change
    const isTypeChanged = (defaultQueueType ?? 'classic') !== (current.defaultQueueType ?? 'classic')
    if (isTypeChanged) this.#report.warn(`vhost '${name}'`, `its default queue type becomes ${defaultQueueType}`)
    if (!isTypeChanged && description === current.description && tags.join('\n') === current.tags.join('\n')) return
    this.#changes.set(name, change)
  }
}
