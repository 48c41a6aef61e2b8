// SPDX-License-Identifier: Apache-2.0
// The memory of this process, as the operating system and V8 tell it.
import { openSync, readSync } from 'node:fs'
import { totalmem } from 'node:os'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import type { Memory } from '#base/port/memory'

/** The file is half as long. */
const STATUS_BYTES_MAX = 8192
/** Traffic counts as bulk for a while after each so many bytes: without a gap at the slowest pace of a replica that catches up. */
const BULK = { bytes: 6 * 1024 * 1024, lastsMs: 5_000 } as const
/** What the heap and the buffers may grow by between two full collections during bulk traffic, less on a small machine, and the bounds of that as a share of the heap. */
const BULK_GROWTH = { bytes: 128 * 1024 * 1024, machineShare: 1 / 16, percentMin: 30, percentMax: 400 } as const
const HOLD_MS = 1_000
export const IS_TESTED_VERSION = [20, 22, 24].includes(Number.parseInt(process.versions.node, 10))

/** V8's heap sizing flags are not a stable interface, so untested Node.js versions keep their defaults. */
function tuneHeap(flag: string): void {
  if (IS_TESTED_VERSION) setFlagsFromString(flag)
}

export class NodeMemory implements Memory {
  readonly machineBytes: number
  readonly heapBytesMax = getHeapStatistics().heap_size_limit
  readonly #status = openStatus()
  readonly #collect = collector()
  #lastResidentBytes = 0
  #bulkBytes = 0
  #bulkEnd: NodeJS.Timeout | undefined

  /** `processes`: how many share the machine, each of which counts on its part. */
  constructor(processes = 1) {
    this.machineBytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY) / processes
    // V8 would learn that objects which hold batches live for a while, and make them old at once. Their batches would then wait for a full collection (D-156).
    setFlagsFromString('--no-allocation-site-pretenuring')
  }

  /** The file stays open: Node's own function opens one each time, and throws when the process has no descriptor left. */
  residentBytes(): number {
    this.#lastResidentBytes = (this.#status === undefined ? undefined : readResident(this.#status)) ?? this.#askNode()
    return this.#lastResidentBytes
  }

  usedBytes(): number {
    const { used_heap_size, external_memory } = getHeapStatistics()
    return used_heap_size + external_memory
  }

  heapBytes(): number {
    return getHeapStatistics().used_heap_size
  }

  collect(): void {
    this.#collect()
  }

  /**
   * V8 counts buffers against the limit of the heap, and sets that limit by how fast objects are made. With few objects and many buffers it collects the
   * whole heap after each 10 to 20 MB, before a cheap collection of the young generation would have freed them (D-837).
   */
  noteBulk(bytes: number): void {
    this.#bulkBytes += bytes
    if (this.#bulkBytes < BULK.bytes) return
    this.#bulkBytes = 0
    const percent = Math.round((100 * Math.min(BULK_GROWTH.bytes, this.machineBytes * BULK_GROWTH.machineShare)) / this.heapBytes())
    tuneHeap(`--heap-growing-percent=${Math.min(Math.max(percent, BULK_GROWTH.percentMin), BULK_GROWTH.percentMax)}`)
    clearTimeout(this.#bulkEnd)
    this.#bulkEnd = setTimeout(() => tuneHeap('--heap-growing-percent=0'), BULK.lastsMs).unref()
  }

  #askNode(): number {
    try {
      return process.memoryUsage.rss()
    } catch {
      return this.#lastResidentBytes
    }
  }
}

/** V8 doubles its young generation when much of it survives, to give objects more time to die. Those of clients that connect are not going to (D-155). */
export class YoungGeneration {
  #holdEnd: NodeJS.Timeout | undefined

  /** Keeps it at its size for a while. */
  hold(): void {
    tuneHeap('--semi-space-growth-factor=1')
    clearTimeout(this.#holdEnd)
    this.#holdEnd = setTimeout(() => tuneHeap('--semi-space-growth-factor=2'), HOLD_MS).unref()
  }
}

/** Undefined where the system has no such file. */
function openStatus(): { readonly file: number; readonly text: Buffer } | undefined {
  try {
    return { file: openSync('/proc/self/status', 'r'), text: Buffer.alloc(STATUS_BYTES_MAX) }
  } catch {
    return undefined
  }
}

function readResident({ file, text }: { readonly file: number; readonly text: Buffer }): number | undefined {
  const length = readSync(file, text, 0, text.length, 0)
  const kib = /^VmRSS:\s+(\d+) kB/m.exec(text.toString('latin1', 0, length))?.[1]
  return kib === undefined ? undefined : Number(kib) * 1024
}

/** The collector of V8 can be called only by who asks for it when the process begins, or in a context that is made after the flag was set. */
function collector(): () => void {
  setFlagsFromString('--expose-gc')
  const collect: unknown = runInNewContext('typeof gc === "function" ? gc : undefined')
  setFlagsFromString('--no-expose-gc')
  return typeof collect === 'function' ? () => void collect() : () => undefined
}
