// SPDX-License-Identifier: Apache-2.0
// Bundles the compiled program into chunks, for an installation or the single binary.
import path from 'node:path'
import { type BuildOptions, build, type Metafile, type Plugin } from 'esbuild'
import { CHUNK_DIRECTORY } from '../../src/runtime/program/program-pack.ts'
import { chunkScript, META } from './chunk-script.ts'

const CORE_IMPORTERS = ['main.js', 'arguments.js', 'command/shell.js', 'configuration/large-configuration.js']

/** The modules that worker threads run. */
export const THREADS: readonly string[] = ['dist/roles/config-thread.js', 'dist/roles/search-thread.js']

export interface Chunks {
  /** By path from the package root. */
  readonly scripts: ReadonlyMap<string, string>
  /** The directories of the bundled packages. */
  readonly packages: readonly string[]
}

interface ChunkOptions extends Pick<BuildOptions, 'external' | 'nodePaths' | 'plugins'> {
  /** Modules besides main.js that get a chunk under their own file name. */
  readonly entryPoints?: readonly string[]
}

export async function bundleChunks(root: string, options: ChunkOptions): Promise<Chunks> {
  const { outputFiles, metafile } = await build({
    ...options,
    absWorkingDir: root,
    entryPoints: ['dist/roles/main.js', ...(options.entryPoints ?? [])],
    entryNames: '[name]',
    outdir: CHUNK_DIRECTORY,
    bundle: true,
    // Code that only some commands need goes into separate chunks.
    splitting: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    plugins: [runtimeCore(root), lazyProtobuf(), ...(options.plugins ?? [])],
    // Resolves packages as Node.js does. With esbuild's `module` condition, the AWS packages would `require` ES modules.
    conditions: [],
    define: { __filename: 'process.execPath', 'import.meta': META },
    legalComments: 'none',
    logLevel: 'warning',
    metafile: true,
    write: false,
  })
  const scripts = outputFiles.map(async (file) => {
    const name = `${CHUNK_DIRECTORY}/${path.basename(file.path)}`
    return [name, await chunkScript(file.text, metafile.outputs[name]?.imports ?? [])] as const
  })
  return { scripts: new Map(await Promise.all(scripts)), packages: packagesIn(metafile) }
}

/** Directories of the packages in a bundle. */
function packagesIn({ inputs }: Metafile): readonly string[] {
  const inside = Object.keys(inputs).flatMap((file) => /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? [])
  return [...new Set(inside)].sort()
}

/**
 * esbuild keeps everything that an index exports in one chunk. The modules that every command loads therefore get the core of the
 * runtime layer instead of its index. The build fails if one of them imports a name that the core lacks.
 */
function runtimeCore(root: string): Plugin {
  const importers = CORE_IMPORTERS.map((name) => path.join(root, 'dist/roles', name))
  return {
    name: 'runtime core',
    setup({ onResolve }) {
      onResolve({ filter: /^#runtime$/ }, ({ importer, kind }) =>
        kind === 'import-statement' && importers.includes(importer) ? { path: path.join(root, 'dist/src/runtime/core.js') } : undefined,
      )
    },
  }
}

/** Defers loading protobufjs until a codec first uses it: a standalone node never does, and the codecs cannot await an import. */
export function lazyProtobuf(): Plugin {
  return {
    name: 'lazy protobufjs',
    setup({ onLoad }) {
      onLoad({ filter: /[\\/]protobufjs[\\/]light\.js$/ }, () => ({
        contents: "export default new Proxy({}, { get: (_, name) => require('./src/index-light.js')[name] })",
      }))
    },
  }
}
