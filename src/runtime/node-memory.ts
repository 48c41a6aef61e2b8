// SPDX-License-Identifier: Apache-2.0
// Process memory statistics and V8 garbage collector tuning.

import { openSync, readSync } from 'node:fs'
import { totalmem } from 'node:os'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { type Memory, YOUNG_BYTES } from '#base/port/memory'
import { HeapReserve } from './heap-reserve.ts'

/** About twice the size of /proc/self/status. */
const STATUS_BYTES_MAX = 8192
/** Every `bytes` of traffic extend bulk mode by `lastsMs`, enough to cover a replica that catches up at the slowest rate. */
const BULK = { bytes: 6 * 1024 * 1024, lastsMs: 5_000 } as const
/** Growth allowed between full collections in bulk mode, capped by machine size and clamped as a percentage of the heap. */
const BULK_GROWTH = { bytes: 128 * 1024 * 1024, machineShare: 1 / 16, percentMin: 30, percentMax: 400 } as const
/**
 * V8 starts a full collection when buffers have grown by 64 MB. Since Node.js 24, its young generation can hold more than that before a
 * scavenge is due. A payload is in two to four buffers on its way, so a scavenge after this much traffic often comes first (D-837).
 */
const SCAVENGE_BYTES = Number.parseInt(process.versions.node, 10) >= 24 ? 12 * 1024 * 1024 : Number.POSITIVE_INFINITY
/** The reserve opens when most of the bulk traffic comes in pieces of this size. It is capped by the machine's size. */
const RESERVE = { pieceBytesMin: 128 * 1024, bytes: 96 * 1024 * 1024, machineShare: 1 / 16 } as const
/** Since Node.js 24, V8's heap limit includes a larger young generation. It depends on the machine, and V8 does not report it. */
const LARGE_YOUNG = { bytes: 192 * 1024 * 1024, machineShare: 1 / 32 } as const
const HOLD_MS = 1_000
export const IS_TESTED_VERSION = [20, 22, 24, 26].includes(Number.parseInt(process.versions.node, 10))

/** V8's heap sizing flags are not a stable interface, so untested Node.js versions keep their defaults. */
function tuneHeap(flag: string): void {
  if (IS_TESTED_VERSION) setFlagsFromString(flag)
}

/**
 * Pretenuring would allocate the holders of batches in the old generation, keeping batches alive until a full collection (D-156). Turn it
 * off before the first batch, but after loading the program: V8 rejects cached code while a flag differs from its initial value.
 */
export function setPretenuring(isEnabled: boolean): void {
  setFlagsFromString(isEnabled ? '--allocation-site-pretenuring' : '--no-allocation-site-pretenuring')
}

/** Exact if a flag sets the limit. Otherwise the estimate errs on the low side. */
function oldGenerationBytesMax(machineBytes: number): number {
  const options = [process.env['NODE_OPTIONS'], ...process.execArgv].join(' ')
  const mebibytes = Number([...options.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1])
  const limitBytes = getHeapStatistics().heap_size_limit
  if (mebibytes > 0 && mebibytes * 2 ** 20 < limitBytes) return mebibytes * 2 ** 20
  const largeBytes =
    Number.parseInt(process.versions.node, 10) >= 24 ? Math.min(LARGE_YOUNG.bytes, machineBytes * LARGE_YOUNG.machineShare) : 0
  return limitBytes - Math.max(YOUNG_BYTES, largeBytes)
}

export class NodeMemory implements Memory {
  readonly machineBytes: number
  readonly heapBytesMax: number
  readonly #status = openStatus()
  readonly #collect = collector()
  readonly #reserve: HeapReserve
  #lastResidentBytes = 0
  #bulkBytes = 0
  #largeBytes = 0
  #unscavengedBytes = 0
  #bulkEnd: NodeJS.Timeout | undefined

  /** The machine's memory is divided evenly among `processes`. */
  constructor(processes = 1) {
    const totalBytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY)
    this.machineBytes = totalBytes / processes
    this.heapBytesMax = oldGenerationBytesMax(totalBytes) + YOUNG_BYTES
    this.#reserve = new HeapReserve(Math.min(RESERVE.bytes, this.machineBytes * RESERVE.machineShare))
  }

  /** Reads from a descriptor that stays open. Node's own function opens a file and throws when descriptors run out. */
  residentBytes(): number {
    this.#lastResidentBytes = (this.#status === undefined ? undefined : readResident(this.#status)) ?? this.#fallbackResidentBytes()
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
   * V8 counts buffers towards a heap limit that it derives from the object allocation rate. With few objects and many buffers, it runs
   * a full collection every 10 to 20 MB, before a cheap scavenge could free them (D-837).
   */
  noteBulk(bytes: number): void {
    this.#bulkBytes += bytes
    if (bytes >= RESERVE.pieceBytesMin) this.#largeBytes += bytes
    if (this.#bulkBytes < BULK.bytes) return
    if (2 * this.#largeBytes > this.#bulkBytes) this.#reserve.open()
    this.#scavengeIfDue(this.#bulkBytes)
    this.#bulkBytes = this.#largeBytes = 0
    const percent = Math.round((100 * Math.min(BULK_GROWTH.bytes, this.machineBytes * BULK_GROWTH.machineShare)) / this.heapBytes())
    tuneHeap(`--heap-growing-percent=${Math.min(Math.max(percent, BULK_GROWTH.percentMin), BULK_GROWTH.percentMax)}`)
    clearTimeout(this.#bulkEnd)
    this.#bulkEnd = setTimeout(() => this.#endBulk(), BULK.lastsMs).unref()
  }

  #endBulk(): void {
    tuneHeap('--heap-growing-percent=0')
    this.#reserve.close()
  }

  #scavengeIfDue(bytes: number): void {
    this.#unscavengedBytes += bytes
    if (this.#unscavengedBytes < SCAVENGE_BYTES) return
    this.#unscavengedBytes = 0
    this.#collect({ type: 'minor' })
  }

  #fallbackResidentBytes(): number {
    try {
      return process.memoryUsage.rss()
    } catch {
      return this.#lastResidentBytes
    }
  }
}

/** V8 doubles the young generation when many objects survive. That only wastes memory on connections, which are long-lived. */
export class YoungGeneration {
  #holdEnd: NodeJS.Timeout | undefined

  /** Suspends growth for HOLD_MS. */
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
  return parseResidentBytes(text.toString('latin1', 0, length))
}

/** `status` is the text of /proc/PID/status. */
export function parseResidentBytes(status: string): number | undefined {
  const kib = /^VmRSS:\s+(\d+) kB/m.exec(status)?.[1]
  return kib === undefined ? undefined : Number(kib) * 1024
}

/** `gc` is only available in contexts created while the flag is set. */
function collector(): (...options: [{ readonly type: 'minor' }?]) => void {
  setFlagsFromString('--expose-gc')
  const collect: unknown = runInNewContext('typeof gc === "function" ? gc : undefined')
  setFlagsFromString('--no-expose-gc')
  return typeof collect === 'function' ? (...options) => void collect(...options) : () => undefined
}
