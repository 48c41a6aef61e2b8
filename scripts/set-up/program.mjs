// SPDX-License-Identifier: Apache-2.0
// Puts the compiled program and the packages that it always needs into a few files, dist/program: a node that has to find and read 1,500 modules needs more than twice as long to start.
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'

const OUTPUT_DIRECTORY = 'dist/program'
/** The module URL that bundled code sees, from which it locates the program's files (src/runtime/program/program-files.ts). */
const PLACE = 'dist/src/runtime/program/program-files.js'
const PREAMBLE = `import { createRequire as requireFrom } from 'node:module';
const require = requireFrom(import.meta.url);
const PLACE_OF_MODULES = new URL('${path.posix.relative(OUTPUT_DIRECTORY, PLACE)}', import.meta.url).href;
`

export const PROGRAM_OUTPUT = `${OUTPUT_DIRECTORY}/main.js`

export async function bundleProgram(root) {
  const { build } = await import('esbuild')
  const { lazyProtobuf, packagesIn } = await import(pathToFileURL(path.join(root, 'dist/scripts/package/bundle.js')).href)
  const { optionalDependencies } = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8'))
  rmSync(path.join(root, OUTPUT_DIRECTORY), { recursive: true, force: true })
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: ['dist/roles/main.js'],
    outdir: OUTPUT_DIRECTORY,
    bundle: true,
    // Code that only some commands need goes into separate chunks.
    splitting: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    // These packages have native parts, or may be absent.
    external: ['rocksdb', 'level-rocksdb', 'bufferutil', 'utf-8-validate', ...Object.keys(optionalDependencies)],
    plugins: [lazyProtobuf()],
    define: { 'import.meta.url': 'PLACE_OF_MODULES' },
    legalComments: 'none',
    logLevel: 'warning',
    metafile: true,
  })
  const { inFunctionScope } = await import('./function-scope.mjs')
  for (const [name, { imports }] of Object.entries(metafile.outputs)) {
    const file = path.join(root, name)
    const importCount = imports.filter(({ kind }) => kind === 'import-statement').length
    const code = readFileSync(file, 'utf8')
    // The entry point may await at the top level.
    writeFileSync(file, PREAMBLE + (name === PROGRAM_OUTPUT ? code : inFunctionScope(code, importCount)))
  }
  // The package's entry point is CommonJS, which `import`, `require` and Jest can all load.
  const entry = { entryPoints: ['dist/roles/embed/start-node.js'], outfile: `${OUTPUT_DIRECTORY}/index.cjs` }
  await build({ absWorkingDir: root, ...entry, bundle: true, platform: 'node', format: 'cjs', target: 'node20' })
  const { licensesOf } = await import(pathToFileURL(path.join(root, 'dist/scripts/package/licenses.js')).href)
  writeFileSync(path.join(root, OUTPUT_DIRECTORY, 'LICENSES'), licensesOf(root, packagesIn(metafile)))
}
