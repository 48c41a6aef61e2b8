// SPDX-License-Identifier: Apache-2.0
// Puts the program into a copy of Node.js: https://nodejs.org/api/single-executable-applications.html
import { execFileSync } from 'node:child_process'
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { Bundle } from './bundle.ts'
import type { Target } from './target.ts'

/** The executable section that holds the program, and the fuse that tells Node.js to load it. */
const SECTION = 'NODE_SEA_BLOB'
const FUSE = 'NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2'

/** Throws unless this Node.js executable can receive a program. */
export function requireEmbeddable(node: string): void {
  if (readFileSync(node).includes(FUSE)) return
  throw new Error(
    `${node} cannot become a single binary: it loads Node.js from a shared library, as the builds of many distributions do, or lacks ` +
      'support for single executables. Run this command with an official build from https://nodejs.org',
  )
}

/** Writes `file` atomically. */
export function writeExecutable(root: string, file: string, bundle: Bundle, target: Target): void {
  const directory = mkdtempSync(path.join(tmpdir(), 'robustmq-package-'))
  const draft = `${file}.draft`
  try {
    const blob = writeBlob(directory, bundle)
    mkdirSync(path.dirname(file), { recursive: true })
    copyFileSync(target.node, draft)
    chmodSync(draft, 0o755)
    runNode(root, 'node_modules/postject/dist/cli.js', draft, SECTION, blob, '--sentinel-fuse', FUSE)
    renameSync(draft, file)
  } finally {
    rmSync(draft, { force: true })
    rmSync(directory, { recursive: true, force: true })
  }
}

/** The script and its assets in the form that Node.js reads. Stack traces name the script as the configuration does. */
function writeBlob(directory: string, { script, assets }: Bundle): string {
  const put = (name: string, bytes: Buffer | string): string => {
    const file = path.join(directory, name)
    mkdirSync(path.dirname(file), { recursive: true })
    writeFileSync(file, bytes)
    return name
  }
  const configuration = {
    main: put('robustmq.cjs', script),
    output: 'blob',
    disableExperimentalSEAWarning: true,
    assets: Object.fromEntries([...assets].map(([name, bytes]) => [name, put(`assets/${name}`, bytes)])),
  }
  runNode(directory, '--experimental-sea-config', put('configuration.json', JSON.stringify(configuration)))
  return path.join(directory, configuration.output)
}

/** Shows the output only on failure, because both tools print harmless warnings. */
const runNode = (cwd: string, ...words: readonly string[]): void =>
  void execFileSync(process.execPath, words, { cwd, stdio: ['ignore', 'pipe', 'pipe'] })
