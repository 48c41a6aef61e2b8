// SPDX-License-Identifier: Apache-2.0
// The program of a released commit, built from the history of this clone. It is kept in .released/, which git ignores.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))
const CACHE = join(ROOT, '.released')
/** The paths needed to build the program, without its tests. */
const PARTS = ['package.json', 'package-lock.json', 'tsconfig.json', 'config.toml', 'src', 'roles']
const COMPILER = join(ROOT, 'node_modules/typescript-native/bin/tsc')

export interface ReleasedProgram {
  readonly executable: string
  /** The configuration file shipped with the release. */
  readonly configFile: string
}

export function buildReleased(commit: string): ReleasedProgram {
  const directory = join(CACHE, commit)
  if (!existsSync(directory)) {
    requireCommit(commit)
    mkdirSync(CACHE, { recursive: true })
    const draft = mkdtempSync(join(CACHE, 'draft-'))
    try {
      build(commit, draft)
      // A concurrent test run may have finished the same build first.
      if (!existsSync(directory)) renameSync(draft, directory)
    } finally {
      rmSync(draft, { recursive: true, force: true })
    }
  }
  // Avoids the package's own command, which in later versions runs a bundle that is not built here.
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

function build(commit: string, directory: string): void {
  const archive = execFileSync('git', ['archive', '--format=tar', commit, ...PARTS], { cwd: ROOT, maxBuffer: 1024 ** 3 })
  execFileSync('tar', ['-x', '-C', directory], { input: archive })
  if (packagesFit(directory)) symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'))
  else execFileSync('npm', ['ci', '--ignore-scripts', '--include=dev', '--no-audit', '--no-fund'], { cwd: directory, stdio: 'pipe' })
  execFileSync(process.execPath, [COMPILER, '-p', '.', '--noCheck', '--sourceMap', 'false'], { cwd: directory, stdio: 'pipe' })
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
