// SPDX-License-Identifier: Apache-2.0
// Power loss at every disk and store operation (T19), while a segment log and a rocksdb log append, roll, index, delete topics, apply
// retention and restart. The Raft host, file logs and engine are real; the disk is simulated.
// Full tier only: it is an exhaustive sweep.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { loadConfig } from '#base/config/load'
import { isPlatformError, messageOf } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Ports } from '#base/port/ports'
import type { EngineService } from '#engine'
import { FileLogStore, MemoryLogStore, RaftHost } from '#raft'
import { composeEngine } from '../../../../roles/compose/engine.ts'
import { SimDisk } from '../../../sim/port/disk.ts'
import type { Survival } from '../../../sim/port/disk-inode.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { CrashKv } from '../crash-kv.ts'
import { batchOf, FakeMeta, ManualClock, recordsOf, settled } from '../engine-node.ts'

const SEED = 20_261_121
const SEGMENT_BYTES = 2500
const HOUR_MS = 3_600_000
/** One byte per stride is corrupted. The log store's own sweep covers every byte. */
const FLIP_STRIDE = 40
const ROUND_MS = 10 * HOUR_MS

type Step =
  | { readonly write: readonly string[]; readonly bytes?: number }
  | { readonly remove: string }
  | { readonly pass: number }
  | 'restart'

const FLUSH: Step = { pass: 50 }

/** Covers segment rolls, index writes, topic deletion, age retention that deletes files, and a clean shutdown. */
const HISTORY: readonly Step[] = [
  { write: ['a', 'b', 'c'] },
  FLUSH,
  { write: ['b'], bytes: 900 },
  { write: ['a', 'b'], bytes: 900 },
  FLUSH,
  { write: ['c', 'c'], bytes: 300 },
  { remove: 'b' },
  { write: ['b', 'a'], bytes: 700 },
  { write: ['d'], bytes: 900 },
  FLUSH,
  'restart',
  { write: ['a', 'd'], bytes: 700 },
  FLUSH,
  { pass: ROUND_MS / 2 },
  { write: ['a', 'b'], bytes: 700 },
  { write: ['c'], bytes: 1200 },
  FLUSH,
  { pass: ROUND_MS / 2 },
  { remove: 'b' },
  { write: ['c', 'a'] },
  { pass: ROUND_MS },
  { write: ['c', 'a'] },
]

const NO_GATE = (): undefined => undefined

/** One run of the node's process. */
class Incarnation {
  readonly clock: ManualClock
  readonly crashes: Error[] = []
  readonly engine: EngineService
  readonly #host: RaftHost

  constructor(disk: SimDisk, kv: CrashKv, clock: ManualClock) {
    this.clock = clock
    const logger = { log: () => {}, scope: () => logger }
    const ports = {
      clock,
      disk,
      kv,
      logger,
      random: new SimRandom(SEED),
      metrics: { counter: () => ({ add: () => {} }), gauge: () => {}, histogram: () => ({ observe: () => {} }) },
      probe: { reached: () => {}, fault: () => false },
      crash: (reason: Error) => void this.crashes.push(reason),
    } as unknown as Ports
    const store = (directory: string) => new FileLogStore(disk, clock, { directory, segmentBytes: SEGMENT_BYTES })
    const segments = store('segments')
    const stores = { durable: store('wal'), retained: segments, ephemeral: new MemoryLogStore() }
    this.#host = new RaftHost(ports, stores, { nodeId: 1, walBytesMax: 4 * SEGMENT_BYTES })
    const outcome = loadConfig({ settings: [] })
    assert.ok(outcome.kind === 'loaded')
    const { config } = outcome
    const retention = { ...config.engine.retention, maxAge: ROUND_MS - HOUR_MS, maxBytes: 0, checkInterval: ROUND_MS }
    const engine = { ...config.engine, stripes: 1, tailBytes: 0, scrubRate: 0, retention }
    this.engine = composeEngine(ports, { ...config, engine }, this.#host, new FakeMeta(), segments, undefined, undefined)
  }

  async start(): Promise<void> {
    await this.#host.start()
    await this.engine.start()
    this.engine.defaultTenant.setHoldSource(async () => {})
  }

  async stop(): Promise<void> {
    await this.engine.stop()
    await this.#host.stop()
  }
}

const LOGS = [
  { storage: 'rocksdb', log: 0 },
  { storage: 'segment', log: 2 },
] as const

/** A record that was given to a log. */
interface Sent {
  readonly log: number
  readonly position: number
  readonly topic: string
  readonly payload: string
  isAcknowledged: boolean
  /** 'maybe': the record's removal had started, or retention may have deleted it. */
  removed: 'no' | 'maybe' | 'yes'
}

/** The state at one possible point of power loss, and the outcomes allowed there. */
interface CrashPoint {
  readonly disk: SimDisk
  readonly kv: CrashKv
  readonly nowMs: number
  readonly sent: readonly Sent[]
}

/** Runs the history once, with a crash point for each disk or store operation: after it reaches the cache, and during its sync. */
async function play(): Promise<readonly CrashPoint[]> {
  const crashPoints: CrashPoint[] = []
  const clock = new ManualClock()
  const sent: Sent[] = []
  let incarnation: Incarnation | undefined
  const gate = (operation = 'write'): undefined => {
    if (operation === 'read') return
    for (const one of sent)
      if (one.removed === 'no' && one.position < (incarnation?.engine.defaultTenant.extent(one.log).first ?? 0)) one.removed = 'maybe'
    crashPoints.push({ disk: disk.clone({}), kv: kv.killed(NO_GATE), nowMs: clock.nowMs, sent: sent.map((one) => ({ ...one })) })
  }
  let disk = new SimDisk({ delay: gate })
  let kv = new CrashKv(gate)
  incarnation = new Incarnation(disk, kv, clock)
  await incarnation.start()
  for (const step of HISTORY) {
    if (step === 'restart') {
      await incarnation.stop()
      disk = disk.kill()
      kv = kv.killed(gate)
      incarnation = new Incarnation(disk, kv, clock)
      await incarnation.start()
    } else if ('write' in step) append(incarnation, sent, step.write, step.bytes ?? 20)
    else if ('remove' in step) await removeTopic(incarnation, sent, step.remove)
    else await clock.pass(step.pass)
    await settled()
  }
  gate()
  assert.deepEqual(incarnation.crashes, [])
  return crashPoints
}

function append({ engine }: Incarnation, sent: Sent[], topics: readonly string[], bytes: number): void {
  for (const { log } of LOGS) {
    const before = sent.filter((one) => one.log === log).length
    const records = topics.map((topic, at) => ({ topic, payload: `${before + at};`.padEnd(bytes, '.') }))
    const batch = records.map(
      ({ topic, payload }, at): Sent => ({ log, position: before + at, topic, payload, isAcknowledged: false, removed: 'no' }),
    )
    sent.push(...batch)
    engine.defaultTenant.append(log, batchOf(records), ({ kind }) => {
      for (const one of batch) one.isAcknowledged = kind === 'appended'
    })
  }
}

async function removeTopic({ engine }: Incarnation, sent: readonly Sent[], topic: string): Promise<void> {
  const pendingDeletion = sent.filter((one) => one.topic === topic && one.isAcknowledged)
  for (const one of pendingDeletion) if (one.removed === 'no') one.removed = 'maybe'
  for (const { storage } of LOGS) await engine.defaultTenant.removeTopic(storage, topic)
  for (const one of pendingDeletion) one.removed = 'yes'
}

async function readAll({ engine }: Incarnation, log: number, filter: string): Promise<readonly string[]> {
  const seen: string[] = []
  for (let from = 0; ; ) {
    const { batches, next, atEnd } = await engine.defaultTenant.read({ log, from, filters: [filter], bytesMax: 1500 })
    for (const { position, topic, payload } of recordsOf(batches)) seen.push(`${position} ${topic} ${payload}`)
    if (atEnd) return seen
    assert.ok(next > from)
    from = next
  }
}

/** Dumps the logs. Reads by `#`, by topic and by position must agree. */
async function dump(incarnation: Incarnation): Promise<ReadonlyMap<number, readonly string[]>> {
  const shown = new Map<number, readonly string[]>()
  for (const { log } of LOGS) {
    const all = await readAll(incarnation, log, '#')
    for (const topic of ['a', 'b', 'c', 'd'])
      assert.deepEqual(
        await readAll(incarnation, log, topic),
        all.filter((line) => line.split(' ')[1] === topic),
      )
    const { first, end } = incarnation.engine.defaultTenant.extent(log)
    const positions = Array.from({ length: end - first }, (_, at) => first + at)
    const fetched = recordsOf(await incarnation.engine.defaultTenant.fetch(log, positions))
    assert.deepEqual(
      fetched.map(({ position, topic, payload }) => `${position} ${topic} ${payload}`),
      all,
    )
    shown.set(log, all)
  }
  return shown
}

function verifyRecovery(shown: ReadonlyMap<number, readonly string[]>, sent: readonly Sent[], where: string): void {
  for (const { log, storage } of LOGS) {
    const lines = new Set(shown.get(log))
    for (const { position, topic, payload, isAcknowledged, removed } of sent.filter((one) => one.log === log)) {
      const isThere = lines.delete(`${position} ${topic} ${payload}`)
      const what = `${where}: record ${position} of ${topic} in the ${storage} log`
      if (removed === 'yes') assert.ok(!isThere, `${what} has come back`)
      if (removed === 'no' && isAcknowledged) assert.ok(isThere, `${what} is acknowledged and lost`)
    }
    assert.deepEqual([...lines], [], `${where}: nobody has sent this`)
  }
}

/** Recovers from the surviving state and verifies it. `isTwice`: restarts once more and continues. */
async function recover({ nowMs, sent }: CrashPoint, disk: SimDisk, kv: CrashKv, where: string, isTwice: boolean): Promise<void> {
  const clock = new ManualClock()
  clock.nowMs = nowMs
  const first = new Incarnation(disk, kv, clock)
  await first.start()
  await settled()
  const shown = await dump(first)
  verifyRecovery(shown, sent, where)
  assert.deepEqual(first.crashes, [], where)
  if (!isTwice) return
  const second = new Incarnation(disk.kill(), kv.killed(NO_GATE), clock)
  await second.start()
  await settled()
  assert.deepEqual(await dump(second), shown, `${where}: the second start shows something else`)
  for (const { log } of LOGS) {
    const { end } = second.engine.defaultTenant.extent(log)
    second.engine.defaultTenant.append(log, batchOf([{ topic: 'a', payload: 'later' }]), () => {})
    await settled()
    assert.equal((await readAll(second, log, 'a')).at(-1), `${end} a later`, where)
  }
  assert.deepEqual(second.crashes, [], where)
}

describe(`power loss at every operation of the engine (seed ${SEED})`, () => {
  it('T19: acknowledged records survive under every read plan, and removed ones stay removed', async () => {
    const random = new SimRandom(SEED)
    const crashPoints = await play()
    for (const [operation, crashPoint] of crashPoints.entries()) {
      const { unsyncedCount } = crashPoint.kv
      const { unsyncedChanges } = crashPoint.disk
      const which = random.range(0, Math.max(0, unsyncedChanges - 1))
      const some = (): number => random.range(0, unsyncedCount)
      const losses: readonly (readonly [string, Survival, number])[] = [
        ['nothing', () => true, unsyncedCount],
        ['everything', () => false, 0],
        ['the disk', () => false, unsyncedCount],
        ['the store', () => true, 0],
        [`change ${which}`, (change) => change !== which, some()],
        [`the changes from ${which} on`, (change) => change < which, some()],
      ]
      const tried = new Set<string>()
      for (const [name, survives, kept] of losses) {
        const what = Array.from({ length: unsyncedChanges }, (_, change) => (survives(change) ? change : '-'))
        if (tried.has(`${what} ${kept}`)) continue
        tried.add(`${what} ${kept}`)
        const where = `power lost at operation ${operation}, and ${name} with it`
        await recover(
          crashPoint,
          crashPoint.disk.clone({}).crashKeeping(survives),
          crashPoint.kv.crashed(kept, NO_GATE),
          where,
          name === 'everything',
        )
      }
      await recover(
        crashPoint,
        crashPoint.disk.clone({}).crash(random, 'some'),
        crashPoint.kv.crashed(some(), NO_GATE),
        `torn at operation ${operation}`,
        true,
      )
    }
    assert.ok(crashPoints.length > 80, `${crashPoints.length} operations to interrupt`)
    const files = crashPoints.at(-1)?.disk.paths() ?? []
    const oldest = files.find((path) => /^segments.*log$/.test(path))
    assert.ok(Number(oldest?.replace(/\D/g, '')) > 2 * SEGMENT_BYTES, `files were begun, and the first ones freed: ${oldest}`)
  })

  it('T20: a flipped bit in any file fails startup or the read, or is repaired: data is never wrong or silently missing', async () => {
    const crashPoints = await play()
    const filesAt = ({ disk }: CrashPoint): number => disk.paths().filter((path) => /^segments.*log$/.test(path)).length
    const filesMax = Math.max(...crashPoints.map(filesAt))
    const { disk, kv, nowMs } = crashPoints.findLast((crashPoint) => filesAt(crashPoint) === filesMax) as CrashPoint
    const clock = new ManualClock()
    clock.nowMs = nowMs
    const whole = new Incarnation(disk.clone({}), kv.killed(NO_GATE), clock)
    await whole.start()
    const expected = await dump(whole)
    const outcomes = { refused: 0, hidden: 0, whole: 0 }
    let flip = 0
    for (const path of disk.paths())
      for (let offset = 0; offset < disk.bytes(path).length; offset += FLIP_STRIDE, flip++) {
        const corrupted = disk.clone({})
        corrupted.damage(path, offset + (flip % FLIP_STRIDE), 1 << (flip % 8))
        const incarnation = new Incarnation(corrupted, kv.killed(NO_GATE), clock)
        outcomes[await outcomeOf(incarnation, expected, `${path} near ${offset}`)]++
      }
    assert.ok(outcomes.refused > 0 && outcomes.hidden > 0, JSON.stringify(outcomes))
  })
})

/** 'hidden': some reads are refused. */
async function outcomeOf(
  incarnation: Incarnation,
  expected: ReadonlyMap<number, readonly string[]>,
  where: string,
): Promise<'refused' | 'hidden' | 'whole'> {
  try {
    await incarnation.start()
  } catch (error) {
    assert.ok(isPlatformError(error, ERROR_CODES.dataDamaged), `${where}: ${messageOf(error)}`)
    return 'refused'
  }
  let isHidden = false
  for (const { log } of LOGS)
    for (const filter of ['#', 'a'])
      try {
        const right = (expected.get(log) ?? []).filter((line) => filter === '#' || line.split(' ')[1] === filter)
        assert.deepEqual(await readAll(incarnation, log, filter), right, where)
      } catch (error) {
        if (!isPlatformError(error, ERROR_CODES.dataDamaged)) throw error
        isHidden = true
      }
  assert.deepEqual(incarnation.crashes, [], where)
  return isHidden ? 'hidden' : 'whole'
}
