// SPDX-License-Identifier: Apache-2.0
// Compares a resource file with the stored items, and checks that the resulting state has everything that the file refers to.
import * as z from 'zod'
import type { LoopShare } from '#base/async/loop-share'
import { slicesOf } from '#base/collection/slices'
import { nearest } from '#base/config/text/nearest'
import { PLAIN_MESSAGES } from '#contract/http/issue-message'
import { fieldProblems, RequestProblem } from '#contract/http/route'
import { DEFAULT_TENANT_NAME } from '#contract/record/tenant'
import { areEqual, describeItem, identityOf, itemFieldsOf, keyFieldsOf, pick } from '#contract/resource/item'
import type { Fields, Resource } from '#contract/resource/resource'
import { FILE_ENTRY } from '#contract/resource/resource-file'
import { RESOURCES } from '#contract/resource/resources'
import { TENANTS } from '#contract/resource/tenants'
import { type StoredItem, storedItems, suspendedWarning } from './export.ts'
import { FileProblems } from './file-problems.ts'
import { type Owner, ownershipKey } from './ownership.ts'
import type { Collection, ResourceScope } from './resource-scope.ts'

/** Items that are read or written together, so that they share reads and commits. */
export const CONCURRENCY = 64

export interface Change {
  /** The entry's place in the file. Undefined for a deletion. */
  readonly index: number | undefined
  readonly identity: string
  readonly before: StoredItem | undefined
  /** Undefined for a deletion. */
  readonly after: Fields | undefined
  /** The changes that must be made before this one. */
  readonly prerequisites: Change[]
}

/** What a file says about one resource in one tenant. */
export interface Group {
  readonly resource: Resource
  readonly tenant: string
  /** Undefined if the file creates the tenant. */
  readonly collection: Collection | undefined
  /** The file's items, by identity. */
  readonly items: Map<string, Fields>
  readonly changes: Map<string, Change>
  readonly stored: ReadonlyMap<string, StoredItem>
  /** The stored form of the items that `changes` deletes. */
  readonly pruned: unknown[]
}

export interface FileDiff {
  /** In dependency order. */
  readonly groups: readonly Group[]
  readonly warnings: readonly string[]
}

interface Entry {
  readonly index: number
  readonly item: Fields
}

export interface DiffOptions {
  /** The recorded owners, if the items that the file no longer has are to be deleted. */
  readonly prune: { readonly owners: ReadonlyMap<string, Owner>; readonly owner: Owner } | undefined
  readonly share: LoopShare
}

/** Rejects with RequestProblem. */
export const diffFile = (scope: ResourceScope, entries: readonly unknown[], options: DiffOptions): Promise<FileDiff> =>
  new Differ(scope, options).diff(entries)

class Differ {
  readonly #scope: ResourceScope
  readonly #options: DiffOptions
  readonly #problems = new FileProblems()
  /** By tenant. */
  readonly #groups = new Map<string, Map<Resource, Group>>()
  readonly #indexes = new Map<Fields, number>()

  constructor(scope: ResourceScope, options: DiffOptions) {
    this.#scope = scope
    this.#options = options
  }

  async diff(given: readonly unknown[]): Promise<FileDiff> {
    const scope = this.#scope
    const entries = await this.#parse(given)
    this.#problems.throwIfAny()
    const warnings: string[] = []
    // `default` comes first, because its entries say which tenants there will be.
    for (const tenant of new Set([scope.home, ...[...entries.keys(), ...(this.#options.prune ? scope.usedTenants() : [])].sort()])) {
      const own = entries.get(tenant) ?? new Map<Resource, Entry[]>()
      const state = this.#stateOf(tenant)
      if (state === 'suspended') warnings.push(suspendedWarning(tenant))
      else if (state === 'missing') this.#problems.add([...own.values()][0]?.[0]?.index, 'tenant', `there is no tenant '${tenant}'`)
      else await this.#compareTenant(tenant, own, state === 'new')
    }
    this.#problems.throwIfAny()
    const groups = scope.resources.flatMap((resource) => [...this.#groups.values()].flatMap((own) => own.get(resource) ?? []))
    for (const group of groups) await this.#linkReferences(group)
    this.#problems.throwIfAny()
    return { groups, warnings }
  }

  /** Returns the entries by tenant. */
  async #parse(given: readonly unknown[]): Promise<ReadonlyMap<string, Map<Resource, Entry[]>>> {
    const scope = this.#scope
    const schemas = new Map(
      RESOURCES.map((one) => [one.name, [one, z.strictObject({ ...one.scope, ...one.key, ...one.settings })] as const]),
    )
    const entries = new Map<string, Map<Resource, Entry[]>>()
    await this.#options.share.each(given.entries(), ([index, entry]) => {
      const refuse = (field: string, message: string): void => this.#problems.add(index, field, message)
      const outer = FILE_ENTRY.safeParse(entry, PLAIN_MESSAGES)
      if (!outer.success) return this.#problems.addError(index, new RequestProblem(fieldProblems('body', outer.error)))
      const { resource: name, tenant = scope.home } = outer.data
      const [resource, schema] = schemas.get(name) ?? []
      if (resource === undefined || schema === undefined) {
        const meant = nearest(name, [...schemas.keys()])
        return refuse('', `there is no such kind of item${meant === undefined ? '' : `: did you mean ${meant}?`}`)
      }
      if (scope.tenant !== undefined && tenant !== scope.tenant) return refuse('tenant', `expected only items of tenant '${scope.tenant}'`)
      if (!scope.resources.includes(resource) || !scope.has(resource, tenant)) return refuse('', 'belongs to the cluster, not to a tenant')
      const parsed = schema.safeParse(outer.data.item, PLAIN_MESSAGES)
      if (!parsed.success) {
        for (const issue of parsed.error.issues) if (issue.code === 'unrecognized_keys') issue.path.push(...issue.keys.slice(0, 1))
        return this.#problems.addError(index, new RequestProblem(fieldProblems('body', parsed.error)))
      }
      const own = entries.get(tenant) ?? new Map<Resource, Entry[]>()
      const list = own.get(resource) ?? []
      entries.set(tenant, own.set(resource, list))
      list.push({ index, item: parsed.data })
    })
    return entries
  }

  /** A tenant that is suspended before or after the file has no running instance to read or write its items. */
  #stateOf(tenant: string): 'active' | 'suspended' | 'missing' | 'new' {
    const state = this.#scope.stateOf(tenant)
    const inFile = this.#groups
      .get(DEFAULT_TENANT_NAME)
      ?.get(TENANTS)
      ?.items.get(identityOf(TENANTS, { name: tenant }))
    if (inFile?.['state'] === 'suspended') return 'suspended'
    return state === 'missing' && inFile !== undefined ? 'new' : state
  }

  #groupOf(name: string, tenant: string): Group | undefined {
    const resource = RESOURCES.find((one) => one.name === name)
    return resource && this.#groups.get(tenant)?.get(resource)
  }

  async #compareTenant(tenant: string, entries: ReadonlyMap<Resource, readonly Entry[]>, isNew: boolean): Promise<void> {
    const scope = this.#scope
    const { prune, share } = this.#options
    const groups = new Map<Resource, Group>()
    this.#groups.set(tenant, groups)
    for (const resource of scope.resources.filter((one) => scope.has(one, tenant) && (prune !== undefined || entries.has(one)))) {
      const checker = await scope.open(resource, isNew ? DEFAULT_TENANT_NAME : tenant)
      const stored = isNew ? new Map() : await storedItems(scope, checker, share)
      const collection = isNew ? undefined : checker
      const group: Group = { resource, tenant, collection, items: new Map(), changes: new Map(), stored, pruned: [] }
      groups.set(resource, group)
      for (const slice of slicesOf(entries.get(resource) ?? [], CONCURRENCY)) {
        await share.enter()
        const compare = (entry: Entry) =>
          this.#compare(group, checker, entry).catch((error: unknown) => this.#problems.addError(entry.index, error))
        await checker.run(() => Promise.all(slice.map(compare)))
      }
      const id = scope.idOf(tenant)
      if (prune === undefined || id === undefined || resource.isNeverPruned) continue
      await share.each(group.stored, ([identity, before]) => {
        if (group.items.has(identity) || prune.owners.get(ownershipKey(id, resource, identity)) !== prune.owner) return
        group.changes.set(identity, { index: undefined, identity, before, after: undefined, prerequisites: [] })
        group.pruned.push(before.stored)
      })
    }
  }

  async #compare(group: Group, { binding }: Collection, { index, item: given }: Entry): Promise<void> {
    const { resource, tenant } = group
    const before = await this.#find(group, given)
    const context = { current: before?.stored, tenant: tenant === DEFAULT_TENANT_NAME ? undefined : tenant }
    const checked = areEqual(resource, given, before?.item) ? given : ((await binding.check?.(given, context)) ?? given)
    const item = pick(checked, itemFieldsOf(resource))
    const identity = identityOf(resource, item)
    const first = group.items.get(identity)
    if (first !== undefined)
      return this.#problems.add(Math.max(index, this.#indexes.get(first) ?? 0), '', `the ${describeItem(resource, item)} is given twice`)
    group.items.set(identity, item)
    this.#indexes.set(item, index)
    if (!areEqual(resource, item, before?.item) && !binding.hasExpired?.(item))
      group.changes.set(identity, { index, identity, before, after: item, prerequisites: [] })
  }

  /** Also finds the items that an export leaves out, such as built-in ones. */
  async #find(
    { resource, collection, stored }: Pick<Group, 'resource' | 'collection' | 'stored'>,
    key: Fields,
  ): Promise<StoredItem | undefined> {
    const known = stored.get(identityOf(resource, key))
    if (known !== undefined || collection === undefined) return known
    const found = await collection.binding.find(pick(key, keyFieldsOf(resource)), this.#scope.caller)
    return found === undefined ? undefined : { stored: found, item: collection.binding.itemOf(found) }
  }

  async #linkReferences(group: Group): Promise<void> {
    const { resource, tenant } = group
    if (resource.references === undefined) return
    for (const slice of slicesOf(group.items, CONCURRENCY)) {
      await this.#options.share.enter()
      await Promise.all(slice.map(([identity, item]) => this.#linkItem(group, item, group.changes.get(identity))))
    }
    // An item is deleted or changed before the items that it has referred to.
    await this.#options.share.each(group.changes.values(), (change) => {
      for (const { resource: name, key } of (change.before && resource.references?.(change.before.item)) ?? []) {
        const target = this.#groupOf(name, tenant)
        const other = target?.changes.get(identityOf(target.resource, key))
        if (other !== undefined && other !== change && other.after === undefined) other.prerequisites.push(change)
      }
    })
  }

  async #linkItem({ resource, tenant, collection }: Group, item: Fields, change: Change | undefined): Promise<void> {
    for (const { resource: name, key, field } of resource.references?.(item) ?? []) {
      const kind = RESOURCES.find((one) => one.name === name)
      if (kind === undefined) continue
      const target = this.#groups.get(tenant)?.get(kind)
      const identity = identityOf(kind, key)
      const other = target?.changes.get(identity)
      const refuse = (problem: string): void =>
        this.#problems.add(this.#indexes.get(item), field, `the ${describeItem(kind, key)} ${problem}`)
      if (other !== undefined && other.after === undefined) refuse('is not in the file, and would be pruned')
      else if (other !== undefined && other !== change) change?.prerequisites.push(other)
      else if (change !== undefined && !target?.items.has(identity)) {
        const live = target ?? { resource: kind, stored: new Map(), collection: collection && (await this.#scope.open(kind, tenant)) }
        if ((await this.#find(live, key)) === undefined) refuse('is neither in the file nor in the cluster')
      }
    }
  }
}
