// SPDX-License-Identifier: Apache-2.0
// A running mirror: schedules the refreshes of its topics and groups, and reports its health.
import { Backoff } from '#base/async/backoff'
import { Sleeper } from '#base/async/sleep'
import { Slicer } from '#base/async/slicer'
import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { Mirror, MirrorHost, MirrorLag, MirrorSpec, MirrorStatus, Promotion, PromotionRequest } from '#contract/client/kafka-mirror'
import { KafkaClient } from '../client/kafka-client.ts'
import { LeaderFetchers } from './leader-fetchers.ts'
import { MirroredGroups } from './mirrored-groups.ts'
import { MirroredTopics } from './mirrored-topics.ts'
import { NamePatterns } from './name-patterns.ts'
import { type Problem, problemOf, RETRY_BACKOFF } from './problem.ts'
import { Promoter } from './promoter.ts'
import type { MirrorDeps } from './topic-mirror.ts'

const TICK_MS = 500
const TOPICS_MS = 30_000
const GROUPS_MS = 5_000

export class KafkaMirror implements Mirror {
  readonly #deps: MirrorDeps
  readonly #host: MirrorHost
  readonly #clock: Clock
  readonly #client: KafkaClient
  readonly #topics: MirroredTopics
  readonly #groups: MirroredGroups
  readonly #fetchers: LeaderFetchers
  readonly #promoter: Promoter
  readonly #sleeper: Sleeper
  readonly #backoff = new Backoff(RETRY_BACKOFF)
  /** Why the last refresh of the topics has failed. */
  #problem: Problem | undefined
  #hasRefreshed = false
  #configsAtMs = 0
  #refreshAtMs = 0
  #groupsAtMs = 0
  /** A partition has failed since the last refresh began. */
  #isStale = false
  #isClosed = false

  constructor(deps: MirrorDeps, { name, source, topics, groups }: MirrorSpec, host: MirrorHost) {
    const { ports } = deps.context
    const client = new KafkaClient(ports, source)
    const onFailed = (): void => {
      this.#isStale = true
    }
    this.#deps = deps
    this.#host = host
    this.#clock = ports.clock
    this.#client = client
    this.#topics = new MirroredTopics(
      { ...deps, mirror: name, client, host, slicer: new Slicer(ports.clock), onFailed },
      new NamePatterns(topics),
    )
    this.#groups = new MirroredGroups(client, deps.groups, new NamePatterns(groups))
    this.#fetchers = new LeaderFetchers(ports.clock, client, host)
    this.#promoter = new Promoter(ports.clock, this.#topics, this.#groups)
    this.#sleeper = new Sleeper(ports.clock)
  }

  async run(): Promise<void> {
    await Promise.all([
      this.#repeat(() => this.#refreshTopics()),
      this.#repeat(() => this.#copyGroups()),
      this.#repeat(async () => this.#tick()),
    ])
    await this.#fetchers.stop()
    await Promise.all(this.#topics.partitions.map((partition) => partition.halt()))
  }

  wake(): void {
    this.#refreshAtMs = this.#configsAtMs = this.#groupsAtMs = 0
    for (const partition of this.#topics.partitions) partition.wake()
    this.#sleeper.wake()
  }

  close(): void {
    this.#isClosed = true
    this.#client.close()
    this.#promoter.interrupt()
    this.#sleeper.wake()
  }

  lag(): MirrorLag {
    let [offsets, sinceMs] = [0, Number.POSITIVE_INFINITY]
    for (const { lag = 0, behindSinceMs = sinceMs } of this.#topics.partitions) {
      offsets += lag
      sinceMs = Math.min(sinceMs, behindSinceMs)
    }
    return { offsets, sinceMs: Number.isFinite(sinceMs) ? sinceMs : undefined }
  }

  status(): MirrorStatus {
    return { partitions: this.#topics.status, groups: this.#groups.status }
  }

  promote(request: PromotionRequest): Promise<Promotion> {
    return this.#promoter.promote(request)
  }

  previewPromotion(request: PromotionRequest): Promise<Promotion> {
    return this.#promoter.preview(request)
  }

  async #repeat(step: () => Promise<void>): Promise<void> {
    while (!this.#isClosed) {
      await step()
      if (!this.#isClosed) await this.#sleeper.sleep(TICK_MS)
    }
  }

  async #refreshTopics(): Promise<void> {
    const nowMs = this.#clock.monotonic()
    if (nowMs < this.#refreshAtMs && !(this.#isStale && this.#problem === undefined)) return
    const withConfigs = nowMs >= this.#configsAtMs
    this.#isStale = false
    if (withConfigs) {
      this.#configsAtMs = nowMs + TOPICS_MS
      this.#groups.forgetStored()
    }
    this.#refreshAtMs = this.#configsAtMs
    try {
      requireAvailable(this.#deps)
      await this.#topics.refresh(withConfigs)
      this.#problem = undefined
      this.#hasRefreshed = true
    } catch (error) {
      this.#problem = problemOf(error)
      if (withConfigs) this.#configsAtMs = 0
    }
    const problems = this.#problem === undefined ? this.#topics.problems : [this.#problem]
    if (problems.some(({ state }) => state === 'retrying'))
      this.#refreshAtMs = Math.min(this.#refreshAtMs, this.#clock.monotonic() + this.#backoff.next())
    else this.#backoff.reset()
    this.#tick()
  }

  async #copyGroups(): Promise<void> {
    const nowMs = this.#clock.monotonic()
    if (nowMs < this.#groupsAtMs || !this.#hasRefreshed || this.#problem !== undefined) return
    this.#groupsAtMs = nowMs + GROUPS_MS
    // Nothing is fetched during a refusal, so the lag would stand still.
    if (this.#host.refusal() !== undefined) await this.#topics.measure(this.#topics.partitions).catch(ignoreFailure)
    else await this.#groups.sync(this.#topics.copies)
  }

  #tick(): void {
    if (this.#isClosed) return
    const { partitions } = this.#topics
    this.#fetchers.assign(partitions)
    const refusal = this.#host.refusal()
    const problems = [
      ...(refusal === undefined ? [] : [{ state: 'retrying', reason: refusal } as const]),
      ...(this.#problem === undefined ? [] : [this.#problem]),
      ...this.#topics.problems,
      ...this.#groups.problems,
    ]
    const worst = problems.find(({ state }) => state !== 'retrying') ?? problems[0]
    if (worst !== undefined) this.#host.onHealth({ kind: worst.state === 'retrying' ? 'retry' : 'blocked', reason: worst.reason })
    else if (this.#hasRefreshed && partitions.every(({ status }) => status.state === 'copying')) this.#host.onHealth(undefined)
  }
}

export const requireAvailable = ({ context }: MirrorDeps): void => context.compatibility.require('kafkaMirror', 'A Kafka mirror')
