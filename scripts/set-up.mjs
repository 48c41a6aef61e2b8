// SPDX-License-Identifier: Apache-2.0
// Brings a working tree into a state that can run: packages installed, RocksDB loadable on this Node, sources compiled.
// Plain JavaScript on Node built-ins, because it runs before anything is installed. All output goes to stderr.
//
//   node scripts/set-up.mjs [--quiet] [--fresh] [--packages]
//
//   --quiet      prints only problems, and the progress of long work
//   --fresh      installs the packages again, whatever is there
//   --packages   stops before compiling the sources: for a container image, where packages make a layer of their own
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { build, isBuilt } from './set-up/build.mjs'
import { recordCommit } from './set-up/commit.mjs'
import { removeLinkToTemporaryClone } from './set-up/git-install.mjs'
import { install, isInstalled } from './set-up/install.mjs'
import { withLock } from './set-up/lock.mjs'
import { reportProblem, SetUpProblem } from './set-up/problem.mjs'
import { compileWhereNoBinary, isRocksdbProven, provideRocksdb } from './set-up/rocksdb.mjs'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
const FLAGS = ['--quiet', '--fresh', '--packages']

async function main(flags) {
  const unknown = flags.find((flag) => !FLAGS.includes(flag))
  if (unknown !== undefined) throw new SetUpProblem(`set-up does not know ${unknown}`, `Its options are ${FLAGS.join(', ')}.`)
  requireNode(process.versions.node)
  removeLinkToTemporaryClone(ROOT)
  const fresh = flags.includes('--fresh')
  const packagesOnly = flags.includes('--packages')
  if (!fresh && !packagesOnly && isInstalled(ROOT) && isRocksdbProven(ROOT) && isBuilt(ROOT)) return recordCommit(ROOT)

  const say = (line) => process.stderr.write(`${line}\n`)
  const mention = flags.includes('--quiet') ? () => {} : say
  await withLock(ROOT, say, async () => {
    if (fresh || !isInstalled(ROOT)) await install(ROOT, mention)
    await compileWhereNoBinary(ROOT, say)
    if (packagesOnly) return
    if (!isBuilt(ROOT)) await build(ROOT, mention)
    recordCommit(ROOT)
    if (!isRocksdbProven(ROOT)) await provideRocksdb(ROOT, say)
  })
}

/** npm scripts use `exec`, which cmd.exe lacks. npm has node_modules/.bin on the PATH. */
function provideExec() {
  writeFileSync(new URL('../node_modules/.bin/exec.cmd', import.meta.url), '@node scripts/set-up/windows-exec.mjs %*\r\n')
}

function requireNode(version) {
  const wanted = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8')).engines.node.replace('>=', '')
  const [major, minor] = version.split('.').map(Number)
  const [majorMinimum, minorMinimum] = wanted.split('.').map(Number)
  if (major > majorMinimum || (major === majorMinimum && minor >= minorMinimum)) return
  throw new SetUpProblem(
    `this is Node.js ${version}, and RobustMQ needs ${wanted} or newer`,
    'Install a supported version from https://nodejs.org and run the command again.',
  )
}

try {
  await main(process.argv.slice(2))
  if (process.platform === 'win32') provideExec()
} catch (error) {
  reportProblem(error)
}
