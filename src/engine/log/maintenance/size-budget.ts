// SPDX-License-Identifier: Apache-2.0
// How long a size limit lets records live. At the limit, that is the age of the oldest record under it. Before, it is estimated from the
// time in which the newest eighth was written: a window that grows with the data, and costs one lookup.
import { must } from '#base/assert'
import { ageOf } from '#base/clock-correction'
import { expiryTime } from '#base/port/clock'
import type { Position } from '#contract/client/engine-client'
import type { Lifetime } from '#contract/topic/lifetime'
import type { StripeMachine } from '../stripe-machine.ts'
import { bytesOfPart, type LogPart } from './oldest-records.ts'
import type { SegmentStore } from './segment-retention.ts'

export const RECENT_PART = 1 / 8
/** A single burst says nothing about a rate. */
const WINDOW_MS_MIN = 10_000
/** Retention frees whole files and chunks, so records at their limit take a little less than it. */
const FULL_PART = 0.9
/** A tenant can have thousands of logs. The largest stand for all. */
const SAMPLED_LOGS_MAX = 32

/** The records that one size limit covers. */
export interface SizeBudget {
  readonly bytes: number
  readonly maxBytes: number
  /** Empty if there are no records. */
  readonly samples: readonly WriteSample[]
}

/** The history of the records in one log, topic or partition. */
export interface WriteSample {
  readonly bytes: number
  readonly hasLostRecords: boolean
  readonly oldestAgeMs: number
  /** The size of the newest records, and the age of the first of them. */
  readonly recentBytes: number
  readonly recentAgeMs: number
  /** The age at which records come under the limit. Set for a kept prefix. */
  readonly entryAgeMs?: number
}

/** Undefined without records. */
export function lifetimeUnder({ bytes, maxBytes, samples }: SizeBudget): Lifetime | undefined {
  const sum = (of: (sample: WriteSample) => number): number => samples.reduce((total, sample) => total + of(sample), 0)
  const sampledBytes = sum((sample) => sample.bytes)
  if (sampledBytes === 0 || bytes === 0) return undefined
  if (bytes >= FULL_PART * maxBytes && samples.some(({ hasLostRecords }) => hasLostRecords))
    return { ms: Math.max(...samples.map(({ oldestAgeMs }) => oldestAgeMs)), isEstimate: false }
  const sampledRate = sum(({ recentBytes, recentAgeMs, entryAgeMs = 0 }) => recentBytes / Math.max(WINDOW_MS_MIN, recentAgeMs - entryAgeMs))
  if (sampledRate === 0) return undefined
  const entryAgeMs = Math.max(...samples.map((sample) => sample.entryAgeMs ?? 0))
  return { ms: Math.round(entryAgeMs + maxBytes / ((sampledRate * bytes) / sampledBytes)), isEstimate: true }
}

export const recordAgeOf = ({ clock }: StripeMachine, appendTimeMs: number): number =>
  Math.max(0, Math.round(ageOf(clock, expiryTime(clock), appendTimeMs)))

/** A limit on the sum of some logs' records: on their kept prefixes, on the records after those, or on all. */
export async function budgetOfLogs(machines: readonly StripeMachine[], part: LogPart, maxBytes: number): Promise<SizeBudget> {
  const sized = machines.map((machine) => ({ machine, bytes: bytesOfPart(machine, part) })).filter(({ bytes }) => bytes > 0)
  const largest = sized.sort((a, b) => b.bytes - a.bytes).slice(0, SAMPLED_LOGS_MAX)
  const samples: WriteSample[] = []
  for (const { machine, bytes } of largest) samples.push(...(await machine.replacement.read(() => sampleLog(machine, part, bytes))))
  return { bytes: sized.reduce((sum, { bytes }) => sum + bytes, 0), maxBytes, samples }
}

/**
 * A limit on the files of some logs, which hold framing and removed records too. Those before the logs' starts say nothing about the
 * write rate, and can fill the open file of a quiet node, so an estimate leaves them out.
 */
export async function budgetOfFiles(machines: readonly StripeMachine[], files: SegmentStore, maxBytes: number): Promise<SizeBudget> {
  const records = await budgetOfLogs(machines, 'rest', maxBytes)
  const { bytes, freedBytes } = files.pressure()
  if (bytes >= FULL_PART * maxBytes && freedBytes > 0) return { ...records, bytes }
  const written = machines.reduce((sum, { end }) => sum + end, 0)
  const kept = machines.reduce((sum, { end, stored }) => sum + end - (stored?.prefix.end ?? end), 0)
  return { ...records, bytes: Math.max(records.bytes, Math.min(bytes, ((bytes + freedBytes) * kept) / Math.max(1, written))) }
}

async function sampleLog(machine: StripeMachine, part: LogPart, bytes: number): Promise<readonly WriteSample[]> {
  const { log, prefix } = must(machine.stored, 'a log with bytes is stored')
  const { first, tail } = machine
  const from: Position = part === 'rest' ? Math.max(first, prefix.end) : first
  const to = part === 'prefix' ? prefix.end : tail.storedEnd
  const [oldest] = await log.chunks(from, to, 1)
  if (oldest === undefined) return []
  const positions = to - oldest.base
  const recent = (await log.chunkUpTo(to - Math.ceil(positions * RECENT_PART))) ?? oldest
  const [following] = part === 'prefix' ? await log.chunks(to, tail.storedEnd, 1) : []
  return [
    {
      bytes,
      hasLostRecords: from > 0,
      oldestAgeMs: recordAgeOf(machine, oldest.appendTimeMs),
      recentBytes: (bytes * (to - recent.base)) / positions,
      recentAgeMs: recordAgeOf(machine, recent.appendTimeMs),
      entryAgeMs: following === undefined ? 0 : recordAgeOf(machine, following.appendTimeMs),
    },
  ]
}
