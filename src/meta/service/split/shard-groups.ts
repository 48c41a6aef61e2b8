// SPDX-License-Identifier: Apache-2.0
// The data and offset groups of a node: the initial ones, and those that the catalogue adds while it runs.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { ClusterTables } from '#contract/client/cluster/cluster-table'
import type { SplittableKind } from '../../codec/movable-rows.ts'
import { type AddedGroup, GroupCatalogue } from '../../group-catalogue.ts'
import type { GroupAccess } from '../group/group-access.ts'
import type { GroupClient } from '../group-client.ts'
import { GroupRouter } from './group-router.ts'
import type { HandoverPorts } from './handover.ts'
import { MetaSplitter, type MetaSplitterOptions } from './meta-splitter.ts'

export interface ShardSource {
  /** The initial groups, indexed by ordinal. */
  readonly offset: readonly GroupAccess[]
  readonly data: readonly GroupAccess[]
  /** Provides a group that a split has created. Rejects only when the node stops. */
  readonly open: (group: AddedGroup) => Promise<GroupAccess>
  readonly foundersFor?: MetaSplitterOptions['foundersFor']
}

export interface ShardGroupsOptions {
  readonly source: ShardSource
  readonly tables: ClusterTables
  readonly clientOf: (kind: SplittableKind, access: GroupAccess) => GroupClient
  readonly onAdded: (group: AddedGroup, client: GroupClient) => void
}

type ShardPorts = HandoverPorts & Pick<Ports, 'logger' | 'probe' | 'crash'>
type ByKind<T> = Readonly<Record<SplittableKind, T>>

const byKind = <T>(create: (kind: SplittableKind) => T): ByKind<T> => ({ offset: create('offset'), data: create('data') })

export class ShardGroups {
  readonly catalogue: GroupCatalogue
  readonly routers: ByKind<GroupRouter>
  readonly splitters: ByKind<MetaSplitter>
  readonly #ports: ShardPorts
  readonly #options: ShardGroupsOptions
  #loading: Promise<void> | undefined
  /** Resolves when the groups reported so far are open, and have been added in order. */
  #opening: Promise<void> = Promise.resolve()
  #isStopped = false

  constructor(ports: ShardPorts, options: ShardGroupsOptions) {
    const { source, tables, clientOf } = options
    const initial = byKind((kind) => source[kind].length)
    const catalogue = new GroupCatalogue(tables, initial)
    const clientsOf = (kind: SplittableKind): readonly GroupClient[] => source[kind].map((access) => clientOf(kind, access))
    const shared = { catalogue, opened: () => this.#opening, foundersFor: source.foundersFor }
    this.#ports = ports
    this.#options = options
    this.catalogue = catalogue
    this.routers = byKind((kind) => new GroupRouter(ports, clientsOf(kind)))
    this.splitters = byKind((kind) => new MetaSplitter(ports, { ...shared, kind, router: this.routers[kind] }))
  }

  get clients(): readonly GroupClient[] {
    return [...this.routers.offset.groups, ...this.routers.data.groups]
  }

  /** Follows the catalogue, and resolves when its groups are open. Idempotent. */
  async load(): Promise<void> {
    const changed = (): void => {
      for (const splitter of Object.values(this.splitters)) splitter.catalogueChanged()
    }
    this.#loading ??= this.catalogue.watch((group) => this.#open(group), changed)
    await this.#loading
    await this.#opening
  }

  stop(): void {
    this.#isStopped = true
    for (const splitter of Object.values(this.splitters)) splitter.stop()
  }

  #open(group: AddedGroup): void {
    const { source, clientOf, onAdded } = this.#options
    const add = ([, access]: readonly [unknown, GroupAccess]): void => {
      if (this.#isStopped) return
      const client = clientOf(group.kind, access)
      this.routers[group.kind].add(client)
      onAdded(group, client)
    }
    const fail = (error: Error): void => {
      this.stop()
      if (!isPlatformError(error, ERROR_CODES.stopping)) this.#ports.crash(error)
    }
    this.#opening = Promise.all([this.#opening, source.open(group)]).then(add, fail)
  }
}
