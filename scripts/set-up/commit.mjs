// SPDX-License-Identifier: Apache-2.0
// Records the git commit of the sources. The program reads it from a file at startup, so a new commit needs no compilation.
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'

/** Read by src/runtime/program/program-files.ts. Empty if the commit is unknown. */
const OUTPUT = 'dist/program/COMMIT'
/** Filled in by `git archive`. From hosts such as GitHub, npm downloads such an archive instead of cloning. */
const ARCHIVED = 'scripts/set-up/archived-commit'
const DIGITS = 12

export function recordCommit(root) {
  const commit = commitOfClone(root) ?? commitOfArchive(root) ?? ''
  const output = path.join(root, OUTPUT)
  if (readIfPresent(output) !== commit) writeFileSync(output, commit)
}

/** Ends in `-dirty` if the program's sources have uncommitted changes. */
function commitOfClone(root) {
  // Git must neither search the parent directories, nor follow the variables that a hook of another repository inherits.
  const repository = ['--git-dir=.git', '--work-tree=.', '--no-optional-locks']
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('GIT_')))
  // A Windows checkout has other modes and line endings when it is copied into an image.
  const settings = ['-c', 'core.fileMode=false', '-c', 'core.autocrlf=input']
  const query = ['status', '--porcelain=v2', '--branch', '--no-ahead-behind', '--untracked-files=no', '--', 'src', 'roles']
  const { status, stdout } = spawnSync('git', [...repository, ...settings, ...query], { cwd: root, env, encoding: 'utf8' })
  const commit = status === 0 ? /^# branch\.oid ([0-9a-f]+)$/m.exec(stdout)?.[1].slice(0, DIGITS) : undefined
  return commit !== undefined && /^[^#]/m.test(stdout) ? `${commit}-dirty` : commit
}

const commitOfArchive = (root) => /^[0-9a-f]{40}/.exec(readIfPresent(path.join(root, ARCHIVED)) ?? '')?.[0].slice(0, DIGITS)

const readIfPresent = (file) => (existsSync(file) ? readFileSync(file, 'utf8') : undefined)
