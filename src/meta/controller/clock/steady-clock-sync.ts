// SPDX-License-Identifier: Apache-2.0
// Keeps the nodes' timer clocks equal, so that a delay that one node starts ends on time at another. Nodes adopt the metadata leader's
// clock. The leader adopts a clock that has run for longer than its own, so a restarted leader does not impose its wall time.
//
//   request, reply := version-u8 time-ms-u64 age-ms-u64
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { ignoreFailure, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import { FieldReader } from '../../codec/field-reader.ts'
import { FieldWriter } from '../../codec/field-writer.ts'
import type { ClockSyncView } from './clock-sync.ts'
import type { ClusterClock } from './cluster-clock.ts'
import { DRIFT_MS_MAX, type SteadyClock } from './steady-clock.ts'

const SERVICE = 'TimerClock'
const METHOD = 'sync'
const VERSION = 1
const INTERVAL_MS = 2_000
const RPC_TIMEOUT_MS = 1_000

interface Reading {
  readonly timeMs: number
  /** Time since the clock was set from an agreed wall time, on whichever node. */
  readonly ageMs: number
}

type LeaderView = Pick<ClockSyncView, 'self' | 'leader'>

interface ClockOwner {
  readonly clock: SteadyClock
  start(): Promise<void>
}

export class SteadyClockSync implements Component {
  readonly name = 'timer-clock'
  readonly #wall: ClusterClock
  readonly #owner: ClockOwner
  readonly #client: Pick<RpcClient, 'unary'>
  readonly #view: LeaderView
  readonly #rounds: PeriodicTask
  /** The clock's time at age 0. Undefined while it rests on this machine's unconfirmed wall time. */
  #originMs: number | undefined

  constructor(wall: ClusterClock, owner: ClockOwner, rpc: { server: RpcServer; client: Pick<RpcClient, 'unary'> }, view: LeaderView) {
    this.#wall = wall
    this.#owner = owner
    this.#client = rpc.client
    this.#view = view
    this.#rounds = new PeriodicTask(wall, INTERVAL_MS, () => this.#sync())
    owner.clock.isProvisional = true
    rpc.server.register(SERVICE, { unary: new Map([[METHOD, async (request) => this.#answer(decode(request))]]), serverStream: new Map() })
  }

  async start(): Promise<void> {
    await this.#owner.start()
    this.#rounds.start()
    await this.#sync()
  }

  async stop(): Promise<void> {
    this.#rounds.stop()
  }

  #answer(other: Reading): Buffer {
    if (this.#rounds.isRunning && other.ageMs > this.#read().ageMs + DRIFT_MS_MAX) this.#adopt(other, 0)
    if (this.#originMs === undefined) throw new PlatformError(ERROR_CODES.notReady, 'the timer clock of this node is not set yet; retry')
    return encode(this.#read())
  }

  /** If the call fails, the clock runs on by itself. */
  async #sync(): Promise<void> {
    const { clock } = this.#owner
    if (this.#originMs === undefined && this.#wall.isAgreed) {
      clock.setFromWallClock()
      this.#adopt(this.#read(), 0)
    }
    const leader = this.#view.leader()
    if (leader === 0 || leader === this.#view.self) return
    const sentMs = this.#wall.monotonic()
    const reply = await this.#client.unary(leader, `${SERVICE}/${METHOD}`, encode(this.#read()), RPC_TIMEOUT_MS).catch(ignoreFailure)
    if (reply !== undefined) this.#adopt(decode(reply), Math.ceil(this.#wall.monotonic() - sentMs))
  }

  #read(): Reading {
    const timeMs = this.#owner.clock.now()
    return { timeMs, ageMs: Math.max(0, timeMs - (this.#originMs ?? timeMs)) }
  }

  /** The reading is up to `delayMs` old. A clock within that range is left alone, so that latency causes no jitter. */
  #adopt({ timeMs, ageMs }: Reading, delayMs: number): void {
    const { clock } = this.#owner
    const ownMs = clock.now()
    if (ownMs < timeMs) clock.set(timeMs)
    else if (ownMs > timeMs + delayMs) clock.set(timeMs + delayMs)
    this.#originMs = timeMs - ageMs
    clock.isProvisional = false
  }
}

const encode = ({ timeMs, ageMs }: Reading): Buffer => new FieldWriter(VERSION).uint64(timeMs).uint64(ageMs).take()

function decode(bytes: Buffer): Reading {
  const reader = new FieldReader(bytes, VERSION, 'a reading of the timer clock')
  const reading = { timeMs: reader.uint64(), ageMs: reader.uint64() }
  reader.end()
  return reading
}
