// SPDX-License-Identifier: Apache-2.0
// Patches the prebuilt RocksDB binary so that it loads on every Node.js version.
//
// The binary and the Node.js executable both define C++ symbols such as std::string's. The dynamic linker prefers the executable's,
// whose data layout differs from Node.js 20.12 and 22 on, so RocksDB aborts on load. DT_SYMBOLIC makes the library prefer its own
// symbols. It replaces the unused DT_SONAME entry.

const MAGIC = Buffer.from([0x7f, 0x45, 0x4c, 0x46])
const CLASS_64 = 2
const LITTLE_ENDIAN = 1
const TYPE_SHARED_LIBRARY = 3
const HEADER_BYTES = 64
const PROGRAM_HEADER_BYTES = 56
const SEGMENT_DYNAMIC = 2
/** An entry of the dynamic section: a tag and a value, u64 each. */
const ENTRY_BYTES = 16
const TAG = Object.freeze({ end: 0n, soname: 14n, symbolic: 16n })

/** Returns the patched library; undefined unless it is a 64-bit ELF library with a soname. */
export function bindToOwnSymbols(library: Buffer): Buffer | undefined {
  const entries = dynamicEntries(library)
  if (entries === undefined) return undefined
  let nameAt: number | undefined
  for (let at = entries.from; at < entries.to; at += ENTRY_BYTES) {
    const tag = library.readBigUInt64LE(at)
    if (tag === TAG.end) break
    if (tag === TAG.symbolic) return library
    if (tag === TAG.soname) nameAt = at
  }
  if (nameAt === undefined) return undefined
  const patched = Buffer.from(library)
  patched.writeBigUInt64LE(TAG.symbolic, nameAt)
  patched.writeBigUInt64LE(0n, nameAt + 8)
  return patched
}

/** The bounds-checked range of the dynamic section. */
function dynamicEntries(library: Buffer): { readonly from: number; readonly to: number } | undefined {
  if (library.length < HEADER_BYTES || !library.subarray(0, 4).equals(MAGIC)) return undefined
  if (library[4] !== CLASS_64 || library[5] !== LITTLE_ENDIAN || library.readUInt16LE(16) !== TYPE_SHARED_LIBRARY) return undefined
  const [tableAt, size, count] = [Number(library.readBigUInt64LE(32)), library.readUInt16LE(54), library.readUInt16LE(56)]
  if (size !== PROGRAM_HEADER_BYTES || tableAt + size * count > library.length) return undefined
  for (let at = tableAt; at < tableAt + size * count; at += size) {
    if (library.readUInt32LE(at) !== SEGMENT_DYNAMIC) continue
    const from = Number(library.readBigUInt64LE(at + 8))
    const to = from + Number(library.readBigUInt64LE(at + 32))
    return to <= library.length && (to - from) % ENTRY_BYTES === 0 ? { from, to } : undefined
  }
  return undefined
}
