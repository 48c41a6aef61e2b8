// SPDX-License-Identifier: Apache-2.0
// The program of a released commit, built from the history of this clone. It is kept in .released/, which git ignores.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))
const CACHE = join(ROOT, '.released')
/** The paths needed to build the program, without its tests. */
const PARTS = ['package.json', 'package-lock.json', 'tsconfig.json', 'config.toml', 'src', 'roles']
const COMPILER = join(ROOT, 'node_modules/typescript-native/bin/tsc')
/** The program and its worker threads, in roles/. The first release has no threads. */
const ENTRY_POINTS = ['main.ts', 'config-thread.ts', 'search-thread.ts']
/** This module finds the program's files relative to its own URL. In the first release, roles/main.ts does. */
const LOCATOR = 'src/runtime/program/program-files'

export interface ReleasedProgram {
  readonly executable: string
  /** The configuration file shipped with the release. */
  readonly configFile: string
}

/** `withModules` also compiles each module into dist/, for tests that import the release's code. */
export function buildReleased(commit: string, { withModules = false } = {}): ReleasedProgram {
  const directory = join(CACHE, withModules ? `${commit}-modules` : commit)
  if (!existsSync(directory)) {
    requireCommit(commit)
    mkdirSync(CACHE, { recursive: true })
    const draft = mkdtempSync(join(CACHE, 'draft-'))
    try {
      checkOut(commit, draft)
      if (withModules) execFileSync(process.execPath, [COMPILER, '-p', '.', '--noCheck', '--sourceMap', 'false'], { cwd: draft })
      bundle(draft)
      // A concurrent test run may have finished the same build first.
      if (!existsSync(directory)) renameSync(draft, directory)
    } finally {
      rmSync(draft, { recursive: true, force: true })
    }
  }
  // Avoids the package's own command, which in later versions runs dist/program, which is not built here.
  return { executable: join(directory, 'dist/roles/main.js'), configFile: join(directory, 'config.toml') }
}

/** Throws an error that names the command to run when the history of this clone does not reach back to the commit. */
function requireCommit(commit: string): void {
  try {
    execFileSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT, stdio: 'ignore' })
  } catch (cause) {
    const advice = 'This test needs a git clone with its whole history. Run: git fetch --unshallow origin'
    throw new Error(`the released commit ${commit} is not in ${ROOT}. ${advice}`, { cause })
  }
}

function checkOut(commit: string, directory: string): void {
  const archive = execFileSync('git', ['archive', '--format=tar', commit, ...PARTS], { cwd: ROOT, maxBuffer: 1024 ** 3 })
  execFileSync('tar', ['-x', '-C', directory], { input: archive })
  if (packagesFit(directory)) symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'))
  else execFileSync('npm', ['ci', '--ignore-scripts', '--include=dev', '--no-audit', '--no-fund'], { cwd: directory, stdio: 'pipe' })
}

/** Bundles the sources into dist/roles. Packages stay external, because early releases were not written to have them bundled. */
function bundle(directory: string): void {
  // Loaded on demand, since most runs find the release in the cache.
  const { buildSync } = createRequire(import.meta.url)('esbuild') as typeof import('esbuild')
  const { imports } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as { readonly imports: Record<string, string> }
  const paths = Object.fromEntries(Object.entries(imports).map(([name, file]) => [name, [file.replace(/dist\/(.*)\.js$/, '$1.ts')]]))
  const locator = existsSync(join(directory, `${LOCATOR}.ts`)) ? LOCATOR : 'roles/main'
  buildSync({
    absWorkingDir: directory,
    entryPoints: ENTRY_POINTS.map((name) => join(directory, 'roles', name)).filter(existsSync),
    outdir: 'dist/roles',
    bundle: true,
    splitting: true,
    packages: 'external',
    platform: 'node',
    format: 'esm',
    target: 'node20',
    tsconfigRaw: { compilerOptions: { paths, verbatimModuleSyntax: true } },
    define: { 'import.meta.url': 'LOCATOR_URL' },
    banner: { js: `const LOCATOR_URL = new URL('../${locator}.js', import.meta.url).href;` },
    logLevel: 'error',
  })
}

interface LockedPackage {
  readonly version?: string
  readonly dev?: boolean
  readonly optional?: boolean
}

/** Whether the packages installed here are those that the released commit names. */
function packagesFit(directory: string): boolean {
  const installed = readPackages(join(ROOT, 'node_modules/.package-lock.json'))
  return Object.entries(readPackages(join(directory, 'package-lock.json')))
    .filter(([place, { dev, optional }]) => place !== '' && optional !== true && dev !== true)
    .every(([place, { version }]) => installed[place]?.version === version)
}

const readPackages = (file: string): Readonly<Record<string, LockedPackage>> =>
  (JSON.parse(readFileSync(file, 'utf8')) as { readonly packages: Record<string, LockedPackage> }).packages
