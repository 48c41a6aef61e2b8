// SPDX-License-Identifier: Apache-2.0
// The names of a replica's retained messages in memory, in blocks that each cover a key range. A block has a Bloom filter of its levels
// and their positions, so a search opens only the blocks that may hold a match, wherever the filter has its wildcards.
//
//   name := tenant NUL level (NUL level)*    the suffix of a key as latin1 text, which sorts like the bytes
import { must } from '#base/assert'
import { FNV_OFFSET, fnvStep } from '#base/binary/fnv'
import { partitionPoint } from '#base/collection/binary-search'
import { matches } from '#base/topic-filter'

/** Never occurs in UTF-8. It separates the names in a block, and sorts after all names. */
const MARK = '\xff'
const BLOCK_NAMES_MAX = 128
const BLOCK_CHARACTERS_MAX = 8192
/** What V8 needs for a block beyond its characters. */
const BLOCK_OVERHEAD_BYTES = 512
/** Three of the 1,024 bits per level give about 3 % false positives if a block's names differ in one level. */
const BLOOM_WORDS = 32
const BLOOM_SHIFTS = [2, 12, 22] as const
/** Deeper names share a bit of the mask of depths. */
const DEPTH_MAX = 30
/** Bounds one step of a search to about a millisecond. */
const OPENED_BLOCKS_MAX = 32

export class RetainedNames {
  readonly #bytesMax: number
  /** Ascending. The first one begins at ''. */
  readonly #blocks = [new Block('', [])]
  #end = ''
  #bytes = BLOCK_OVERHEAD_BYTES

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** All names before this one are known. It moves back when they exceed the budget. */
  get end(): string {
    return this.#end
  }

  get bytes(): number {
    return this.#bytes
  }

  get isComplete(): boolean {
    return this.#end === MARK
  }

  /** Appends the sorted names from `this.end` to `end`, or all remaining ones. Returns whether they fit. */
  extend(names: readonly string[], end = MARK): boolean {
    if (names.length > 0) this.#replace(this.#blocks.length, 0, blocksOf(names[0] as string, names))
    this.#end = end
    this.#shrink()
    return this.#end === end
  }

  set(name: string, isPresent: boolean): void {
    if (name >= this.#end) return
    const at = this.#indexOf(name)
    const block = this.#blocks[at] as Block
    if (block.has(name) === isPresent) return
    this.#bytes -= block.bytes
    const isDone = isPresent ? block.add(name) : block.delete(name)
    this.#bytes += block.bytes
    if (!isDone) {
      const names = isPresent ? [...block.names(), name] : block.names().filter((other) => other !== name)
      this.#replace(at, 1, names.length === 0 && at > 0 ? [] : blocksOf(block.first, names.sort()))
    }
    this.#shrink()
  }

  /** The sorted matches from `from` up to `next`, where the search continues. Stops at `lt`, or in the block with the `count`th match. */
  search(query: NameQuery, from: string, lt: string, count: number): { readonly names: readonly string[]; readonly next: string } {
    const end = lt < this.#end ? lt : this.#end
    const last = this.#indexOf(end)
    const names: string[] = []
    let at = this.#indexOf(from)
    for (let opened = 0; at <= last && names.length < count && opened < OPENED_BLOCKS_MAX; at++) {
      const block = this.#blocks[at] as Block
      if (!block.mayMatch(query)) continue
      opened++
      for (const name of block.names()) if (name >= from && name < end && query.matches(name)) names.push(name)
    }
    return { names: names.sort(), next: at <= last ? (this.#blocks[at] as Block).first : end }
  }

  #indexOf(name: string): number {
    return partitionPoint(1, this.#blocks.length, (at) => (this.#blocks[at] as Block).first <= name) - 1
  }

  #replace(at: number, count: number, blocks: readonly Block[]): void {
    for (const { bytes } of this.#blocks.splice(at, count, ...blocks)) this.#bytes -= bytes
    for (const { bytes } of blocks) this.#bytes += bytes
  }

  #shrink(): void {
    while (this.#bytes > this.#bytesMax && this.#blocks.length > 1) {
      const { first, bytes } = must(this.#blocks.pop(), 'there are several blocks')
      this.#end = first
      this.#bytes -= bytes
    }
  }
}

/** A tenant's topic filter, prepared for a search of names. */
export class NameQuery {
  /** The levels that are not wildcards. */
  readonly literals: string[] = []
  readonly hashes: number[] = []
  /** A bit for each number of levels that a match can have. */
  readonly depths: number
  readonly #filter: string
  readonly #topicAt: number

  /** `tenant` is a stored name. */
  constructor(tenant: string, filter: string) {
    this.#filter = Buffer.from(filter).toString('latin1')
    this.#topicAt = tenant.length + 1
    const levels = [tenant, ...this.#filter.split('/')]
    const hashes = levelHashesOf(levels.join('\0'))
    for (const [at, level] of levels.entries()) {
      if (level === '+' || level === '#') continue
      this.literals.push(level)
      this.hashes.push(hashes[at] as number)
    }
    this.depths = levels.at(-1) === '#' ? -depthBit(levels.length - 1) : depthBit(levels.length)
  }

  /** For a name of the query's tenant. */
  matches(name: string): boolean {
    return matches(this.#filter, name.slice(this.#topicAt).replaceAll('\0', '/'))
  }
}

/** The names from `first` to the next block. They share one string, which takes a quarter of the memory of separate ones. */
class Block {
  readonly first: string
  /** The whole levels with which all names begin. */
  readonly #prefix: string
  /** The rest of each name between marks, in no order. */
  #text: string
  #count: number
  /** The Bloom filter and the depths also cover deleted names, until the block is rebuilt. */
  #deleted = 0
  readonly #bloom = new Array<number>(BLOOM_WORDS).fill(0)
  #depths = 0

  /** `names` are sorted. */
  constructor(first: string, names: readonly string[]) {
    this.first = first
    this.#prefix = commonLevelsOf(names[0] ?? '', names.at(-1) ?? '')
    this.#text = ['', ...names.map((name) => name.slice(this.#prefix.length)), ''].join(MARK)
    this.#count = names.length
    for (const name of names) this.#summarize(name)
  }

  get bytes(): number {
    return BLOCK_OVERHEAD_BYTES + this.first.length + this.#prefix.length + this.#text.length - MARK.length
  }

  names(): string[] {
    return this.#text
      .split(MARK)
      .slice(1, -1)
      .map((rest) => this.#prefix + rest)
  }

  has(name: string): boolean {
    return name.startsWith(this.#prefix) && this.#text.includes(MARK + this.#entryOf(name))
  }

  /** Returns false, and changes nothing, if the block must be rebuilt instead. */
  add(name: string): boolean {
    if (!name.startsWith(this.#prefix) || !fits(this.#count + 1, this.#text.length + name.length)) return false
    this.#text += this.#entryOf(name)
    this.#count++
    this.#summarize(name)
    return true
  }

  /** Returns false, and changes nothing, if the block must be rebuilt instead. */
  delete(name: string): boolean {
    if (this.#deleted + 1 >= this.#count) return false
    this.#text = this.#text.replace(MARK + this.#entryOf(name), MARK)
    this.#count--
    this.#deleted++
    return true
  }

  mayMatch({ depths, hashes, literals }: NameQuery): boolean {
    if ((this.#depths & depths) === 0) return false
    for (const hash of hashes)
      for (const shift of BLOOM_SHIFTS) if (((this.#bloom[wordOf(hash >>> shift)] as number) & bitOf(hash >>> shift)) === 0) return false
    return literals.every((level) => this.#prefix.includes(level) || this.#text.includes(level))
  }

  #entryOf(name: string): string {
    return name.slice(this.#prefix.length) + MARK
  }

  #summarize(name: string): void {
    const hashes = levelHashesOf(name)
    this.#depths |= depthBit(hashes.length)
    for (const hash of hashes) for (const shift of BLOOM_SHIFTS) (this.#bloom[wordOf(hash >>> shift)] as number) |= bitOf(hash >>> shift)
  }
}

const wordOf = (bits: number): number => (bits >>> 5) % BLOOM_WORDS
const bitOf = (bits: number): number => 1 << (bits & 31)
const depthBit = (depth: number): number => 1 << Math.min(depth, DEPTH_MAX)
const fits = (count: number, characters: number): boolean => count <= 1 || (count <= BLOCK_NAMES_MAX && characters <= BLOCK_CHARACTERS_MAX)

/** Halves the sorted names until they fit. */
function blocksOf(first: string, names: readonly string[]): readonly Block[] {
  const characters = names.reduce((sum, { length }) => sum + length, 0)
  if (fits(names.length, characters)) return [new Block(first, names)]
  const half = names.length >>> 1
  return [...blocksOf(first, names.slice(0, half)), ...blocksOf(names[half] as string, names.slice(half))]
}

/** A hash of each level with its position. */
function levelHashesOf(name: string): number[] {
  const hashes: number[] = []
  let hash = FNV_OFFSET
  for (let at = 0; at <= name.length; at++) {
    const code = at < name.length ? name.charCodeAt(at) : 0
    if (code !== 0) hash = fnvStep(hash, code)
    else {
      // FNV leaves the middle bits almost untouched by the last character.
      hashes.push(Math.imul(hash ^ (hash >>> 15), 0x85ebca6b))
      hash = fnvStep(FNV_OFFSET, hashes.length)
    }
  }
  return hashes
}

function commonLevelsOf(a: string, b: string): string {
  let length = 0
  for (let at = 0; at < a.length && a[at] === b[at]; at++) if (a[at] === '\0') length = at + 1
  return a.slice(0, length)
}
