// SPDX-License-Identifier: Apache-2.0
// Resolves pointers for all readers of a node. Payloads are cached in memory only, and checked against their pointer's CRC at each use.
import { must } from '#base/assert'
import { Semaphore } from '#base/async/semaphore'
import { untilAborted } from '#base/async/until-aborted'
import { crc32c } from '#base/binary/crc32c'
import { unpinned } from '#base/binary/unpinned'
import { groupBy } from '#base/collection/group-by'
import { IdleKeys } from '#base/collection/idle-keys'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Counter } from '#base/port/metrics'
import type { Ports } from '#base/port/ports'
import type { ByteRange } from '#contract/client/pack-store'
import { type IntakeObject, intakeNameOf, type Pointer, pointersIn, withPayloads } from '#contract/record/external-record'
import type { RecordBatch } from '#contract/record/record-batch'
import { Lru } from '../archive/pack/cache/lru.ts'
import type { Payloads } from '../log/read/payloads.ts'
import { type Extents, mergeExtents, sliceOf } from './extents.ts'
import type { ExternalStores } from './external-stores.ts'
import { IntakeReader } from './intake-reader.ts'

const MIB = 1024 * 1024
const CACHE_BYTES_MAX = 128 * MIB
/** The estimated memory overhead of a cached extent. */
const EXTENT_OVERHEAD_BYTES = 256
/** The calls that may wait for one archive, and their payloads. Further calls queue without taking memory. */
const CALLS = { countMax: 1024, bytesMax: 64 * MIB } as const
/** A failure expires, because nobody may read from the archive again. */
const FAILURE_TTL_MS = 60_000

type Stores = Pick<ExternalStores, 'withId' | 'verified'>
type ResolverPorts = Pick<Ports, 'clock' | 'logger' | 'metrics' | 'probe'>

/** Consecutive pointers into one object. */
interface Run {
  readonly archive: number
  readonly name: string
  readonly pointers: Pointer[]
  payloads: readonly Buffer[] | undefined
}

interface Lane {
  readonly calls: Semaphore
  readonly reader: IntakeReader
  failure: { readonly reason: string; readonly atMs: number } | undefined
}

export class PayloadResolver implements Payloads {
  readonly #ports: ResolverPorts
  readonly #stores: Stores
  /** By `keyOf` the object. */
  readonly #cache: Lru<string, Extents>
  readonly #idle: IdleKeys<string>
  /** By archive id. */
  readonly #lanes = new Map<number, Lane>()
  readonly #calls = new Set<AbortController>()
  readonly #requests: Counter
  readonly #readBytes: Counter
  #isStopped = false

  constructor(ports: ResolverPorts, stores: Stores, cacheBytesMax = CACHE_BYTES_MAX) {
    const { metrics } = ports
    this.#ports = ports
    this.#stores = stores
    this.#cache = new Lru(cacheBytesMax, sizeOf, (_, key) => this.#idle.forget(key))
    this.#idle = new IdleKeys(ports.clock, (key) => this.#cache.delete(key))
    this.#requests = metrics.counter('robustmq_external_reads_total', 'Ranges read from intake objects.')
    this.#readBytes = metrics.counter('robustmq_external_read_bytes_total', 'Bytes read from intake objects.')
    metrics.gauge('robustmq_external_cache_bytes', 'Memory of the cached payloads of external topics.', () => this.#cache.weight)
  }

  /** Caches an object that this node has uploaded. `bytes` must not change afterwards. */
  remember(object: IntakeObject, bytes: Buffer): void {
    this.#keep(keyOf(object.archive, intakeNameOf(object)), [{ offset: 0, bytes: unpinned(bytes) }])
  }

  cached(batch: RecordBatch): RecordBatch | undefined {
    if (!batch.hasPointers) return batch
    const runs = this.#runsOf(batch)
    if (runs.some(({ payloads }) => payloads === undefined)) return undefined
    this.#ports.probe.reached('engine.external.cached')
    return resolved(batch, runs)
  }

  /** `signal` withdraws a call that is still queued. One that has started completes, and fills the cache. */
  async resolve(batches: readonly RecordBatch[], signal?: AbortSignal): Promise<RecordBatch[]> {
    const runs = batches.map((batch) => this.#runsOf(batch))
    const missing = runs.flat().filter(({ payloads }) => payloads === undefined)
    const byArchive = [...groupBy(missing, ({ archive }) => archive)]
    await Promise.all(byArchive.map(([archive, ofArchive]) => this.#load(this.#laneOf(archive), ofArchive, signal)))
    return batches.map((batch, at) => resolved(batch, runs[at] as Run[]))
  }

  warnings(): readonly string[] {
    return [...this.#lanes.values()].flatMap((lane) =>
      this.#isFailing(lane) ? [`readers of external topics wait: ${lane.failure?.reason}`] : [],
    )
  }

  stop(): void {
    this.#isStopped = true
    for (const call of this.#calls) call.abort(stopping())
  }

  #keep(key: string, extents: Extents): void {
    this.#idle.touch(key)
    this.#cache.set(key, extents)
  }

  #extentsOf(key: string): Extents {
    const extents = this.#cache.get(key)
    if (extents !== undefined) this.#idle.touch(key)
    return extents ?? []
  }

  /** Has the payloads of the runs that are cached. */
  #runsOf(batch: RecordBatch): readonly Run[] {
    const runs: Run[] = []
    let last: IntakeObject | undefined
    for (const pointer of pointersIn(batch)) {
      const { object } = pointer
      if (object.stamp === last?.stamp && object.epoch === last.epoch) runs.at(-1)?.pointers.push(pointer)
      else runs.push({ archive: object.archive, name: intakeNameOf(object), pointers: [pointer], payloads: undefined })
      last = object
    }
    for (const run of runs) run.payloads = this.#payloadsIn(this.#extentsOf(keyOf(run.archive, run.name)), run)
    return runs
  }

  /** Undefined if a payload is absent or corrupt. Corrupt bytes leave the cache, so that the next read asks the store. */
  #payloadsIn(extents: Extents, { archive, name, pointers }: Run): readonly Buffer[] | undefined {
    const payloads = pointers.map((pointer) => sliceOf(extents, pointer))
    if (!payloads.every((payload) => payload !== undefined)) return undefined
    if (payloads.every((payload, at) => crc32c(payload) === pointers[at]?.crc)) return payloads
    this.#cache.delete(keyOf(archive, name))
    return undefined
  }

  /** Sets the payloads of runs in one archive. */
  async #load(lane: Lane, runs: readonly Run[], signal: AbortSignal | undefined): Promise<void> {
    if (this.#isStopped) throw stopping()
    const call = new AbortController()
    const bytes = runs.reduce((sum, { pointers }) => pointers.reduce((ofRun, { length }) => ofRun + length, sum), 0)
    const loadAll = async (): Promise<void> => {
      await Promise.all(runs.map((run) => this.#loadRun(lane, run)))
    }
    this.#calls.add(call)
    try {
      await untilAborted(call.signal, lane.calls.run(loadAll, { bytes, ...(signal && { signal }) }))
    } finally {
      this.#calls.delete(call)
    }
  }

  async #loadRun(lane: Lane, run: Run): Promise<void> {
    const extents = await lane.reader.read(run.name, run.pointers).catch((error: unknown) => {
      throw this.#translate(lane, error)
    })
    // Copied, or a call would hold the gaps between the ranges of all its objects until the last one has arrived.
    run.payloads = this.#payloadsIn(extents, run)?.map((payload) => Buffer.from(payload))
    if (run.payloads !== undefined) return
    const archive = this.#stores.withId(run.archive).name
    throw new PlatformError(ERROR_CODES.dataDamaged, `archive '${archive}': a payload in ${run.name} does not match its CRC`)
  }

  #laneOf(archive: number): Lane {
    const known = this.#lanes.get(archive)
    if (known !== undefined) return known
    const cached = (name: string): Extents => this.#extentsOf(keyOf(archive, name))
    const fetch = async (name: string, ranges: readonly ByteRange[]): Promise<Extents> => {
      const extents = await this.#fetch(archive, name, ranges)
      this.#keep(keyOf(archive, name), mergeExtents(cached(name), extents))
      if (lane.failure !== undefined) this.#ports.logger.log('info', 'external payloads are readable again')
      lane.failure = undefined
      return extents
    }
    const calls = new Semaphore(CALLS.countMax, { bytesMax: CALLS.bytesMax })
    const lane: Lane = { calls, reader: new IntakeReader(this.#ports.clock, { cached, fetch }), failure: undefined }
    this.#lanes.set(archive, lane)
    return lane
  }

  async #fetch(archive: number, name: string, ranges: readonly ByteRange[]): Promise<Extents> {
    const { store, name: archiveName } = this.#stores.withId(archive)
    this.#requests.add(ranges.length)
    const buffers = await store.read(name, ranges).catch(async (error: unknown) => {
      // A node that is configured with another store finds nothing there, which is not corruption.
      if (isPlatformError(error, ERROR_CODES.notFound)) await this.#stores.verified(archiveName)
      throw error
    })
    this.#ports.probe.reached('engine.external.fetched')
    for (const { length } of ranges) this.#readBytes.add(length)
    return ranges.map(({ offset }, at) => ({ offset, bytes: unpinned(buffers[at] as Buffer) }))
  }

  /** Converts an error of the store into one of `resolve`. */
  #translate(lane: Lane, error: unknown): unknown {
    if (!isPlatformError(error) || error.code === ERROR_CODES.dataDamaged) return error
    if (error.code === ERROR_CODES.notFound) return new PlatformError(ERROR_CODES.dataDamaged, error.message, { cause: error })
    return this.#isStopped ? stopping() : this.#onFailed(lane, error.message)
  }

  #onFailed(lane: Lane, reason: string): PlatformError {
    const { clock, logger, probe } = this.#ports
    probe.reached('engine.external.read-failed')
    if (!this.#isFailing(lane)) logger.log('warn', 'cannot read external payloads', { reason })
    lane.failure = { reason, atMs: clock.monotonic() }
    return new PlatformError(ERROR_CODES.notReady, reason)
  }

  #isFailing({ failure }: Lane): boolean {
    return failure !== undefined && this.#ports.clock.monotonic() - failure.atMs < FAILURE_TTL_MS
  }
}

const keyOf = (archive: number, name: string): string => `${archive} ${name}`

const sizeOf = (extents: Extents): number => extents.reduce((sum, { bytes }) => sum + bytes.length + EXTENT_OVERHEAD_BYTES, 0)

const stopping = (): PlatformError => new PlatformError(ERROR_CODES.stopping, 'the engine of this node is stopping')

function resolved(batch: RecordBatch, runs: readonly Run[]): RecordBatch {
  if (!batch.hasPointers) return batch
  const payloads = runs.flatMap((run) => must(run.payloads, 'every run is loaded'))
  return withPayloads(batch, payloads)
}
