// SPDX-License-Identifier: Apache-2.0
// `npm install -g` from a git URL, followed by the examples of the README. Installs the last commit, not the working tree.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { codeBlocksAfter } from '../manual-node.ts'
import { temporaryDirectory } from '../server-process.ts'
import { HEAD, testReadmeExamples } from './readme-examples.ts'

const ROOT = new URL('../../../../', import.meta.url)

test('a global installation from a git URL runs the examples of the README', async (context) => {
  const prefix = temporaryDirectory(context)
  // The environment of a shell, without what `npm test` has added.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^npm_(package_|config_.*prefix)/.test(name)))
  execFileSync('npm', ['install', '-g', '--prefix', prefix, `git+${ROOT.href}#${HEAD}`], { cwd: prefix, env, stdio: 'pipe' })

  const executable = join(prefix, 'bin/robustmq')
  assert.doesNotMatch(execFileSync(executable, ['--version', '--verbose'], { encoding: 'utf8' }), /dirty/)
  await testReadmeExamples(context, executable)

  const [embedding = ''] = codeBlocksAfter('README.md', '## Embedding in Node.js')
  const printed = execFileSync(process.execPath, ['--input-type=module', '-e', embedding], { cwd: join(prefix, 'lib'), encoding: 'utf8' })
  assert.match(printed, /^mqtt:\/\/127\.0\.0\.1:\d+\n$/)
})
