// SPDX-License-Identifier: Apache-2.0
// Rebuilds dist if it is out of date, with the TypeScript compiler and the console's bundler.
import { createHash } from 'node:crypto'
import { chmodSync, existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { run } from './command.mjs'
import { bundleConsole, CONSOLE_SOURCES, listConsoleOutputs } from './console.mjs'
import { SetUpProblem } from './problem.mjs'
import { bundleProgram, PROGRAM_OUTPUT } from './program.mjs'

const SOURCE_DIRECTORIES = ['src', 'roles', 'test', 'scripts']
const SOURCE = /\.(ts|cts|mts)$/
const CONSOLE_SOURCE = /\.(ts|tsx|css|html|svg|json)$/
const PROGRAM_SOURCE = /^(src|roles|scripts\/package)\//
const DECLARATION = /\.d\.(ts|cts|mts)$/
const OUTPUT = /\.(js|cjs|mjs)(\.map)?$/
/** TypeScript 7, the native compiler. The `typescript` package stays for its JavaScript API, which tidy uses. */
const COMPILER = 'node_modules/typescript-native/bin/tsc'
const VERSION_OUTPUT = 'dist/src/base/version.js'
const BUILD_DIGITS = 10
const STAMP = 'dist/.set-up.json'
/** The target of the `robustmq` command. `npm link` makes it executable only once, and dist may be recreated later. */
const COMMAND = 'dist/roles/robustmq.cjs'

export function isBuilt(root) {
  const sources = listSources(root)
  const outputs = [...listOutputs(root, sources), ...listConsoleOutputs(root), path.join(root, PROGRAM_OUTPUT)]
  return outputs.every((file) => existsSync(file)) && readStamp(root)?.sources === fingerprint(root, sources)
}

/** Compiles what changed, without checking types. Outputs of sources that are gone are removed, so that nothing can run or import them. */
export async function build(root, mention) {
  mention('set-up: compiling')
  const sources = listSources(root)
  // Computed before the build, so that the next set-up notices a source that changes during it.
  const built = fingerprint(root, sources)
  const program = fingerprint(root, ['package.json', ...sources.filter((file) => PROGRAM_SOURCE.test(file))])
  // The compiler trusts its own record of what it wrote; where outputs were deleted by hand, that record has to go too.
  const outputs = listOutputs(root, sources)
  if (outputs.some((file) => !existsSync(file))) rmSync(path.join(root, 'dist/.tsbuildinfo'), { force: true })
  removeOrphans(root, new Set(outputs))
  await bundleConsole(root)
  const result = await run([process.execPath, COMPILER, '-p', '.', '--noCheck', '--pretty', 'false'], { cwd: root })
  if (result.code !== 0) {
    throw new SetUpProblem(`the sources do not compile\n\n${result.excerpt}\n`, 'All errors: npm run typecheck')
  }
  stampBuild(root, sources)
  // Editing a test keeps the bundle and its code cache.
  if (readStamp(root)?.program !== program || !existsSync(path.join(root, PROGRAM_OUTPUT))) await bundleProgram(root)
  if (existsSync(path.join(root, COMMAND))) chmodSync(path.join(root, COMMAND), 0o755)
  writeFileSync(path.join(root, STAMP), JSON.stringify({ sources: built, program }))
}

/** Writes a hash of the program's sources into the compiled `BUILD`. Equal sources give the same id on any machine, with or without git. */
function stampBuild(root, sources) {
  const output = path.join(root, VERSION_OUTPUT)
  if (!existsSync(output)) return
  const hash = createHash('sha256')
  for (const file of sources.filter((source) => /^(src|roles)\//.test(source)))
    hash.update(`${file}\n`).update(readFileSync(path.join(root, file)))
  writeFileSync(output, readFileSync(output, 'utf8').replace(/BUILD = '\w*'/, `BUILD = '${hash.digest('hex').slice(0, BUILD_DIGITS)}'`))
}

function listSources(root) {
  return SOURCE_DIRECTORIES.filter((directory) => existsSync(path.join(root, directory)))
    .flatMap((directory) => listFiles(root, directory).filter((file) => (isOfConsole(file) ? CONSOLE_SOURCE : SOURCE).test(file)))
    .sort()
}

const isOfConsole = (file) => file.startsWith(CONSOLE_SOURCES)

function listFiles(root, directory) {
  return readdirSync(path.join(root, directory), { withFileTypes: true }).flatMap((entry) => {
    const file = `${directory}/${entry.name}`
    return entry.isDirectory() ? listFiles(root, file) : [file]
  })
}

/** Names, sizes and times instead of contents: reading everything would cost more than the whole set-up may. */
export function fingerprint(root, sources = listSources(root)) {
  const hash = createHash('sha256')
  for (const file of ['tsconfig.json', 'package-lock.json', ...sources]) {
    const status = statSync(path.join(root, file), { throwIfNoEntry: false })
    hash.update(`${file} ${status?.size} ${status?.mtimeMs}\n`)
  }
  return hash.digest('hex')
}

function readStamp(root) {
  try {
    return JSON.parse(readFileSync(path.join(root, STAMP), 'utf8'))
  } catch (error) {
    if (error.code === 'ENOENT' || error instanceof SyntaxError) return undefined
    throw error
  }
}

/** Lists the compiler's output files. */
function listOutputs(root, sources) {
  const compiled = sources.filter((file) => !DECLARATION.test(file) && !isOfConsole(file))
  return compiled.map((file) => path.join(root, 'dist', file.replace(/ts$/, 'js')))
}

function removeOrphans(root, wanted) {
  for (const directory of SOURCE_DIRECTORIES.map((name) => `dist/${name}`)) {
    if (!existsSync(path.join(root, directory))) continue
    for (const file of listFiles(root, directory)) {
      const full = path.join(root, file)
      if (OUTPUT.test(file) && !wanted.has(full.replace(/\.map$/, ''))) rmSync(full, { force: true })
    }
  }
}
