// SPDX-License-Identifier: Apache-2.0
// Bundles the compiled program and all packages that it may load into one script, and lists its assets.
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { build, type Metafile, type Plugin } from 'esbuild'
import type { Target } from './target.ts'

export interface Bundle {
  readonly script: string
  /** Assets by the name that the program requests (src/runtime/program/program-files.ts). */
  readonly assets: ReadonlyMap<string, Buffer>
  /** The directories of the bundled packages. */
  readonly packages: readonly string[]
}

const PROGRAM = 'dist/roles/robustmq.cjs'
/** Worker thread modules, which cannot import from the main script. */
const THREADS: readonly string[] = ['dist/roles/config-thread.js', 'dist/roles/search-thread.js']
const COMMIT = 'dist/program/COMMIT'
const PAGES = 'dist/console'

/** Packages try to load others that may be absent. Node.js would warn of that. */
const REQUIRE = `require = ((builtIn) => (name) => {
  if (builtIn('node:module').isBuiltin(name)) return builtIn(name)
  throw Object.assign(new Error('there is no package ' + name + ' in this file'), { code: 'MODULE_NOT_FOUND' })
})(require);`

/** Silences deprecation warnings from dependencies. Node.js hides them in an installation, but not in a single binary. */
const NO_DEPRECATION = 'process.noDeprecation = true;'

export async function bundleProgram(root: string, target: Target): Promise<Bundle> {
  const assets = new Map([[COMMIT, readFileSync(path.join(root, COMMIT))]])
  for (const page of readdirSync(path.join(root, PAGES))) assets.set(`${PAGES}/${page}`, readFileSync(path.join(root, PAGES, page)))
  const program = await bundle(root, target, PROGRAM, assets)
  for (const thread of THREADS) assets.set(thread, Buffer.from((await bundle(root, target, thread, assets)).script))
  return { ...program, assets }
}

async function bundle(root: string, target: Target, entry: string, assets: Map<string, Buffer>): Promise<Omit<Bundle, 'assets'>> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: [entry],
    nodePaths: [target.modules],
    bundle: true,
    platform: 'node',
    format: 'cjs',
    // Names stay as they are, for the sake of stack traces.
    minifyWhitespace: true,
    minifySyntax: true,
    legalComments: 'none',
    banner: { js: `${NO_DEPRECATION}\n${REQUIRE}` },
    plugins: [lazyProtobuf(), singleModules(root), nativeLibraries(root, target, assets)],
    // Only code paths of an npm installation use a module's URL.
    logOverride: { 'empty-import-meta': 'silent' },
    logLevel: 'warning',
    metafile: true,
    write: false,
  })
  // A shebang line is a syntax error in a script embedded in the executable.
  return { script: outputFiles[0]?.text.replace(/^#!.*\n/, '') ?? '', packages: packagesIn(metafile) }
}

/** Directories of the packages in a bundle. */
export function packagesIn({ inputs }: Metafile): readonly string[] {
  const inside = Object.keys(inputs).flatMap((file) => /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? [])
  return [...new Set(inside)].sort()
}

/** Redirects the import of set-up's bundle to the individual modules, so that everything goes into one file. */
function singleModules(root: string): Plugin {
  return {
    name: 'single modules',
    setup({ onResolve }) {
      onResolve({ filter: /\/program\/main\.js$/ }, () => ({ path: path.join(root, 'dist/roles/main.js') }))
    },
  }
}

/** Native libraries become assets. Their imports are redirected to `loadPackedLibrary`. */
function nativeLibraries(root: string, target: Target, assets: Map<string, Buffer>): Plugin {
  const loader = JSON.stringify(path.join(root, 'dist/src/runtime/program/addon-copy.js'))
  return {
    name: 'native libraries',
    setup({ onLoad, onResolve }) {
      // These addons have a package for each platform, and the build machine's may not be the target's.
      onResolve({ filter: /^@node-rs\/\w+-linux-/ }, ({ path: name }) =>
        name.includes(`-linux-${target.architecture}-`) ? undefined : { external: true },
      )
      onLoad({ filter: /\/rocksdb\/binding\.js$/ }, () => ({
        contents: `module.exports = require(${JSON.stringify(target.rocksdb)})`,
      }))
      onLoad({ filter: /\.node$/ }, ({ path: file }) => {
        const name = path.basename(file)
        assets.set(name, readFileSync(file))
        return { contents: `module.exports = require(${loader}).loadPackedLibrary(${JSON.stringify(name)})`, resolveDir: root }
      })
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
