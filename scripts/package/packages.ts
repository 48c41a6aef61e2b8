// SPDX-License-Identifier: Apache-2.0
// Writes the single binary, its licences and its Debian package for one architecture.
import { spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { VERSION } from '#base/version'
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
  const licenses = collectLicenses(root, bundle.packages)
  writeFileSync(path.join(directory, 'LICENSES'), licenses)
  if (spawnSync('dpkg-deb', ['--version']).error !== undefined) return { executable }
  const { architecture } = target
  return { executable, debian: writeDebianPackage(root, directory, { version: VERSION, architecture, executable, licenses }) }
}
