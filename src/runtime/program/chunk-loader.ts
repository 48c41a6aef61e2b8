// SPDX-License-Identifier: Apache-2.0
// Links and runs the chunks of the bundled program. They are scripts (scripts/package/chunk-script.ts), because Node.js offers no code
// cache for modules in all supported versions.
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { CacheDirectory } from './cache-directory.ts'
import { type CacheStore, CodeCache } from './code-cache.ts'
import { isSingleBinary, programPath, readOptionalProgramFile, readProgramFile } from './program-files.ts'
import { CHUNK_DIRECTORY, type PackHandle, ProgramPack } from './program-pack.ts'

export const CACHE_DIRECTORY = 'dist/code-cache'

/** The `import.meta` of bundled code. */
export interface ChunkMeta {
  readonly url: string
  readonly codeCache?: CodeCache
  /** Undefined in the single binary, whose chunks are assets. */
  readonly pack?: ProgramPack | undefined
}

type Load = (specifier: string) => unknown
/** Returns the chunk's exports. */
type Chunk = (require: Load, importStatic: Load, importDynamic: Load, meta: ChunkMeta) => object

const isChunk = (specifier: string): boolean => specifier.startsWith('./')

export class ChunkLoader {
  readonly #require: Load
  readonly #pack: ProgramPack | undefined
  readonly #cache: CodeCache
  readonly #directory = isSingleBinary() ? CHUNK_DIRECTORY : programPath(CHUNK_DIRECTORY)
  readonly #exports = new Map<string, object>()

  /** `require` loads what is not bundled. */
  constructor(require: Load, inherited?: PackHandle, cache?: CodeCache) {
    this.#require = require
    if (!isSingleBinary()) this.#pack = inherited === undefined ? ProgramPack.open() : new ProgramPack(inherited)
    this.#cache = cache ?? new CodeCache(cacheStores(this.#pack))
  }

  /** Runs a chunk once, and returns its exports. Static imports between chunks have no cycles. */
  load(name: string): object {
    const exports = this.#exports.get(name) ?? this.#run(name)
    this.#exports.set(name, exports)
    return exports
  }

  #run(name: string): object {
    const source = this.#pack?.read(name) ?? readProgramFile(`${CHUNK_DIRECTORY}/${name}`)
    const chunk: Chunk = this.#cache.compile(name, source, `${this.#directory}/${name}`).runInThisContext()
    return chunk(this.#require, this.#importStatic, this.#importDynamic, { url: import.meta.url, codeCache: this.#cache, pack: this.#pack })
  }

  readonly #importStatic: Load = (specifier) => (isChunk(specifier) ? this.load(specifier.slice(2)) : this.#require(specifier))

  /** As with modules, the importer finishes first. What is not bundled is a built-in module or CommonJS. */
  readonly #importDynamic: Load = (specifier) => Promise.resolve(specifier).then(this.#importStatic)
}

/** The user's cache, and the installation's, whose owner could change the program anyway. */
function cacheStores(pack: ProgramPack | undefined): readonly CacheStore[] {
  const user = process.geteuid?.()
  // Windows has no owners and modes to check. Cached bytecode has no coverage counters.
  if (user === undefined || process.env['NODE_V8_COVERAGE']) return []
  const installed: CacheStore =
    pack === undefined
      ? { distrust: undefined, read: (key) => readOptionalProgramFile(`${CACHE_DIRECTORY}/${key}`), write: () => false }
      : new CacheDirectory(programPath(CACHE_DIRECTORY), pack.owner)
  return [new CacheDirectory(userCachePath(tmpdir()), user), installed]
}

export const userCachePath = (temporaryDirectory: string): string => join(temporaryDirectory, `robustmq-code-cache-${process.geteuid?.()}`)
