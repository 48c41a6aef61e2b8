// SPDX-License-Identifier: Apache-2.0
// Builds the files of a release on Linux x64: the npm tarball, a single binary and a Debian package for each of x64 and arm64, and their
// checksums. It publishes nothing.
//
//   npm run package:release -- ARM64_NODE [DIRECTORY]
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { messageOf } from '#base/error'
import { VERSION } from '#base/version'
import { requireEmbeddable } from './package/executable.ts'
import { writePackages } from './package/packages.ts'
import { hostTarget, prepareArm64Target, type Target } from './package/target.ts'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
/** A fixed path, because the bundle records the paths of its modules. */
const SCRATCH = path.join(ROOT, 'dist/.release')

const say = (line: string): void => void process.stdout.write(`${line}\n`)

async function main([arm64Node, given = path.join(ROOT, 'dist/release'), ...extra]: readonly string[]): Promise<void> {
  if (arm64Node === undefined || arm64Node.startsWith('-') || extra.length > 0)
    throw new Error('usage: npm run package:release -- ARM64_NODE [DIRECTORY]')
  if (process.platform !== 'linux' || process.arch !== 'x64') throw new Error('a release is built on Linux x64')
  requireEmbeddable(process.execPath)
  const targets = [hostTarget(ROOT), prepareArm64Target(ROOT, arm64Node, SCRATCH, say)]
  const directory = path.resolve(given)
  mkdirSync(directory, { recursive: true })
  execFileSync('npm', ['pack', '--loglevel=error', '--pack-destination', directory], { cwd: ROOT })
  const names = [`robustmq-${VERSION}.tgz`]
  for (const target of targets) names.push(...(await writeFilesOf(target, directory)))
  writeFileSync(path.join(directory, 'SHA256SUMS'), execFileSync('sha256sum', names, { cwd: directory }))
  for (const name of [...names, 'SHA256SUMS']) say(path.join(directory, name))
}

/** Returns the names of the files in `directory`. */
async function writeFilesOf(target: Target, directory: string): Promise<readonly string[]> {
  const built = path.join(SCRATCH, target.architecture)
  const { debian } = await writePackages(ROOT, built, target)
  if (debian === undefined) throw new Error('a release needs dpkg-deb')
  copyFileSync(debian, path.join(directory, path.basename(debian)))
  const archive = `robustmq-${VERSION}-linux-${target.architecture}.tar.gz`
  execFileSync('tar', ['--owner=0', '--group=0', '-czf', path.join(directory, archive), 'robustmq', 'LICENSES'], { cwd: built })
  return [archive, path.basename(debian)]
}

try {
  await main(process.argv.slice(2))
} catch (error) {
  process.stderr.write(`${messageOf(error)}\n`)
  process.exitCode = 1
} finally {
  rmSync(SCRATCH, { recursive: true, force: true })
}
