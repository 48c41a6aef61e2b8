// SPDX-License-Identifier: Apache-2.0
// A real standalone node in this process, whose clock can skip ahead. Its files, RocksDB store and sockets are the production ones.
import assert from 'node:assert/strict'
import { readFileSync, writevSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { must } from '#base/assert'
import { Heap } from '#base/collection/heap'
import { buildConfig } from '#base/config/schema'
import type { Timer } from '#base/port/clock'
import { EngineService } from '#engine'
import { NodeClock, RocksdbKv } from '#runtime'
import { readConfig } from '../../../roles/configuration/configuration.ts'
import { CrashPath } from '../../../roles/crash-path.ts'
import { Node } from '../../../roles/node.ts'
import { runNode } from '../../../roles/run-node.ts'

const SEGMENT_KEY = 'engine.segment_bytes'

interface Pending {
  readonly dueMs: number
  fire: (() => void) | undefined
}

/** Runs in real time from `startMs`, plus the time that it has skipped. */
export class SkippingClock {
  readonly #timers = new Heap<Pending>((a, b) => a.dueMs < b.dueMs)
  readonly #originMs: number
  #skippedMs = 0

  constructor(startMs: number) {
    this.#originMs = startMs - performance.now()
    setInterval(() => this.#fireDue(), 1)
  }

  readonly monotonic = (): number => performance.now() + this.#skippedMs

  readonly realtime = (): number => Math.floor(this.#originMs + this.monotonic())

  readonly after = (delayMs: number, fire: () => void): Timer => {
    const pending: Pending = { dueMs: this.monotonic() + delayMs, fire }
    this.#timers.push(pending)
    return { cancel: () => Object.assign(pending, { fire: undefined }) }
  }

  skipTo(monotonicMs: number): void {
    this.#skippedMs += Math.max(0, monotonicMs - this.monotonic())
    this.#fireDue()
  }

  #fireDue(): void {
    const nowMs = this.monotonic()
    while ((this.#timers.peek()?.dueMs ?? Number.POSITIVE_INFINITY) <= nowMs) this.#timers.pop()?.fire?.()
  }
}

/** `segmentBytes` may be below the minimum of `engine.segment_bytes`. SIGTERM stops the node, and ends the process. */
export async function startAccelerated(clock: SkippingClock, settings: readonly string[], segmentBytes?: number): Promise<EngineService> {
  replaceClock(clock)
  await skipDiskWaits()
  const read = () => readConfig({ file: undefined, settings }, { environment: {}, readFile: readFileSync })
  const loaded = read()
  assert.ok(loaded.kind === 'loaded', JSON.stringify(loaded))
  const values = new Map(loaded.settings)
  if (segmentBytes !== undefined) values.set(SEGMENT_KEY, { ...must(values.get(SEGMENT_KEY), 'the key exists'), value: segmentBytes })
  const config = buildConfig((path) => values.get(path)?.value)
  let engine: EngineService | undefined
  const { start } = Node.prototype
  Node.prototype.start = function (components) {
    engine = components.find((component) => component instanceof EngineService)
    return start.call(this, components)
  }
  const say = console.error
  const crashPath = new CrashPath({ say, after: (ms, fire) => setTimeout(fire, ms), exit: process.exit, kill: () => process.abort() })
  const crash = (reason: unknown): void => crashPath.crash(reason, 1)
  const ports = { crashPath, crash, say, readAgain: async () => read(), warnings: [], onReady: undefined, worker: undefined }
  await runNode({ ...loaded, settings: values, config }, ports)
  return engine ?? assert.fail('the node has no engine')
}

/** RocksDB works in real time, so its deadlines keep the real clock. */
function replaceClock(clock: SkippingClock): void {
  const methodsOf = ({ monotonic, realtime, after }: SkippingClock | NodeClock) => ({ monotonic, realtime, after })
  const real = Object.assign(new NodeClock(), methodsOf(NodeClock.prototype))
  Object.assign(NodeClock.prototype, methodsOf(clock))
  const openStore = RocksdbKv.open
  RocksdbKv.open = (directory, options) => openStore(directory, { ...options, clock: real })
}

/** The files get the same bytes without fsyncs and without the thread pool. */
async function skipDiskWaits(): Promise<void> {
  const handle = await open(process.execPath)
  Object.assign(Object.getPrototypeOf(handle), {
    sync: async () => {},
    datasync: async () => {},
    async writev(this: FileHandle, buffers: Buffer[], position: number) {
      return { bytesWritten: writevSync(this.fd, buffers, position), buffers }
    },
  })
  await handle.close()
}
