// SPDX-License-Identifier: Apache-2.0
// The cluster-wide GroupDirectory: merges listings from all nodes and routes single-group calls to the coordinator.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { compareKeys, mergePages, type PageOrder } from '#broker'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import { KAFKA_ERROR } from '../../codec/kafka-error.ts'
import type {
  CopiedOffsets,
  GroupDescription,
  GroupDirectory,
  GroupOffset,
  GroupPage,
  GroupSummary,
  Membership,
  OffsetReset,
} from '../group-directory.ts'
import { failureOf, type LocalGroupPage, type LocalGroups, MEMBERSHIPS_MAX } from './local-groups.ts'

/** A node that serves no Kafka clients answers undefined. */
type Queries = {
  coordinator(name: string): Promise<number | undefined>
  page(after: string | undefined, limit: number, topic: string | undefined): Promise<LocalGroupPage | undefined>
  memberships(clientId: string): Promise<readonly Membership[]>
  describe(name: string): Promise<GroupDescription | undefined>
  resetOffsets(name: string, reset: OffsetReset): Promise<readonly GroupOffset[] | undefined>
  countSkipped(name: string, reset: OffsetReset): Promise<number | undefined>
  copyOffsets(name: string, copied: CopiedOffsets): Promise<true | undefined>
  delete(name: string): Promise<true | undefined>
}

const PAGE_MS = 5_000
const REPLY_MS = 15_000
const ORDER: PageOrder<GroupSummary, string> = { cursorOf: ({ name }) => name, compare: compareKeys, newer: (one) => one }

export class ClusterGroups implements GroupDirectory {
  readonly #nodes: ClusterQueryClient<Queries>
  /** Undefined on a node that serves no Kafka clients: it may not know who does. */
  readonly #local: LocalGroups | undefined

  constructor(nodes: ClusterQueries, local: LocalGroups | undefined) {
    this.#local = local
    this.#nodes = nodes.share<Queries>('kafkaGroups', {
      coordinator: async (name) => await local?.coordinatorOf(name),
      page: async (after, limit, topic) => await local?.page(after, limit, topic),
      memberships: async (clientId) => (await local?.membershipsOf(clientId)) ?? [],
      describe: async (name) => await local?.describe(name),
      resetOffsets: async (name, reset) => await local?.resetOffsets(name, reset),
      countSkipped: async (name, reset) => await local?.countSkipped(name, reset),
      copyOffsets: async (name, copied) => await local?.copyOffsets(name, copied).then(() => true as const),
      delete: async (name) => await local?.delete(name).then(() => true as const),
    })
  }

  async page(after: string | undefined, limit: number, topic?: string): Promise<GroupPage> {
    const { answers, missing } = await this.#nodes.all('page', [after, limit, topic], { withinMs: PAGE_MS })
    const pages = answers.flatMap(({ node, value }) => (value === undefined ? [] : { ...value, node, entries: value.groups }))
    const { entries, next } = mergePages(pages, limit, ORDER)
    const partial = pages.filter(({ isWhole }) => !isWhole).map(({ node }) => node)
    return { groups: entries, next, total: pages.reduce((sum, { total }) => sum + total, 0), missing: [...missing, ...partial] }
  }

  async membershipsOf(clientId: string): ReturnType<GroupDirectory['membershipsOf']> {
    const { answers, missing } = await this.#nodes.all('memberships', [clientId], { withinMs: PAGE_MS })
    const isComplete = missing.length === 0 && answers.every(({ value }) => value.length < MEMBERSHIPS_MAX)
    return { memberships: answers.flatMap(({ value }) => value), isComplete }
  }

  async describe(name: string): Promise<GroupDescription> {
    return found(name, await this.#nodes.at(await this.#coordinatorOf(name), 'describe', [name], REPLY_MS))
  }

  async resetOffsets(name: string, reset: OffsetReset): Promise<readonly GroupOffset[]> {
    return found(name, await this.#nodes.at(await this.#coordinatorOf(name), 'resetOffsets', [name, reset], REPLY_MS))
  }

  async countSkipped(name: string, reset: OffsetReset): Promise<number> {
    return found(name, await this.#nodes.at(await this.#coordinatorOf(name), 'countSkipped', [name, reset], REPLY_MS))
  }

  async copyOffsets(name: string, copied: CopiedOffsets): Promise<void> {
    const node = await this.#findCoordinator(name)
    if (node === undefined || (await this.#nodes.at(node, 'copyOffsets', [name, copied], REPLY_MS)) === undefined)
      throw new PlatformError(ERROR_CODES.notReady, `the offsets of the consumer group '${name}' need a node that serves Kafka clients`)
  }

  async delete(name: string): Promise<void> {
    found(name, await this.#nodes.at(await this.#coordinatorOf(name), 'delete', [name], REPLY_MS))
  }

  async #coordinatorOf(name: string): Promise<number> {
    return found(name, await this.#findCoordinator(name))
  }

  async #findCoordinator(name: string): Promise<number | undefined> {
    if (this.#local !== undefined) return await this.#local.coordinatorOf(name)
    const { answers } = await this.#nodes.all('coordinator', [name])
    return answers.find(({ value }) => value !== undefined)?.value
  }
}

function found<T>(name: string, answer: T | undefined): T {
  if (answer === undefined) throw failureOf(name, KAFKA_ERROR.groupIdNotFound)
  return answer
}
