// SPDX-License-Identifier: Apache-2.0
// Keeps the bytecode of the program's chunks between runs (D-3200).
//
// An entry is a CRC-32, a byte with one bit per workload, and V8's data. V8 verifies only the length of the source, and may crash on
// corrupt data, so the checksum covers the source as well as the entry.
import { isAscii } from 'node:buffer'
import { Script } from 'node:vm'
import { crc32 } from 'node:zlib'

/** V8 compiles a function at its first call, so each kind of process adds its own functions to an entry, once. */
const WORKLOAD_BITS = { standalone: 1, member: 2, broker: 4, shell: 8, ctl: 16, message: 32, otherCommand: 64 } as const
export type Workload = keyof typeof WORKLOAD_BITS

const WORKLOADS_OFFSET = 4
const DATA_OFFSET = 5
/** V8's data begins with hashes of its format, its version, the source's length and its flags. */
const V8_HEADER_BYTES = 16

/** A directory or entry that is ignored because another user could have written it. */
export interface Distrust {
  readonly path: string
  readonly reason: string
}

/** Neither method throws. */
export interface CacheStore {
  /** The first thing that the store has ignored. */
  readonly distrust: Distrust | undefined
  read(key: string): Buffer | undefined
  /** Returns whether the entry was stored. A store that is not writable does not call `encode`. */
  write(key: string, encode: () => Buffer): boolean
}

interface Compiled {
  readonly key: string
  readonly script: Script
  readonly sourceChecksum: number
  /** The workloads of the entry that V8 accepted, or 0. */
  readonly workloads: number
}

export class CodeCache {
  readonly #stores: readonly CacheStore[]
  readonly #engine = engineId()
  readonly #compiled: Compiled[] = []

  /** Reads try the stores in order and writes in reverse, so a fallback that extends a read-only store goes before it. */
  constructor(stores: readonly CacheStore[]) {
    this.#stores = stores
  }

  /** At most one for each store. */
  get distrusted(): readonly Distrust[] {
    return this.#stores.flatMap(({ distrust }) => distrust ?? [])
  }

  /** `filename` appears in stack traces. */
  compile(name: string, source: Buffer, filename: string): Script {
    const key = `${name}.${this.#engine}`
    const sourceChecksum = crc32(source)
    const entry = this.#find(key, sourceChecksum)
    const text = source.toString(isAscii(source) ? 'latin1' : 'utf8')
    const script = new Script(text, { filename, cachedData: entry?.subarray(DATA_OFFSET) })
    // V8 rejects every entry while one of its flags is changed, as when a listener loads its chunks, and would reject a new one too.
    if (script.cachedDataRejected === true && engineId() !== this.#engine) return script
    const workloads = entry === undefined || script.cachedDataRejected ? 0 : entry.readUInt8(WORKLOADS_OFFSET)
    this.#compiled.push({ key, script, sourceChecksum, workloads })
    return script
  }

  /** Stores the scripts whose entries lack `workload`. Does nothing if V8's flags have changed: a new process would reject the data. */
  save(workload: Workload): void {
    const bit = WORKLOAD_BITS[workload]
    const outdated = this.#compiled.splice(0).filter(({ workloads }) => (workloads & bit) === 0)
    if (outdated.length === 0 || engineId() !== this.#engine) return
    for (const compiled of outdated) this.#stores.findLast((store) => store.write(compiled.key, () => encodeEntry(compiled, bit)))
  }

  #find(key: string, sourceChecksum: number): Buffer | undefined {
    for (const store of this.#stores) {
      const entry = store.read(key)
      if (entry !== undefined && entry.length > DATA_OFFSET && entry.readUInt32LE() === checksumOf(entry, sourceChecksum)) return entry
    }
    return undefined
  }
}

function encodeEntry({ script, sourceChecksum, workloads }: Compiled, addedWorkload: number): Buffer {
  const entry = Buffer.concat([Buffer.alloc(DATA_OFFSET), script.createCachedData()])
  entry.writeUInt8(workloads | addedWorkload, WORKLOADS_OFFSET)
  entry.writeUInt32LE(checksumOf(entry, sourceChecksum))
  return entry
}

const checksumOf = (entry: Buffer, sourceChecksum: number): number => crc32(entry.subarray(WORKLOADS_OFFSET), sourceChecksum)

/**
 * Identifies the build of Node.js and V8's current flags. `v8.cachedDataVersionTag` also covers the CPU's features, which bytecode does
 * not depend on: it would void an image's cache on most machines.
 */
function engineId(): string {
  const header = new Script('').createCachedData().subarray(0, V8_HEADER_BYTES)
  return `${process.version}-${process.arch}-${crc32(header, crc32(JSON.stringify(process.versions))).toString(16)}`
}
