// SPDX-License-Identifier: Apache-2.0
// Builds a single binary for machines without Node.js and, on Debian-based systems, a package with a service. The binary embeds the Node.js
// that runs this script.
//
//   npm run package [-- DIRECTORY]
import { spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { bundleProgram } from './package/bundle.ts'
import { writeDebianPackage } from './package/debian.ts'
import { writeExecutable } from './package/executable.ts'
import { collectLicenses } from './package/licenses.ts'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))

async function main(directory: string): Promise<void> {
  if (process.platform !== 'linux') throw new Error(`this makes files for Linux, and not yet for ${process.platform}`)
  const say = (line: string): void => void process.stdout.write(`${line}\n`)
  const bundle = await bundleProgram(ROOT)
  const executable = path.join(directory, 'robustmq')
  writeExecutable(ROOT, executable, bundle)
  say(executable)
  const licenses = collectLicenses(ROOT, bundle.packages)
  writeFileSync(path.join(directory, 'LICENSES'), licenses)
  if (spawnSync('dpkg-deb', ['--version']).error !== undefined) return say('no Debian package: there is no dpkg-deb here')
  const { version } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as { readonly version: string }
  say(writeDebianPackage(ROOT, directory, { version, executable, licenses }))
}

await main(path.resolve(process.argv[2] ?? path.join(ROOT, 'dist/package')))
