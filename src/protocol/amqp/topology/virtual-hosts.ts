// SPDX-License-Identifier: Apache-2.0
// Lists, creates and deletes virtual hosts. One exists if it is '/', if this node's configuration lists it, or if it has a row. Deletion
// first marks the row, which shuts out clients and declarations, and removes it last, so the sweeper can finish after a crash.
import { slicesOf } from '#base/collection/slices'
import { ignoreFailure } from '#base/error'
import { AmqpError } from '../codec/amqp-error.ts'
import type { AmqpContext } from '../context.ts'
import { DEFAULT_VHOST, QUEUE_TYPES, type QueueType } from './model.ts'
import type { QueueLifecycle } from './queue-lifecycle.ts'
import { policyKeyOf, type VhostRow, vhostKeyOf } from './rows.ts'
import { DELETES_PER_COMMIT, type Precondition, type TopologyStore } from './store.ts'
import { checkLabel } from './validation.ts'

const DESCRIPTION_BYTES_MAX = 4096
const TAGS_MAX = 32
const CONCURRENT_DELETIONS = 256

export interface VirtualHost {
  readonly name: string
  readonly description: string
  readonly tags: readonly string[]
  /** The type of the queues that are declared without one. Undefined means classic. */
  readonly defaultQueueType: QueueType | undefined
}

/** An absent property keeps its value. */
export type VirtualHostChange = Pick<VirtualHost, 'name'> & { readonly [Key in keyof VirtualHost]?: VirtualHost[Key] | undefined }

export class VirtualHosts {
  readonly #context: AmqpContext
  readonly #store: TopologyStore
  readonly #lifecycle: QueueLifecycle
  readonly #cleanups: ((name: string) => Promise<void>)[] = []
  readonly #closeListeners: ((name: string) => void)[] = []
  /** The deletions that this node is working on, by the uid of their row. */
  readonly #deletions = new Map<number, Promise<void>>()
  #configured: readonly string[]

  constructor(context: AmqpContext, store: TopologyStore, lifecycle: QueueLifecycle) {
    this.#context = context
    this.#store = store
    this.#lifecycle = lifecycle
    this.#configured = context.config().amqp.virtualHosts
    // A node that lags can see a deletion and the next creation as one change.
    store.catalog.watchVhosts((name, before, after) => {
      const isReplaced = before !== undefined && before.uid !== after?.uid
      if (isReplaced || !this.has(name)) this.#onClosed(name)
    })
  }

  has(name: string): boolean {
    return this.#store.hasVhost(name)
  }

  /** Whether it is '/' or in this node's configuration. */
  isConfigured(name: string): boolean {
    return this.#store.isConfigured(name)
  }

  get(name: string): VirtualHost | undefined {
    return this.has(name) ? this.describe(name) : undefined
  }

  /** Like `get`, whether or not the virtual host exists. */
  describe(name: string): VirtualHost {
    const { description = '', tags = [], defaultQueueType } = this.#store.catalog.vhostRows.get(name) ?? {}
    return { name, description, tags, defaultQueueType }
  }

  /** By name. */
  list(): readonly VirtualHost[] {
    const names = new Set([DEFAULT_VHOST, ...this.#context.config().amqp.virtualHosts, ...this.#store.catalog.vhostRows.keys()])
    return [...names].sort().flatMap((name) => this.get(name) ?? [])
  }

  /** `cleanup` removes what others store for a virtual host. It runs before the name is free again, and may be repeated on any node. */
  onDelete(cleanup: (name: string) => Promise<void>): void {
    this.#cleanups.push(cleanup)
  }

  /** Called on every node when a virtual host is deleted, or removed from the node's configuration. */
  onClose(listener: (name: string) => void): void {
    this.#closeListeners.push(listener)
  }

  /** Call after a change of the configuration. */
  reload(configured: readonly string[]): void {
    const removed = this.#configured.filter((name) => !configured.includes(name))
    this.#configured = configured
    for (const name of removed) if (this.#store.catalog.vhostRows.get(name)?.state !== 'created') this.#onClosed(name)
  }

  /** Creates the virtual host or changes its properties. Resolves with whether it is new. */
  async put(change: VirtualHostChange, precondition?: Precondition): Promise<boolean> {
    validateVhost(change)
    const { name } = change
    const store = this.#store
    const key = vhostKeyOf(name)
    await store.upToDate()
    await this.#finishDeletion(name)
    let isNew = false
    await store.update(() => {
      const row = store.catalog.vhostRows.get(name)
      if (row?.state === 'deleting') throw new AmqpError('PRECONDITION_FAILED', `vhost '${name}' is being deleted`)
      precondition?.()
      isNew = !this.has(name)
      const current = this.describe(name)
      const { description = current.description, tags = current.tags, defaultQueueType = current.defaultQueueType } = change
      if (!isNew && JSON.stringify(current) === JSON.stringify({ name, description, tags, defaultQueueType })) return undefined
      if (row === undefined) store.checkCapacity('vhost')
      const state = isNew ? 'created' : (row?.state ?? 'configured')
      const next: VhostRow = { kind: 'vhost', name, uid: row?.uid ?? store.newUid(), state, description, tags, defaultQueueType }
      return { reads: [key], writes: [[key, next]] }
    })
    await store.propagate()
    return isNew
  }

  /**
   * Deletes a virtual host with everything in it, or what is left of one that was removed from the configuration. Resolves with false if
   * there is neither.
   */
  async delete(name: string, precondition?: Precondition): Promise<boolean> {
    const store = this.#store
    const key = vhostKeyOf(name)
    this.checkDeletable(name)
    await store.upToDate()
    precondition?.()
    if (!store.catalog.vhostRows.has(name) && !store.catalog.isUsed(name)) return false
    await store.update(() => {
      precondition?.()
      if (store.catalog.vhostRows.get(name)?.state === 'deleting') return undefined
      return { reads: [key], writes: [[key, { kind: 'vhost', ...this.describe(name), uid: store.newUid(), state: 'deleting' }]] }
    })
    await store.propagate()
    await this.#finishDeletion(name)
    await store.propagate()
    return true
  }

  checkDeletable(name: string): void {
    if (name === DEFAULT_VHOST) throw new AmqpError('PRECONDITION_FAILED', `the default vhost '${name}' cannot be deleted`)
    if (this.#store.isConfigured(name))
      throw new AmqpError('PRECONDITION_FAILED', `vhost '${name}' is listed in amqp.virtual_hosts; remove it there, then delete it`)
  }

  /** Finishes the deletions that were interrupted. One that fails is left to the next call. */
  async finishDeletions(): Promise<void> {
    for (const name of [...this.#store.catalog.vhostRows.keys()]) await this.#finishDeletion(name).catch(ignoreFailure)
  }

  async #finishDeletion(name: string): Promise<void> {
    const row = this.#store.catalog.vhostRows.get(name)
    if (row?.state !== 'deleting') return
    const deletion = this.#deletions.get(row.uid) ?? this.#empty(row).finally(() => this.#deletions.delete(row.uid))
    this.#deletions.set(row.uid, deletion)
    await deletion
  }

  /** Another node may finish first and the name be used again, so every step makes sure that the deletion is still in progress. */
  async #empty({ name, uid }: VhostRow): Promise<void> {
    const store = this.#store
    const { catalog } = store
    const key = vhostKeyOf(name)
    const isInProgress = (): boolean => catalog.vhostRows.get(name)?.uid === uid
    const removeRows = (keys: readonly string[]): Promise<boolean> =>
      store.update(() => (isInProgress() ? { reads: [key], writes: keys.map((one) => [one, undefined]) } : undefined))
    const removeAll = async <Item>(items: Iterable<Item>, remove: (item: Item) => Promise<void>): Promise<void> => {
      for (const slice of slicesOf(isInProgress() ? [...items] : [], CONCURRENT_DELETIONS)) await Promise.all(slice.map(remove))
    }
    await removeAll(catalog.queues(name).values(), (queue) => this.#lifecycle.discard(queue))
    const exchanges = [...catalog.exchanges(name).values()]
    await removeAll(
      exchanges.filter(({ uid }) => uid !== 0),
      (exchange) => store.remove(exchange),
    )
    // Predeclared exchanges have no rows, but the bindings between them do.
    const bindings = exchanges.flatMap((exchange) => Array.from(catalog.bindingsFrom(exchange), (binding) => binding.key))
    const policies = [...catalog.allPolicies()].filter(({ vhost }) => vhost === name).map(policyKeyOf)
    for (const keys of slicesOf([...bindings, ...policies], DELETES_PER_COMMIT)) await removeRows(keys)
    await store.upToDate()
    for (const cleanup of this.#cleanups) if (isInProgress()) await cleanup(name)
    if (await removeRows([key])) this.#context.ports.logger.log('info', 'deleted a virtual host', { vhost: name })
  }

  #onClosed(name: string): void {
    for (const listener of this.#closeListeners) listener(name)
  }
}

/** Throws PRECONDITION_FAILED. */
export function validateVhost({ name, description = '', tags = [], defaultQueueType = 'classic' }: VirtualHostChange): void {
  const refuse = (text: string): AmqpError => new AmqpError('PRECONDITION_FAILED', text)
  checkLabel('vhost name', name)
  if (Buffer.byteLength(description) > DESCRIPTION_BYTES_MAX) throw refuse(`the description is longer than ${DESCRIPTION_BYTES_MAX} bytes`)
  if (tags.length > TAGS_MAX) throw refuse(`a vhost has at most ${TAGS_MAX} tags`)
  for (const tag of tags) checkLabel('tag', tag)
  if (!QUEUE_TYPES.includes(defaultQueueType)) throw refuse(`the default queue type must be one of ${QUEUE_TYPES.join(', ')}`)
}
