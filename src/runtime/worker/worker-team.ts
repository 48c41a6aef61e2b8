// SPDX-License-Identifier: Apache-2.0
// Supervises a node's worker processes: starts them, restarts them with backoff, and stops them.
import type { Component } from '#base/component'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { backoffMs } from '#base/pace/backoff'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Dealer, Dealt, Taker } from './dealer.ts'
import type { FromWorker, ToWorker } from './messages.ts'
import type { WorkerFollower } from './worker-process.ts'

/** A process that serves clients. */
export interface Worker<C> extends Taker<C> {
  tell(message: ToWorker): void
  kill(): void
}

export interface WorkerTeamOptions<W> {
  readonly count: number
  /** The node is standalone. */
  readonly isAlone: boolean
  begin(follower: WorkerFollower): W
  /** Sends the current configuration to a worker. */
  configure(number: number, worker: W): Promise<void>
  /** Reports to the cluster that the worker with this node id has exited. */
  bury(node: number): Promise<void>
  /** Stops accepting connections. */
  close(): Promise<void>
  /** Receives the messages that the supervisor does not handle. */
  told(message: FromWorker): void
}

/** Uptime after which an exit no longer counts as a crash loop. */
const SOUND_MS = 60_000
const RESTART_BACKOFF = { initialMs: 500, maxMs: 30_000 }
/** Below the node's own shutdown deadline of 9.5 s. */
const STOP_MS_MAX = 8_000

/** Restart delay after consecutive early exits. The first restart is immediate. */
export const pauseMs = (failures: number): number => (failures <= 1 ? 0 : backoffMs(RESTART_BACKOFF, failures - 2))

/** A worker's slot, which persists across restarts. */
interface Post<W> {
  readonly number: number
  worker: W | undefined
  /** The worker's node id, once assigned. */
  node: number | undefined
  isServing: boolean
  beganMs: number
  failures: number
  timer: Timer | undefined
}

export class WorkerTeam<C extends Dealt, W extends Worker<C>> implements Component {
  readonly name = 'workers'
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #dealer: Dealer<C>
  readonly #options: WorkerTeamOptions<W>
  readonly #posts: readonly Post<W>[]
  /** Called when a worker becomes ready or exits. */
  #onChange: () => void = () => undefined
  #isStopping = false
  /** Pending `deregister` calls. */
  #burials: Promise<unknown> = Promise.resolve()

  constructor({ clock, logger }: { readonly clock: Clock; readonly logger: Logger }, dealer: Dealer<C>, options: WorkerTeamOptions<W>) {
    this.#clock = clock
    this.#logger = logger.scope('workers')
    this.#dealer = dealer
    this.#options = options
    this.#posts = Array.from({ length: options.count }, (_, at) => ({
      number: at + 1,
      worker: undefined,
      node: undefined,
      isServing: false,
      beganMs: 0,
      failures: 0,
      timer: undefined,
    }))
  }

  /** Ready workers by number. */
  get serving(): ReadonlyMap<number, W> {
    return new Map(this.#posts.flatMap(({ number, worker, isServing }) => (isServing && worker !== undefined ? [[number, worker]] : [])))
  }

  /** Resolves when every worker is ready or has failed once. Rejects if all failed. */
  async start(): Promise<void> {
    for (const post of this.#posts) this.#begin(post)
    await this.#until(() => this.#isStopping || this.#posts.every(({ isServing, failures }) => isServing || failures > 0))
    if (this.#isStopping) throw new PlatformError(ERROR_CODES.stopping, 'the node is stopping')
    if (this.serving.size === 0) throw new PlatformError(ERROR_CODES.notReady, 'no worker could start: see the preceding log lines')
    this.#dealer.open()
  }

  interrupt(): void {
    this.#isStopping = true
    this.#onChange()
  }

  /** Shuts all workers down gracefully and in parallel. */
  async stop(): Promise<void> {
    this.#isStopping = true
    for (const { timer } of this.#posts) timer?.cancel()
    await this.#options.close()
    for (const { worker } of this.#posts) worker?.tell({ kind: 'stop', isAlone: this.#options.isAlone })
    const timer = this.#clock.after(STOP_MS_MAX, () => {
      for (const { worker } of this.#posts) worker?.kill()
    })
    await this.#until(() => this.#posts.every(({ worker }) => worker === undefined))
    timer.cancel()
    await this.#burials
  }

  async reload(): Promise<void> {
    for (const { number, worker } of this.#posts) if (worker !== undefined) await this.#options.configure(number, worker)
  }

  unready(): string | undefined {
    return this.serving.size === 0 ? 'no worker serves clients' : undefined
  }

  warnings(): readonly string[] {
    return this.#posts.filter(({ isServing }) => !isServing).map(({ number }) => `worker ${number} exited and is restarting`)
  }

  #begin(post: Post<W>): void {
    post.beganMs = this.#clock.monotonic()
    const worker = this.#options.begin({
      told: (message) => post.worker !== undefined && this.#take(post, post.worker, message),
      ended: (how) => this.#end(post, how),
    })
    post.worker = worker
    void this.#options.configure(post.number, worker)
  }

  #take(post: Post<W>, worker: W, message: FromWorker): void {
    if (message.kind === 'entered') post.node = message.node
    else if (message.kind === 'ready') {
      post.isServing = true
      this.#dealer.add(worker)
      this.#onChange()
    } else if (message.kind === 'clients') {
      this.#dealer.taken(worker, message.taken)
      this.#dealer.left(worker, message.left)
    } else if (message.kind === 'identified') {
      const { id, remote } = message
      this.#dealer.find(worker, id)?.identified?.(remote, (isAdmitted) => worker.tell({ kind: 'admission', id, isAdmitted }))
    } else this.#options.told(message)
  }

  #end(post: Post<W>, how: string): void {
    const { number, worker, node, beganMs } = post
    const wasSound = post.isServing && this.#clock.monotonic() - beganMs >= SOUND_MS
    if (worker !== undefined) this.#dealer.remove(worker)
    post.worker = undefined
    post.node = undefined
    post.isServing = false
    post.failures = wasSound ? 0 : post.failures + 1
    if (!this.#isStopping) {
      const waitMs = pauseMs(post.failures)
      this.#logger.log('warn', 'a worker exited and will be restarted; its clients must reconnect', {
        worker: number,
        how,
        wait_ms: waitMs,
      })
      post.timer = this.#clock.after(waitMs, () => this.#begin(post))
    }
    if (node !== undefined) this.#burials = Promise.all([this.#burials, this.#bury(node)])
    this.#onChange()
  }

  async #bury(node: number): Promise<void> {
    try {
      await this.#options.bury(node)
    } catch (error) {
      // Failure detection will fence the worker instead.
      if (!isPlatformError(error)) throw error
      this.#logger.log('info', 'could not report a worker exit to the cluster', { node, reason: messageOf(error) })
    }
  }

  async #until(isSo: () => boolean): Promise<void> {
    while (!isSo())
      await new Promise<void>((resolve) => {
        this.#onChange = resolve
      })
  }
}
