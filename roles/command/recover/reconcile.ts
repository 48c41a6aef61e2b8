// SPDX-License-Identifier: Apache-2.0
// Makes a sole survivor's Raft groups consistent with each other (D-071). Every entry that the survivor has counts as committed. Logs
// without a full replica restart empty, and metadata positions are clamped to the end of their log.
import { bootstrapGroups, logDirectories, type RestoredGroup } from '#backup'
import { pagesOf } from '#base/collection/kv-pages'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvPair } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import { rewindProgress } from '#connector'
import { kindOfLog, RESTORED_INDEX, SurvivingLog } from '#engine'
import { createMetaMachine, META_RANGE, MetaObjectCounter, RestoredMeta, rewindMeta } from '#meta'
import { type Entry, FileLogStore, type LogStore, type RecoveredGroup } from '#raft'
import { WAL_DIRECTORY } from '../../compose/node.ts'
import { GROUP } from '../../wiring/group-ids.ts'
import { directoryOfLog } from '../log-directory.ts'
import type { LogOutcome, SurvivorReport } from './report.ts'

const READ_BYTES = 4 * 1024 * 1024

type ReconcilePorts = Pick<Ports, 'disk' | 'clock' | 'kv'>

interface FoundLog {
  readonly replica: SurvivingLog
  readonly directory: string
  readonly topic: string | undefined
  copy: LogOutcome['copy']
  /** The highest position that the metadata knows of. */
  knownEnd: number
}

/** `survivor`: the id that the node had in the old cluster. Rejects with dataDamaged when it lacks the metadata. */
export async function reconcile(ports: ReconcilePorts, config: Config, survivor: number): Promise<SurvivorReport> {
  const restarted = await replayMeta(ports, config)
  const meta = new RestoredMeta(config.nodeId, GROUP)
  await rewriteMeta(ports, (pair) => meta.take(pair)?.value)
  await ports.kv.write(meta.extraPairs(), { sync: false })

  const logs = expectedLogs(ports, config, meta, survivor)
  for (const directory of await logDirectories(ports.disk)) await inspectLogs(ports, directory, logs)
  for (const [log, { replica, directory, copy }] of logs) {
    await (copy === 'full' ? replica.keep() : replica.reset())
    if (copy !== 'full') restarted.push({ group: GROUP.log + log, applied: RESTORED_INDEX, directory })
  }

  const census = new MetaObjectCounter()
  const clamp = (log: number, position: number): number => {
    const found = logs.get(log)
    if (found === undefined) return position
    found.knownEnd = Math.max(found.knownEnd, position)
    return Math.min(position, found.replica.end)
  }
  await rewriteMeta(ports, (pair) => {
    census.count(pair)
    return rewindMeta(pair, clamp, rewindProgress)
  })
  await ports.kv.write([], { sync: true })
  await bootstrapGroups(ports, config.nodeId, restarted)
  const outcomes = [...logs].map(([log, { topic, copy, knownEnd, replica }]) => ({
    log,
    topic,
    copy,
    knownEnd,
    end: replica.end,
    newestMs: replica.newestMs,
  }))
  return { counts: census.result(), logs: outcomes }
}

/** Applies all entries of the metadata and drops its Raft logs, so that nodes that join later get the rewritten state as a snapshot. */
export function replayMeta(ports: ReconcilePorts, { meta }: Config): Promise<RestoredGroup[]> {
  const kinds = [
    ['metadata', 1],
    ['offset', meta.offsetGroups],
    ['data', meta.dataGroups],
  ] as const
  return withLogStore(ports, WAL_DIRECTORY, async (store, groups) => {
    const replayed: RestoredGroup[] = []
    for (const [kind, count] of kinds)
      for (let ordinal = 0; ordinal < count; ordinal++) {
        const group = GROUP[kind] + ordinal
        const machine = createMetaMachine(kind, group, ordinal, count, ports.kv)
        const applied = await machine.open()
        const recovered = groups.find((one) => one.group === group)
        if (recovered === undefined || !continues(recovered, applied)) throw mismatch(group)
        for await (const entries of entriesAfter(store, recovered, applied)) await machine.apply(entries)
        replayed.push({ group, applied: await machine.persist(), directory: WAL_DIRECTORY })
        await drop(store, group)
      }
    return replayed
  })
}

/** The stored stripes and the logs of the catalogue. */
function expectedLogs({ kv }: ReconcilePorts, { engine }: Config, meta: RestoredMeta, survivor: number): ReadonlyMap<number, FoundLog> {
  const stripes: number[] = []
  while (kindOfLog(stripes.length, engine.stripes, undefined) !== undefined) stripes.push(stripes.length)
  if (stripes.some((log) => meta.logs.has(log)))
    throw new PlatformError(
      ERROR_CODES.configInvalid,
      `engine.stripes = ${engine.stripes}, but the cluster had fewer: set what its engines had`,
    )
  const logs = new Map<number, FoundLog>()
  for (const log of [...stripes, ...meta.logs.keys()]) {
    const entry = meta.logs.get(log)
    const kind = kindOfLog(log, engine.stripes, entry)
    if (kind === undefined || kind.storage === 'memory') continue
    const replica = new SurvivingLog(kv, log, kind.storage === 'segment', survivor)
    logs.set(log, {
      replica,
      directory: directoryOfLog(log, kind),
      topic: kind.isStripe ? undefined : entry?.topic,
      copy: 'none',
      knownEnd: 0,
    })
  }
  return logs
}

/** Finds the end of each log in a directory, and drops the Raft logs of partial replicas. */
function inspectLogs(ports: ReconcilePorts, directory: string, logs: ReadonlyMap<number, FoundLog>): Promise<void> {
  return withLogStore(ports, directory, async (store, groups) => {
    for (const recovered of groups) {
      const found = logs.get(recovered.group - GROUP.log)
      if (found === undefined) continue
      const applied = await found.replica.open()
      if (!continues(recovered, applied)) throw mismatch(recovered.group)
      for await (const entries of entriesAfter(store, recovered, applied)) found.replica.preview(entries)
      found.copy = found.replica.isPartial ? 'partial' : 'full'
      if (found.copy === 'partial') await drop(store, recovered.group)
    }
  })
}

/** A pair for which `newValue` returns undefined is deleted. */
async function rewriteMeta({ kv }: ReconcilePorts, newValue: (pair: KvPair) => Buffer | undefined): Promise<void> {
  const view = kv.iterate(META_RANGE)
  try {
    for await (const page of pagesOf(view)) {
      const changes = page.flatMap((pair) => {
        const value = newValue(pair)
        return value?.equals(pair.value) === true ? [] : [{ key: pair.key, value }]
      })
      await kv.write(changes, { sync: false })
    }
  } finally {
    await view.close()
  }
}

async function withLogStore<Result>(
  { disk, clock }: ReconcilePorts,
  directory: string,
  use: (store: LogStore, groups: readonly RecoveredGroup[]) => Promise<Result>,
): Promise<Result> {
  const store = new FileLogStore(disk, clock, { directory })
  const groups = await store.open()
  try {
    return await use(store, groups)
  } finally {
    await store.close()
  }
}

async function* entriesAfter(
  store: LogStore,
  { group, lastIndex }: RecoveredGroup,
  applied: number,
): AsyncGenerator<readonly Entry[], void> {
  for (let from = applied + 1; from <= lastIndex; ) {
    const entries = await store.read(group, from, lastIndex + 1, READ_BYTES)
    from += entries.length
    yield entries
  }
}

const continues = ({ start, lastIndex }: RecoveredGroup, applied: number): boolean => applied >= start.index && applied <= lastIndex

const drop = (store: LogStore, group: number): Promise<void> => store.write([{ group, entries: [], dropped: true }], { sync: true })

const mismatch = (group: number): PlatformError =>
  new PlatformError(ERROR_CODES.dataDamaged, `the log and the state of raft group ${group} are inconsistent: use another node, or a backup`)
