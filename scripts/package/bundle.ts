// SPDX-License-Identifier: Apache-2.0
// Bundles the compiled program and all packages that it may load for the single binary: a start script, and its assets.
import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { build, type Plugin } from 'esbuild'
import { bundleChunks, lazyProtobuf, THREADS } from './chunks.ts'
import type { Target } from './target.ts'

export interface Bundle {
  readonly script: string
  /** Assets by the name that the program requests (src/runtime/program/program-files.ts). */
  readonly assets: ReadonlyMap<string, Buffer>
  /** The directories of the bundled packages. */
  readonly packages: readonly string[]
}

const PROGRAM = 'dist/roles/robustmq.cjs'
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
  const { scripts, packages } = await bundleChunks(root, {
    entryPoints: ['dist/src/runtime/program/addon-copy.js'],
    nodePaths: [target.modules],
    plugins: [nativeLibraries(target, assets)],
  })
  for (const [name, script] of scripts) assets.set(name, Buffer.from(script))
  // A thread cannot import from the main script.
  for (const thread of THREADS) assets.set(thread, Buffer.from(await bundle(root, target, thread)))
  return { script: await bundle(root, target, PROGRAM), assets, packages }
}

async function bundle(root: string, target: Target, entry: string): Promise<string> {
  const { outputFiles } = await build({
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
    plugins: [lazyProtobuf(), unbundledLoader(root)],
    // Only code paths of an npm installation use a module's URL.
    logOverride: { 'empty-import-meta': 'silent' },
    logLevel: 'warning',
    write: false,
  })
  // A shebang line is a syntax error in a script embedded in the executable.
  return outputFiles[0]?.text.replace(/^#!.*\n/, '') ?? ''
}

/** Set-up's bundle of the loader locates an installation, so the single binary takes the loader's own module. */
function unbundledLoader(root: string): Plugin {
  return {
    name: 'unbundled loader',
    setup({ onResolve }) {
      onResolve({ filter: /\/program\/loader\.cjs$/ }, () => ({ path: path.join(root, 'dist/src/runtime/program/chunk-loader.js') }))
    },
  }
}

/** Native libraries become assets. Their imports are redirected to `loadPackedLibrary`. */
function nativeLibraries(target: Target, assets: Map<string, Buffer>): Plugin {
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
        // With `require`, esbuild would initialize that module and its imports lazily, and so reassign their exports.
        return { contents: `module.exports = $importStatic('./addon-copy.js').loadPackedLibrary(${JSON.stringify(name)})` }
      })
    },
  }
}
