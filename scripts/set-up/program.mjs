// SPDX-License-Identifier: Apache-2.0
// Puts the compiled program and its JavaScript packages into a few files, dist/program: a node that has to find and read 1,500 modules needs more than twice as long to start.
import { createHash } from 'node:crypto'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'

const OUTPUT_DIRECTORY = 'dist/program'
/** The module URL that bundled code sees, from which it locates the program's files (src/runtime/program/program-files.ts). */
const PLACE = 'dist/src/runtime/program/program-files.js'
const PREAMBLE = `'use strict';
const PLACE_OF_MODULES = new URL('${path.posix.relative(OUTPUT_DIRECTORY, PLACE)}', require('node:url').pathToFileURL(__filename)).href;`
const LOADER = 'dist/src/runtime/program/chunk-loader.js'

export const PROGRAM_OUTPUT = `${OUTPUT_DIRECTORY}/loader.cjs`

export async function bundleProgram(root) {
  const importCompiled = (name) => import(pathToFileURL(path.join(root, name)).href)
  const { build } = await import('esbuild')
  const { CACHE_DIRECTORY } = await importCompiled(LOADER)
  const { bundleChunks, THREADS } = await importCompiled('dist/scripts/package/chunks.js')
  const { LOADER_NAME, PACK_POINTER, ProgramPack } = await importCompiled('dist/src/runtime/program/program-pack.js')
  const { licensesOf } = await importCompiled('dist/scripts/package/licenses.js')
  const { optionalDependencies } = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8'))
  // These packages have native parts.
  const external = ['rocksdb', 'bufferutil', 'utf-8-validate', ...Object.keys(optionalDependencies)]
  const { scripts, packages } = await bundleChunks(root, { external, entryPoints: THREADS })
  for (const directory of [OUTPUT_DIRECTORY, CACHE_DIRECTORY]) rmSync(path.join(root, directory), { recursive: true, force: true })
  mkdirSync(path.join(root, OUTPUT_DIRECTORY))
  writeFileSync(path.join(root, OUTPUT_DIRECTORY, 'LICENSES'), licensesOf(root, packages))

  const commonJs = { absWorkingDir: root, bundle: true, platform: 'node', format: 'cjs', target: 'node20' }
  // The package's entry point is CommonJS, which `import`, `require` and Jest can all load.
  await build({ ...commonJs, entryPoints: ['dist/roles/embed/start-node.js'], outfile: `${OUTPUT_DIRECTORY}/index.cjs` })
  const located = { banner: { js: PREAMBLE }, define: { 'import.meta.url': 'PLACE_OF_MODULES' } }
  await build({ ...commonJs, ...located, entryPoints: [LOADER], outfile: PROGRAM_OUTPUT })

  const files = new Map(Array.from(scripts, ([name, script]) => [path.basename(name), Buffer.from(script)]))
  const pack = ProgramPack.encode(files.set(LOADER_NAME, readFileSync(path.join(root, PROGRAM_OUTPUT))))
  const packName = `${createHash('sha256').update(pack).digest('hex').slice(0, 16)}.pack`
  writeFileSync(path.join(root, OUTPUT_DIRECTORY, packName), pack)
  writeFileSync(path.join(root, PACK_POINTER), packName)
}
