// SPDX-License-Identifier: Apache-2.0
// Builds a single binary for machines without Node.js and, on Debian-based systems, a package with a service. The binary embeds the Node.js
// that runs this script.
//
//   npm run package [-- DIRECTORY]
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { messageOf } from '#base/error'
import { requireEmbeddable } from './package/executable.ts'
import { writePackages } from './package/packages.ts'
import { hostTarget } from './package/target.ts'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))

async function main(directory: string): Promise<void> {
  if (process.platform !== 'linux') throw new Error(`this makes files for Linux, and not yet for ${process.platform}`)
  requireEmbeddable(process.execPath)
  const { executable, debian } = await writePackages(ROOT, directory, hostTarget(ROOT))
  process.stdout.write(`${executable}\n${debian ?? 'no Debian package: there is no dpkg-deb here'}\n`)
}

try {
  await main(path.resolve(process.argv[2] ?? path.join(ROOT, 'dist/package')))
} catch (error) {
  process.stderr.write(`${messageOf(error)}\n`)
  process.exitCode = 1
}
