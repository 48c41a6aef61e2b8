// SPDX-License-Identifier: Apache-2.0
// A sample of the runs on this node's disk, in which each byte is equally likely. It shows who holds the space at a cost that does not grow
// with the data: each chunk's row is read once, and only the sampled chunks again.
import { must } from '#base/assert'
import type { LogId, Position } from '#contract/client/engine-client'
import { type Chunk, decodeChunk } from '../log/store/key-layout.ts'
import type { StripeMachine } from '../log/stripe-machine.ts'
import { sharesOf } from '../log/topic/topic-share.ts'

const SAMPLES = 1024
/** The sample is drawn again once it has this many times too many or too few runs. */
const DRIFT_FACTOR_MAX = 4
const STRIDE_BYTES_MIN = 1024
const CHUNKS_STEP = 1024
/** Its multiples vary the strides, which would otherwise resonate with publishers that take turns. */
const GOLDEN_RATIO = 0.618_033_988_75

export interface SampledRun {
  readonly topic: string
  readonly topicId: number
  /** The bytes that the run stands for. */
  readonly bytes: number
  /** As of the last update. */
  chunk: Chunk
  /** Cached `UnreadRuns.expiryOf`. */
  expiryMs?: number
}

interface LogSample {
  /** In log order. */
  runs: SampledRun[]
  readonly replacements: number
  to: Position
}

export class RunSample {
  /** The relocated bytes that were deleted since, by segment log. They stay in the key-value store until a compaction. */
  readonly garbage = new Map<LogId, number>()
  #logs = new Map<StripeMachine, LogSample>()
  #largestStride = 0
  #draws = 0
  /** The bytes before the next sampled one. */
  #distance = 0

  runsOf(machine: StripeMachine): readonly SampledRun[] {
    return this.#logs.get(machine)?.runs ?? []
  }

  clear(): void {
    this.#logs = new Map()
    this.garbage.clear()
  }

  /** Follows the full replicas in `machines`. Calls must not overlap. Rejects if the store cannot be read. */
  async update(machines: readonly StripeMachine[], stopped: () => boolean): Promise<void> {
    const stride = Math.max(STRIDE_BYTES_MIN, machines.reduce((sum, { stored }) => sum + (stored?.writer.totalBytes ?? 0), 0) / SAMPLES)
    const count = [...this.#logs.values()].reduce((sum, { runs }) => sum + runs.length, 0)
    const hasDrifted = count > SAMPLES * DRIFT_FACTOR_MAX || stride * DRIFT_FACTOR_MAX < this.#largestStride
    this.#largestStride = hasDrifted ? stride : Math.max(stride, this.#largestStride)
    if (hasDrifted) this.#distance = stride / 2
    const logs = new Map<StripeMachine, LogSample>()
    for (const machine of machines) {
      const known = this.#logs.get(machine)
      if (known !== undefined) await this.#dropRemoved(machine, known)
      const { count: replacements } = machine.replacement
      const sample = known?.replacements === replacements && !hasDrifted ? known : { runs: [], replacements, to: 0 }
      logs.set(machine, sample)
      await this.#extend(machine, sample, stride, stopped)
    }
    this.#logs = logs
  }

  async #dropRemoved({ stored }: StripeMachine, sample: LogSample): Promise<void> {
    if (sample.runs.length === 0) return
    const { log } = must(stored, 'a sampled log is stored')
    const keys = sample.runs.map(({ chunk }) => log.keys.chunk(chunk.base))
    const rows = await log.values(keys)
    sample.runs = sample.runs.filter((run, at) => {
      const row = rows[at]
      const wasRelocated = run.chunk.extent?.count === 0
      if (row !== undefined) run.chunk = decodeChunk(keys[at] as Buffer, row, log.hasExtents)
      const isLeft = row !== undefined && run.chunk.topicIds.includes(run.topicId)
      if (!isLeft && wasRelocated) this.garbage.set(log.log, (this.garbage.get(log.log) ?? 0) + run.bytes)
      return isLeft
    })
  }

  async #extend(machine: StripeMachine, sample: LogSample, stride: number, stopped: () => boolean): Promise<void> {
    const { log, writer } = must(machine.stored, 'a sampled log is stored')
    if (sample.to >= machine.end) return
    await writer.flush()
    const end = machine.tail.storedEnd
    while (sample.to < end && !stopped() && !machine.isAbandoned) {
      const chunks = await log.chunks(Math.max(sample.to, machine.start), end, CHUNKS_STEP)
      for (const chunk of chunks) {
        if (this.#distance < chunk.bytes) sample.runs.push(...(await this.#draw(machine, chunk, stride)))
        this.#distance -= chunk.bytes
        sample.to = chunk.end
      }
      if (chunks.length < CHUNKS_STEP) sample.to = Math.max(sample.to, end)
    }
  }

  /** The runs of a chunk that the next strides end in. */
  async #draw({ stored }: StripeMachine, chunk: Chunk, stride: number): Promise<readonly SampledRun[]> {
    const { log, dictionary } = must(stored, 'a sampled log is stored')
    const { topicIds } = chunk
    const sizes = topicIds.length === 1 ? [1] : (await sharesOf(log, chunk, topicIds)).map(({ bytes }) => Math.max(1, bytes))
    const scale = chunk.bytes / sizes.reduce((sum, bytes) => sum + bytes, 0)
    const hits = new Map<number, number>()
    for (let at = 0, end = (sizes[0] ?? 0) * scale; this.#distance < chunk.bytes; ) {
      while (end <= this.#distance && at < sizes.length - 1) end += (sizes[++at] as number) * scale
      hits.set(topicIds[at] as number, (hits.get(topicIds[at] as number) ?? 0) + stride)
      this.#distance += stride * (0.5 + ((++this.#draws * GOLDEN_RATIO) % 1))
    }
    const names = await dictionary.namesOf([...hits.keys()])
    return Array.from(names, ([topicId, topic]) => ({ topic, topicId, bytes: hits.get(topicId) ?? 0, chunk }))
  }
}
