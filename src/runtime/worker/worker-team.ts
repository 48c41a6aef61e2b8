// SPDX-License-Identifier: Apache-2.0
// The workers of a node: started with it, started again when they end, and stopped with it.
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
  /** Ends it at once. */
  kill(): void
}

export interface WorkerTeamOptions<W> {
  readonly count: number
  /** The node is the only one. */
  readonly isAlone: boolean
  /** Starts a process. */
  begin(follower: WorkerFollower): W
  /** Gives a worker the configuration of now. */
  configure(number: number, worker: W): Promise<void>
  /** Tells the cluster that the process which had this id has ended. */
  bury(node: number): Promise<void>
  /** Takes no more connections. */
  close(): Promise<void>
  /** Is told what the team has no use for. */
  told(message: FromWorker): void
}

/** A worker that has served for so long did not end because of how it was started. */
const SOUND_MS = 60_000
const RESTART_BACKOFF = { initialMs: 500, maxMs: 30_000 }
/** The node ends after 9.5 s. */
const STOP_MS_MAX = 8_000

/** How long a worker stays away that has ended so many times in a row soon after its start. Once may be an accident. */
export const pauseMs = (failures: number): number => (failures <= 1 ? 0 : backoffMs(RESTART_BACKOFF, failures - 2))

/** The place of a worker, which its successors take over. */
interface Post<W> {
  readonly number: number
  worker: W | undefined
  /** Its id in the cluster, once it has one. */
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
  /** Called when a worker serves, or has ended. */
  #onChange: () => void = () => undefined
  #isStopping = false
  /** Those that ended are being buried. */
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

  /** Those that serve, by number. */
  get serving(): ReadonlyMap<number, W> {
    return new Map(this.#posts.flatMap(({ number, worker, isServing }) => (isServing && worker !== undefined ? [[number, worker]] : [])))
  }

  /** Resolves when each worker serves, or has failed once. Rejects when all have failed. */
  async start(): Promise<void> {
    for (const post of this.#posts) this.#begin(post)
    await this.#until(() => this.#isStopping || this.#posts.every(({ isServing, failures }) => isServing || failures > 0))
    if (this.#isStopping) throw new PlatformError(ERROR_CODES.stopping, 'the node stops')
    if (this.serving.size === 0) throw new PlatformError(ERROR_CODES.notReady, 'no worker could start: the lines before this one say why')
    this.#dealer.open()
  }

  interrupt(): void {
    this.#isStopping = true
    this.#onChange()
  }

  /** The workers say goodbye to their clients, all at the same time. */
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
    return this.#posts.filter(({ isServing }) => !isServing).map(({ number }) => `worker ${number} has ended, and is started again`)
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
      this.#logger.log('warn', 'a worker has ended: its clients connect anew, and it is started again', {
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
      // The others notice that it is silent.
      if (!isPlatformError(error)) throw error
      this.#logger.log('info', 'the cluster could not be told that a worker has ended', { node, reason: messageOf(error) })
    }
  }

  async #until(isSo: () => boolean): Promise<void> {
    while (!isSo())
      await new Promise<void>((resolve) => {
        this.#onChange = resolve
      })
  }
}
