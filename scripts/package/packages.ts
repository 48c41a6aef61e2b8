// SPDX-License-Identifier: Apache-2.0
// Writes the single binary, its licences and its Debian package for one architecture.
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { VERSION } from '#base/version'
import { CACHE_DIRECTORY, userCachePath } from '../../src/runtime/program/chunk-loader.ts'
import { bundleProgram } from './bundle.ts'
import { writeDebianPackage } from './debian.ts'
import { writeExecutable } from './executable.ts'
import { collectLicenses } from './licenses.ts'
import type { Target } from './target.ts'

interface Packages {
  readonly executable: string
  /** Absent on a machine without dpkg-deb. */
  readonly debian?: string
}

export async function writePackages(root: string, directory: string, target: Target): Promise<Packages> {
  const bundle = await bundleProgram(root, target)
  const executable = path.join(directory, 'robustmq')
  writeExecutable(root, executable, bundle, target)
  // Only the binary itself can produce its code cache, so it is written twice.
  if (target.architecture === process.arch) {
    const assets = new Map([...bundle.assets, ...codeCacheOf(root, executable)])
    writeExecutable(root, executable, { ...bundle, assets }, target)
  }
  const licenses = collectLicenses(root, bundle.packages)
  writeFileSync(path.join(directory, 'LICENSES'), licenses)
  if (spawnSync('dpkg-deb', ['--version']).error !== undefined) return { executable }
  const { architecture } = target
  return { executable, debian: writeDebianPackage(root, directory, { version: VERSION, architecture, executable, licenses }) }
}

/** Runs the executable, and returns the cache entries that it wrote as assets. */
function codeCacheOf(root: string, executable: string): ReadonlyMap<string, Buffer> {
  const directory = mkdtempSync(path.join(tmpdir(), 'robustmq-package-'))
  try {
    const env = { ...process.env, TMPDIR: directory, NODE_V8_COVERAGE: '' }
    execFileSync(process.execPath, [path.join(root, 'scripts/warm-code-cache.mjs'), executable], { env })
    const cache = userCachePath(directory)
    return new Map(readdirSync(cache).map((key) => [`${CACHE_DIRECTORY}/${key}`, readFileSync(path.join(cache, key))]))
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
