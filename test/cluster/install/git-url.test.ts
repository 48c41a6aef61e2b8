// SPDX-License-Identifier: Apache-2.0
// `npm install -g` from a git URL, followed by the example of the README. Installs the last commit, not the working tree.
import assert from 'node:assert/strict'
import { execFileSync, execSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { test } from 'node:test'
import { ServerProcess, temporaryDirectory } from '../server-process.ts'

const ROOT = new URL('../../../../', import.meta.url)

test('a global installation from a git URL runs the example of the README', async (context) => {
  const prefix = temporaryDirectory(context)
  // The environment of a shell, without what `npm test` has added.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^npm_(package_|config_.*prefix)/.test(name)))
  const commit = execFileSync('git', ['rev-parse', 'HEAD'], { cwd: ROOT, encoding: 'utf8' }).trim()
  execFileSync('npm', ['install', '-g', '--prefix', prefix, `git+${ROOT.href}#${commit}`], { cwd: prefix, env, stdio: 'pipe' })

  const executable = join(prefix, 'bin/robustmq')
  const server = await ServerProcess.start({ directory: join(prefix, 'data'), executable, isSingleBinary: true, context })
  const example = readFileSync(new URL('README.md', ROOT), 'utf8').match(/(?<=^npx )robustmq (pub|sub) .*/gm) ?? []
  const shell = { cwd: prefix, env: { ...env, PATH: join(prefix, 'bin') + delimiter + env['PATH'] }, timeout: 60_000 }
  const printed = example.map((line) => execSync(line.replace(/pub|sub/, `$& -p ${server.port}`), shell).toString())
  assert.deepEqual(printed, ['', '', 'plant/line1 hello\n'])
  assert.equal(await server.stop(), 0)
})
