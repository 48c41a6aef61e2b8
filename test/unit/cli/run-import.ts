// SPDX-License-Identifier: Apache-2.0
// Runs `robustmq import` on files in memory, and loads its output as a node would.
import assert from 'node:assert/strict'
import { basename, dirname, resolve } from 'node:path'
import { must } from '#base/assert'
import { openImportShell } from '../../../roles/command/import-shell.ts'
import { readConfig } from '../../../roles/configuration/configuration.ts'
import { runImportCommand } from '../../../src/cli/import/import-command.ts'

export type Files = Readonly<Record<string, string | Buffer>>

export async function run(words: readonly string[], files: Files) {
  let [out, err] = ['', '']
  const code = await runImportCommand(words, {
    ...openImportShell(process, {
      read: (path) => Buffer.from(must(files[path], 'the file exists')),
      list: (directory) => Object.keys(files).flatMap((path) => (dirname(path) === directory ? basename(path) : [])),
      exists: (wanted) => Object.keys(files).some((path) => path === wanted || dirname(path) === wanted),
      resolve,
    }),
    out: async (text) => {
      out += text
    },
    err: (text) => {
      err += text
    },
  })
  const loaded = readConfig({ file: 'out', settings: [] }, { environment: {}, readFile: () => Buffer.from(out) })
  assert.ok(loaded.kind === 'loaded')
  assert.equal(out === '', code !== 0, err)
  const located = (kind: string) => [...(err.match(new RegExp(`^.*(?=: ${kind}: )`, 'gm')) ?? [])].sort()
  return { code, out, err, config: loaded.config, warnings: located('warning'), errors: located('error') }
}
