// SPDX-License-Identifier: Apache-2.0
// Copies the offsets of the source's groups, capped at what the mirror has stored.
import { Semaphore } from '#base/async/semaphore'
import { groupBy } from '#base/collection/group-by'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { listNames } from '#contract/change/name-list'
import type { GroupStatus } from '#contract/client/kafka-mirror'
import type { KafkaClient } from '../client/kafka-client.ts'
import type { CopiedOffsets, GroupDirectory } from '../group/group-directory.ts'
import type { NamePatterns } from './name-patterns.ts'
import { type Problem, problemOf } from './problem.ts'
import { hiddenGroups, listGroups, readGroup, readMembers, type SourceGroup } from './source-groups.ts'
import type { TopicMirror } from './topic-mirror.ts'

type Copies = ReadonlyMap<string, Pick<TopicMirror, 'name' | 'id' | 'partitions' | 'problem' | 'isHalted'>>

const CONCURRENT_GROUPS = 16

export class MirroredGroups {
  /** The groups that have offsets in the mirrored topics, or a problem. */
  status: readonly GroupStatus[] = []
  readonly #client: KafkaClient
  readonly #local: Pick<GroupDirectory, 'copyOffsets' | 'describe'>
  readonly #patterns: NamePatterns
  /** A round must not overwrite what a later one has read. */
  readonly #rounds = new Semaphore(1)
  readonly #requests = new Semaphore(CONCURRENT_GROUPS)
  /** The offsets that were last stored, by topic id and group. */
  readonly #stored = new Map<string, string>()
  #listed: readonly string[] = []
  #hidden: ReadonlyMap<string, Problem> = new Map()
  #listProblem: Problem | undefined

  constructor(client: KafkaClient, local: Pick<GroupDirectory, 'copyOffsets' | 'describe'>, patterns: NamePatterns) {
    this.#client = client
    this.#local = local
    this.#patterns = patterns
  }

  get problems(): readonly Problem[] {
    return [...(this.#listProblem ? [this.#listProblem] : []), ...problemsIn(this.status)]
  }

  /** Makes the next round store unchanged offsets too, which renews any that have expired or were deleted here. */
  forgetStored(): void {
    this.#stored.clear()
  }

  /** While a broker of the source is down, the groups of the last listing are still copied. */
  sync(copies: Copies): Promise<void> {
    return this.#rounds.run(async () => {
      try {
        if (copies.size > 0) await this.#list()
        this.#listProblem = undefined
      } catch (error) {
        this.#listProblem = problemOf(error)
      }
      this.status = await this.#copyAll(new Map([...copies].filter(([, { isHalted }]) => !isHalted)))
    })
  }

  /** Stores the present offsets of all groups in some topics. Rejects if the groups cannot be listed. */
  copyFinal(copies: Copies): Promise<readonly GroupStatus[]> {
    return this.#rounds.run(async () => {
      this.forgetStored()
      await this.#list()
      return await this.#copyAll(copies)
    })
  }

  /** Why the offsets in these topics may still change in the source, or be incomplete. */
  async obstacles(copies: Copies): Promise<readonly string[]> {
    await this.#list()
    const isActive = async (name: string): Promise<boolean> => {
      const members = await readMembers(this.#client, name)
      if (members.length === 0) return false
      // A member may not have committed yet, and has no assignment during a rebalance.
      const { offsets } = await readGroup(this.#client, name)
      return [...members.flat(), ...offsets.map(({ topic }) => topic)].some((topic) => copies.has(topic))
    }
    const active = await this.#map(async (name) => ((await isActive(name)) ? name : undefined))
    return [
      ...(active.length > 0 ? [`these groups have members in the source: ${listNames(active)}: stop their consumers`] : []),
      ...Array.from(this.#hidden.values(), ({ reason }) => reason),
    ]
  }

  async #list(): Promise<void> {
    this.#listed = await listGroups(this.#client, this.#patterns)
    this.#hidden = await hiddenGroups(this.#client, this.#patterns)
  }

  async #map<Result>(work: (name: string) => Promise<Result | undefined>): Promise<readonly Result[]> {
    const names = [...new Set([...this.#patterns.literals, ...this.#listed])].sort()
    return (await Promise.all(names.map((name) => this.#requests.run(() => work(name))))).filter((result) => result !== undefined)
  }

  async #copyAll(copies: Copies): Promise<readonly GroupStatus[]> {
    if (copies.size === 0) return []
    const hidden = Array.from(this.#hidden, ([name, { reason }]): GroupStatus => ({ name, state: 'blocked', problem: reason }))
    const copied = await this.#map(async (name): Promise<GroupStatus | undefined> => {
      try {
        return await this.#copy(name, await readGroup(this.#client, name), copies)
      } catch (error) {
        const { state, reason } = problemOf(error)
        return { name, state: state === 'retrying' ? state : 'blocked', problem: reason }
      }
    })
    return [...hidden, ...copied]
  }

  async #copy(name: string, group: SourceGroup, copies: Copies): Promise<GroupStatus | undefined> {
    const { topics, lag, consumerLag } = cappedOffsets(group, copies)
    if (topics.length === 0) return undefined
    try {
      for (const copied of topics) {
        const [key, offsets] = [`${copied.topic.id} ${name}`, JSON.stringify(copied.offsets)]
        if (this.#stored.get(key) !== offsets) await this.#local.copyOffsets(name, copied)
        this.#stored.set(key, offsets)
      }
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.conflict) && (await this.#local.describe(name)).memberCount > 0)
        return { name, state: 'moved' }
      throw error
    }
    return { name, state: 'copying', lag, consumerLag }
  }
}

export const problemsIn = (groups: readonly GroupStatus[]): readonly Problem[] =>
  groups.flatMap(({ state, problem = '' }) => (state === 'retrying' || state === 'blocked' ? { state, reason: problem } : []))

/** Leaves out diverged partitions, in which the source's offsets mean other records. */
export function cappedOffsets({ isShare, offsets }: SourceGroup, copies: Copies) {
  const topics: CopiedOffsets[] = []
  let [lag, consumerLag] = [0, 0]
  for (const [name, committed] of groupBy(offsets, ({ topic }) => topic)) {
    const copy = copies.get(name)
    if (copy === undefined || copy.problem?.state === 'diverged') continue
    const capped = committed.flatMap(({ partition, offset, metadata }) => {
      const { end, sourceEnd = offset, problem } = copy.partitions[partition] ?? {}
      if (end === undefined || problem?.state === 'diverged') return []
      lag += Math.max(0, Math.min(offset, sourceEnd) - end)
      consumerLag += Math.max(0, sourceEnd - offset)
      return { partition, offset: Math.min(offset, end), metadata: metadata ?? '' }
    })
    if (capped.length > 0) topics.push({ topic: { name, id: copy.id }, isShare, offsets: capped })
  }
  return { topics, lag, consumerLag }
}
