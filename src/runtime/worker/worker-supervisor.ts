// SPDX-License-Identifier: Apache-2.0
// Supervises a node's worker processes: starts them, restarts them with backoff, and stops them.

import { backoffMs } from '#base/async/backoff'
import type { Component } from '#base/component'
import { isPlatformError, messageOf, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Assignable, BalancerTarget, ConnectionBalancer } from './connection-balancer.ts'
import type { FromWorker, ToWorker } from './messages.ts'
import type { WorkerHandler } from './worker-process.ts'

/** A process that serves clients. */
export interface Worker<C> extends BalancerTarget<C> {
  send(message: ToWorker): void
  kill(): void
}

export interface WorkerSupervisorOptions<W> {
  readonly count: number
  /** The node is standalone. */
  readonly isAlone: boolean
  spawn(handler: WorkerHandler): W
  /** Sends the current configuration to a worker. */
  configure(number: number, worker: W): Promise<void>
  /** Reports to the cluster that the worker with this node id has exited. */
  deregister(node: number): Promise<void>
  /** Stops accepting connections. */
  close(): Promise<void>
  /** Receives the messages that the supervisor does not handle. */
  onMessage(message: FromWorker): void
}

/** Uptime after which an exit no longer counts as a crash loop. */
const STABLE_MS = 60_000
const RESTART_BACKOFF = { initialMs: 500, maxMs: 30_000 }
/** Below the node's own shutdown deadline of 9.5 s. */
const STOP_MS_MAX = 8_000

/** Restart delay after consecutive early exits. The first restart is immediate. */
export const restartDelayMs = (failures: number): number => (failures <= 1 ? 0 : backoffMs(RESTART_BACKOFF, failures - 2))

/** A worker's slot, which persists across restarts. */
interface Slot<W> {
  readonly number: number
  worker: W | undefined
  /** The worker's node id, once assigned. */
  node: number | undefined
  isServing: boolean
  startedMs: number
  failures: number
  timer: Timer | undefined
}

export class WorkerSupervisor<C extends Assignable, W extends Worker<C>> implements Component {
  readonly name = 'workers'
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #balancer: ConnectionBalancer<C>
  readonly #options: WorkerSupervisorOptions<W>
  readonly #slots: readonly Slot<W>[]
  /** Called when a worker becomes ready or exits. */
  #onChange: () => void = () => undefined
  #isStopping = false
  /** Pending `deregister` calls. */
  #deregistrations: Promise<unknown> = Promise.resolve()

  constructor(
    { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
    balancer: ConnectionBalancer<C>,
    options: WorkerSupervisorOptions<W>,
  ) {
    this.#clock = clock
    this.#logger = logger.scope('workers')
    this.#balancer = balancer
    this.#options = options
    this.#slots = Array.from({ length: options.count }, (_, at) => ({
      number: at + 1,
      worker: undefined,
      node: undefined,
      isServing: false,
      startedMs: 0,
      failures: 0,
      timer: undefined,
    }))
  }

  /** Ready workers by number. */
  get serving(): ReadonlyMap<number, W> {
    return new Map(this.#slots.flatMap(({ number, worker, isServing }) => (isServing && worker !== undefined ? [[number, worker]] : [])))
  }

  /** Resolves when every worker is ready or has failed once. Rejects if all failed. */
  async start(): Promise<void> {
    for (const slot of this.#slots) this.#spawn(slot)
    await this.#until(() => this.#isStopping || this.#slots.every(({ isServing, failures }) => isServing || failures > 0))
    if (this.#isStopping) throw new PlatformError(ERROR_CODES.stopping, 'the node is stopping')
    if (this.serving.size === 0) throw new PlatformError(ERROR_CODES.notReady, 'no worker could start: see the preceding log lines')
    this.#balancer.open()
  }

  interrupt(): void {
    this.#isStopping = true
    this.#onChange()
  }

  /** Shuts all workers down gracefully and in parallel. */
  async stop(): Promise<void> {
    this.#isStopping = true
    for (const { timer } of this.#slots) timer?.cancel()
    await this.#options.close()
    for (const { worker } of this.#slots) worker?.send({ kind: 'stop', isAlone: this.#options.isAlone })
    const timer = this.#clock.after(STOP_MS_MAX, () => {
      for (const { worker } of this.#slots) worker?.kill()
    })
    await this.#until(() => this.#slots.every(({ worker }) => worker === undefined))
    timer.cancel()
    await this.#deregistrations
  }

  async reload(): Promise<void> {
    for (const { number, worker } of this.#slots) if (worker !== undefined) await this.#options.configure(number, worker)
  }

  unready(): string | undefined {
    return this.serving.size === 0 ? 'no worker serves clients' : undefined
  }

  warnings(): readonly string[] {
    return this.#slots.filter(({ isServing }) => !isServing).map(({ number }) => `worker ${number} exited and is restarting`)
  }

  #spawn(slot: Slot<W>): void {
    slot.startedMs = this.#clock.monotonic()
    const worker = this.#options.spawn({
      onMessage: (message) => slot.worker !== undefined && this.#onMessage(slot, slot.worker, message),
      onExit: (how) => this.#onExit(slot, how),
    })
    slot.worker = worker
    void this.#options.configure(slot.number, worker)
  }

  #onMessage(slot: Slot<W>, worker: W, message: FromWorker): void {
    if (message.kind === 'entered') slot.node = message.node
    else if (message.kind === 'ready') {
      slot.isServing = true
      this.#balancer.add(worker)
      this.#onChange()
    } else if (message.kind === 'clients') {
      this.#balancer.taken(worker, message.taken)
      this.#balancer.left(worker, message.left)
    } else if (message.kind === 'identified') {
      const { id, remote } = message
      this.#balancer.find(worker, id)?.identified?.(remote, (isAdmitted) => worker.send({ kind: 'admission', id, isAdmitted }))
    } else this.#options.onMessage(message)
  }

  #onExit(slot: Slot<W>, how: string): void {
    const { number, worker, node, startedMs } = slot
    const wasStable = slot.isServing && this.#clock.monotonic() - startedMs >= STABLE_MS
    if (worker !== undefined) this.#balancer.remove(worker)
    slot.worker = undefined
    slot.node = undefined
    slot.isServing = false
    slot.failures = wasStable ? 0 : slot.failures + 1
    if (!this.#isStopping) {
      const waitMs = restartDelayMs(slot.failures)
      this.#logger.log('warn', 'a worker exited and will be restarted; its clients must reconnect', {
        worker: number,
        how,
        wait_ms: waitMs,
      })
      slot.timer = this.#clock.after(waitMs, () => this.#spawn(slot))
    }
    if (node !== undefined) this.#deregistrations = Promise.all([this.#deregistrations, this.#deregister(node)])
    this.#onChange()
  }

  async #deregister(node: number): Promise<void> {
    try {
      await this.#options.deregister(node)
    } catch (error) {
      // Failure detection will fence the worker instead.
      if (!isPlatformError(error)) throw error
      this.#logger.log('info', 'could not report a worker exit to the cluster', { node, reason: messageOf(error) })
    }
  }

  async #until(condition: () => boolean): Promise<void> {
    while (!condition())
      await new Promise<void>((resolve) => {
        this.#onChange = resolve
      })
  }
}
