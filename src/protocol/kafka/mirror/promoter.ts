// SPDX-License-Identifier: Apache-2.0
// Ends the copying of topics and opens them to producers, once nothing would be left behind in the source (D-4254).
import { Semaphore } from '#base/async/semaphore'
import { Sleeper } from '#base/async/sleep'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import { listNames } from '#contract/change/name-list'
import type { Promotion, PromotionRequest } from '#contract/client/kafka-mirror'
import { bestEffort } from '#contract/http/preview'
import { type MirroredGroups, problemsIn } from './mirrored-groups.ts'
import type { MirroredTopics } from './mirrored-topics.ts'
import type { PartitionMirror } from './partition-mirror.ts'
import type { TopicMirror } from './topic-mirror.ts'

/** How long the source's end offsets must have stood still. */
export const QUIET_MS = 10_000
/** A forced promotion must work without its source. */
const FORCED_COPY_MS = 5_000
const REASONS_MAX = 5

type Copies = ReadonlyMap<string, TopicMirror>

export interface PromotedTopic {
  readonly name: string
  readonly lag: number | undefined
  readonly problems: readonly { readonly reason: string }[]
  readonly partitions: readonly Pick<PartitionMirror, 'isLevel' | 'sourceEndAtMs'>[]
}

/** Why a topic cannot be promoted without force at this monotonic time. */
export function obstacleTo({ name, lag, problems, partitions }: PromotedTopic, nowMs: number): string | undefined {
  if (problems[0] !== undefined) return problems[0].reason
  if (partitions.some(({ sourceEndAtMs }) => nowMs - sourceEndAtMs < QUIET_MS))
    return `the source's topic '${name}' was written in the last ${QUIET_MS / 1000} s: stop its producers`
  if (lag) return `the topic '${name}' has a lag of ${lag}: wait for the mirror, and for open transactions in the source`
  return partitions.every(({ isLevel }) => isLevel) ? undefined : `the topic '${name}' is still being compared with its source`
}

export class Promoter {
  readonly #clock: Clock
  readonly #topics: MirroredTopics
  readonly #groups: MirroredGroups
  readonly #sleeper: Sleeper
  readonly #promotions = new Semaphore(1)

  constructor(clock: Clock, topics: MirroredTopics, groups: MirroredGroups) {
    this.#clock = clock
    this.#topics = topics
    this.#groups = groups
    this.#sleeper = new Sleeper(clock)
  }

  /** Ends the wait of a promotion, which then fails on the closed client. */
  interrupt(): void {
    this.#sleeper.wake()
  }

  async preview(request: PromotionRequest): Promise<Promotion> {
    const copies = await this.#check(request)
    return promotionOf(copies, [])
  }

  promote(request: PromotionRequest): Promise<Promotion> {
    return this.#promotions.run(async () => {
      if (!request.force) await this.#waitForQuiet(request)
      const copies = await this.#check(request)
      try {
        await Promise.all([...copies.values()].map((copy) => copy.halt()))
        const warnings = await this.#copyOffsets(copies, request.force)
        await Promise.all([...copies.values()].map((copy) => copy.complete()))
        await this.#topics.load()
        return promotionOf(copies, warnings)
      } finally {
        for (const [name, copy] of copies) if (!this.#topics.isPromoted(name)) copy.resume()
      }
    })
  }

  /** An operator promotes right after stopping the producers, so the command waits out the quiet period once. */
  async #waitForQuiet(request: PromotionRequest): Promise<void> {
    const partitions = partitionsIn(await this.#askSource(() => this.#measure(request)))
    const writtenAtMs = partitions.reduce((latest, { sourceEndAtMs }) => Math.max(latest, sourceEndAtMs), Number.NEGATIVE_INFINITY)
    const waitMs = writtenAtMs + QUIET_MS - this.#clock.monotonic()
    if (waitMs > 0) await this.#sleeper.sleep(Math.ceil(waitMs))
  }

  async #check(request: PromotionRequest): Promise<Copies> {
    if (request.force) {
      await this.#topics.load()
      return this.#select(request)
    }
    const copies = await this.#askSource(() => this.#measure(request))
    const nowMs = this.#clock.monotonic()
    const obstacles = [...copies.values()].flatMap((copy) => obstacleTo(copy, nowMs) ?? [])
    if (copies.size > 0) obstacles.unshift(...(await this.#askSource(() => this.#groups.obstacles(copies))))
    if (obstacles.length > 0) throw refusal(obstacles)
    return copies
  }

  /** Also takes the source's last partition counts and configs. */
  async #measure(request: PromotionRequest): Promise<Copies> {
    await this.#topics.refresh(true)
    const copies = this.#select(request)
    const uncopied = request.topic === undefined ? [...this.#topics.uncopied.values()] : []
    const permanent = [...uncopied, ...[...copies.values()].flatMap(({ problems }) => problems.filter(({ state }) => state !== 'retrying'))]
    if (permanent.length > 0) throw refusal(permanent.map(({ reason }) => reason))
    await this.#topics.measure(partitionsIn(copies))
    return copies
  }

  #select({ topic }: PromotionRequest): Copies {
    const { copies, uncopied } = this.#topics
    if (topic === undefined) return new Map(copies)
    const [copy, problem] = [copies.get(topic), uncopied.get(topic)]
    if (problem !== undefined) throw new PlatformError(ERROR_CODES.conflict, problem.reason)
    if (copy === undefined && !this.#topics.isPromoted(topic))
      throw new PlatformError(ERROR_CODES.notFound, `the mirror does not copy a topic '${topic}'`)
    return new Map(copy && [[topic, copy]])
  }

  /** Resolves with warnings. */
  async #copyOffsets(copies: Copies, force: boolean): Promise<readonly string[]> {
    if (copies.size === 0) return []
    const copyFinal = () => this.#groups.copyFinal(copies)
    const groups = force ? await bestEffort(this.#clock, FORCED_COPY_MS, copyFinal()) : await this.#askSource(copyFinal)
    if (groups === undefined) return ['the source has not answered, so groups keep the offsets that were last copied']
    const reasons = problemsIn(groups).map(({ reason }) => reason)
    if (reasons.length > 0 && !force) throw refusal(reasons)
    const moved = groups.filter(({ state }) => state === 'moved').map(({ name }) => name)
    return [
      ...reasons.slice(0, REASONS_MAX).map((reason) => `a group keeps the offsets that were last copied: ${reason}`),
      ...(moved.length > 0 ? [`these groups have members here, and keep their own offsets: ${listNames(moved)}`] : []),
    ]
  }

  async #askSource<Result>(ask: () => Promise<Result>): Promise<Result> {
    try {
      return await ask()
    } catch (error) {
      if (!isPlatformError(error) || error.code === ERROR_CODES.conflict || error.code === ERROR_CODES.notFound) throw error
      throw refusal([error.message])
    }
  }
}

const partitionsIn = (copies: Copies): readonly PartitionMirror[] => [...copies.values()].flatMap(({ partitions }) => partitions)

const promotionOf = (copies: Copies, warnings: readonly string[]): Promotion => ({
  topics: [...copies.values()].map(({ name, lag }) => ({ name, lag })),
  warnings,
})

function refusal(reasons: readonly string[]): PlatformError {
  const more = reasons.length > REASONS_MAX ? [`and ${reasons.length - REASONS_MAX} more`] : []
  return new PlatformError(ERROR_CODES.conflict, `nothing was promoted: ${[...reasons.slice(0, REASONS_MAX), ...more].join('; ')}`)
}
