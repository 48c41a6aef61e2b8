// SPDX-License-Identifier: Apache-2.0
// A tenant's views: the names under which Kafka and RocketMQ clients read an MQTT filter. They come from this node's file and from the
// metadata, and their messages are stored at every QoS (D-2823).
import { CoalescedCall } from '#base/async/coalesced-call'
import { Semaphore } from '#base/async/semaphore'
import type { Component } from '#base/component'
import { retainsViewName } from '#base/config/check/view-check'
import type { Config } from '#base/config/schema'
import type { TopicRow } from '#base/config/topic-table'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Random } from '#base/port/random'
import { isString, objectOf, optional } from '#base/text/json-shape'
import type { SerialTable } from '#contract/client/cluster/cluster-table'
import type { TenantMeta } from '#contract/client/tenant-meta'
import type { Precondition } from '#contract/resource/binding'
import type { ShardRouter } from '../directory/shard-router.ts'

const PROTOCOLS = ['kafka', 'rocketmq'] as const
export type ViewProtocol = (typeof PROTOCOLS)[number]

const VIEW_NOUNS: Readonly<Record<ViewProtocol, string>> = { kafka: 'Kafka view', rocketmq: 'RocketMQ topic' }

export interface ViewName {
  readonly protocol: ViewProtocol
  readonly name: string
}

export interface View extends ViewName {
  readonly filter: string
  /** Tells a stored view from earlier ones of its name. Absent for a view of the file, and for one that was taken over from there. */
  readonly uid?: string | undefined
}

/** Each view costs every broker a search of the logs. */
const STORED_VIEWS_MAX = 256
const READ_DEADLINE_MS = 3000

const isView = objectOf({
  protocol: (value) => PROTOCOLS.includes(value as ViewProtocol),
  name: isString,
  filter: isString,
  uid: optional(isString),
})

const keyOf = ({ protocol, name }: ViewName): string => `${protocol}/${name}`

export const describeView = ({ protocol, name }: ViewName): string => `the ${VIEW_NOUNS[protocol]} '${name}'`

const misplacedRetention = (view: View): string =>
  `retention settings on '${view.name}' do not apply to ${describeView(view)}, which stores nothing itself; put them on its filter '${view.filter}'`

export type ViewMeta = Pick<TenantMeta, 'tables'>

export class ViewRegistry implements Component {
  readonly name = 'views'
  readonly #router: Pick<ShardRouter, 'forceDurable'>
  readonly #random: Random
  readonly #table: SerialTable<View>
  readonly #refresh = new CoalescedCall(() => this.#table.upToDate(READ_DEADLINE_MS))
  /** Concurrent commits would only conflict. */
  readonly #writes = new Semaphore(1)
  readonly #listeners: (() => void)[] = []
  #inFile: ReadonlyMap<string, View> = new Map()
  #all: readonly View[] = []
  #rows: readonly TopicRow[] = []
  readonly #byName: Partial<Record<ViewProtocol, ReadonlyMap<string, View>>> = {}

  constructor(config: Config, meta: ViewMeta, router: Pick<ShardRouter, 'forceDurable'>, random: Random) {
    this.#router = router
    this.#random = random
    this.#table = meta.tables.serialTable('views', (value) => (isView(value) ? (value as View) : undefined))
    this.setConfig(config)
  }

  start(): Promise<void> {
    return this.#table.watch(() => this.#update())
  }

  async stop(): Promise<void> {}

  /** `config` is the tenant's own part of the configuration. */
  setConfig(config: Config): void {
    const views = PROTOCOLS.flatMap((protocol) => config[protocol].topic.map(({ name, filter }) => ({ protocol, name, filter })))
    this.#inFile = new Map(views.map((view) => [keyOf(view), view]))
    this.#update()
  }

  setTopicRows(rows: readonly TopicRow[]): void {
    this.#rows = rows
  }

  /** The reason to refuse topic settings that are meant for a view, if they are. */
  conflictWith(row: TopicRow): string | undefined {
    const view = this.#all.find((one) => retainsViewName(row, one))
    return view && misplacedRetention(view)
  }

  warnings(): readonly string[] {
    const hidden = [...this.#inFile.values()]
      .filter(({ protocol, name, filter }) => this.find(protocol, name)?.filter !== filter)
      .map((view) => `${describeView(view)} of [[${view.protocol}.topic]] has no effect: a stored one has its name; remove one of them`)
    // A file is read without knowing what is stored.
    return [...hidden, ...this.#rows.flatMap((row) => this.conflictWith(row) ?? [])]
  }

  /** Sorted by name. */
  all(protocol?: ViewProtocol): readonly View[] {
    return protocol === undefined ? this.#all : this.#all.filter((view) => view.protocol === protocol)
  }

  find(protocol: ViewProtocol, name: string): View | undefined {
    return this.#byName[protocol]?.get(name)
  }

  isStored(view: ViewName): boolean {
    return this.#table.entries.has(keyOf(view))
  }

  /** The file's view of that name, even if a stored one hides it. */
  inFile(view: ViewName): View | undefined {
    return this.#inFile.get(keyOf(view))
  }

  /** Calls `listener` whenever the views may have changed. */
  watch(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Resolves once this node has all changes from before the call. */
  upToDate(): Promise<void> {
    return this.#refresh.join()
  }

  /** Throws what `create` would, by this node's cache. */
  checkCreation(view: View): void {
    const existing = this.find(view.protocol, view.name)
    if (existing !== undefined && existing.filter !== view.filter) {
      const place = this.isStored(view) ? '' : ` in [[${view.protocol}.topic]]`
      throw new PlatformError(ERROR_CODES.conflict, `${describeView(view)} exists already${place}, with the filter '${existing.filter}'`)
    }
    if (existing === undefined && this.#rows.some((row) => retainsViewName(row, view)))
      throw new PlatformError(ERROR_CODES.conflict, misplacedRetention(view))
    if (!this.isStored(view) && this.#table.entries.size >= STORED_VIEWS_MAX)
      throw new PlatformError(
        ERROR_CODES.quotaExceeded,
        `${STORED_VIEWS_MAX} Kafka views and RocketMQ topics are stored already; delete unused ones`,
      )
  }

  /** Idempotent. An equal view of the file is taken over with its identity. */
  create(view: View, precondition?: Precondition<View>): Promise<void> {
    const uid = this.inFile(view) === undefined ? this.#random.bytes(8).toString('hex') : undefined
    return this.#write(view, precondition, () => {
      this.checkCreation(view)
      return this.#table.entries.get(keyOf(view)) ?? { ...view, uid }
    })
  }

  /** Throws what `remove` would, by this node's cache. */
  requireStored(view: ViewName): View {
    const stored = this.#table.entries.get(keyOf(view))
    if (stored !== undefined) return stored
    if (this.inFile(view) === undefined) throw new PlatformError(ERROR_CODES.notFound, `${describeView(view)} does not exist`)
    throw new PlatformError(
      ERROR_CODES.conflict,
      `${describeView(view)} is in the configuration: remove its [[${view.protocol}.topic]] table`,
    )
  }

  remove(view: ViewName, precondition?: Precondition<View>): Promise<void> {
    return this.#write(view, precondition, () => void this.requireStored(view))
  }

  /** `decide` returns the new entry, and runs again after a conflict. */
  async #write(view: ViewName, precondition: Precondition<View> | undefined, decide: () => View | undefined): Promise<void> {
    await this.upToDate()
    await this.#writes.run(async () => {
      for (;;) {
        precondition?.(this.find(view.protocol, view.name))
        const entry = decide()
        if (entry === this.#table.entries.get(keyOf(view)) || (await this.#table.commit(new Map([[keyOf(view), entry]])))) return
      }
    })
  }

  /** A stored view hides that of a file, because files can differ between brokers. */
  #update(): void {
    this.#all = [...new Map([...this.#inFile, ...this.#table.entries]).values()].sort((a, b) => (a.name < b.name ? -1 : 1))
    for (const protocol of PROTOCOLS) this.#byName[protocol] = new Map(this.all(protocol).map((view) => [view.name, view]))
    this.#router.forceDurable(this.name, [...new Set(this.#all.map(({ filter }) => filter))])
    for (const listener of this.#listeners) listener()
  }
}
