// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { temporaryDirectory } from '../../cluster/server-process.ts'

const ROOT = new URL('../../../../', import.meta.url)
const { recordCommit } = (await import(new URL('scripts/set-up/commit.mjs', ROOT).href)) as { recordCommit(root: string): void }

const NEEDS_GIT = { skip: spawnSync('git', ['--version']).status !== 0 && 'git is not installed' }

/** Excludes the user's git configuration. */
const git = (cwd: string, ...words: readonly string[]): string =>
  execFileSync('git', words, { cwd, env: { PATH: process.env['PATH'] }, encoding: 'utf8', stdio: 'pipe' }).trim()

function commitAll(clone: string): string {
  git(clone, 'add', 'src', 'scripts', '.gitattributes')
  git(clone, '-c', 'user.name=a', '-c', 'user.email=a@example.com', 'commit', '--allow-empty', '-m', 'change')
  return git(clone, 'rev-parse', '--short=12', 'HEAD')
}

function createClone(context: TestContext) {
  const clone = temporaryDirectory(context)
  for (const directory of ['src', 'scripts/set-up']) mkdirSync(join(clone, directory), { recursive: true })
  cpSync(new URL('.gitattributes', ROOT), join(clone, '.gitattributes'))
  writeFileSync(join(clone, 'scripts/set-up/archived-commit'), '$Format:%H$\n')
  writeFileSync(join(clone, 'src/a.ts'), 'first\n')
  git(clone, 'init')
  return { clone, commit: commitAll(clone) }
}

function recordedIn(root: string): string {
  mkdirSync(join(root, 'dist/program'), { recursive: true })
  recordCommit(root)
  return readFileSync(join(root, 'dist/program/COMMIT'), 'utf8')
}

test('a clone records its current commit, and marks uncommitted changes', NEEDS_GIT, (context) => {
  const { clone, commit } = createClone(context)
  assert.equal(recordedIn(clone), commit)
  writeFileSync(join(clone, 'src/a.ts'), 'second\n')
  assert.equal(recordedIn(clone), `${commit}-dirty`)
  const next = commitAll(clone)
  assert.equal(recordedIn(clone), next)
})

test('a worktree and an archive record their own commit inside another repository', NEEDS_GIT, (context) => {
  const { clone, commit } = createClone(context)
  git(clone, 'worktree', 'add', '--detach', 'worktree')
  git(clone, 'archive', '--prefix=archive/', '-o', 'archive.tar', 'HEAD')
  execFileSync('tar', ['-xf', 'archive.tar'], { cwd: clone })
  commitAll(clone)
  for (const name of ['worktree', 'archive']) assert.equal(recordedIn(join(clone, name)), commit, name)
})

test('a copy without history records no commit, even inside another repository', NEEDS_GIT, (context) => {
  const { clone } = createClone(context)
  recordedIn(clone)
  for (const name of ['scripts', 'dist']) cpSync(join(clone, name), join(clone, 'copy', name), { recursive: true })
  assert.equal(recordedIn(join(clone, 'copy')), '')
})

test("an image's build context has the commit", NEEDS_GIT, (context) => {
  const { clone, commit } = createClone(context)
  const ignored = readFileSync(new URL('.dockerignore', ROOT), 'utf8').match(/^\.git.*/gm) ?? []
  for (const name of ignored) rmSync(join(clone, name), { recursive: true, force: true })
  assert.equal(recordedIn(clone), commit)
})
