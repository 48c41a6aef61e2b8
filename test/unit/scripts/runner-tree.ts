// SPDX-License-Identifier: Apache-2.0
// A temporary tree with the test runners and some tests.
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

export const SCRIPTS = fileURLToPath(new URL('../../../../scripts', import.meta.url))

export class RunnerTree {
  readonly root = mkdtempSync(path.join(tmpdir(), 'robustmq-runner-'))

  /** `tests` maps a path below test/, without its extension, to code. */
  constructor(tests: Readonly<Record<string, string>>) {
    for (const name of ['run-tests.mjs', 'run-tests', 'test-full.mjs', 'test-full', 'set-up/command.mjs'])
      cpSync(path.join(SCRIPTS, name), path.join(this.root, 'scripts', name), { recursive: true })
    this.put('test/costs.json', '{}')
    for (const [name, code] of Object.entries(tests)) this.putTest(name, code)
  }

  put(file: string, text: string): void {
    mkdirSync(path.join(this.root, path.dirname(file)), { recursive: true })
    writeFileSync(path.join(this.root, file), text)
  }

  putTest(name: string, code: string): void {
    this.put(`test/${name}.test.ts`, code)
    this.put(`dist/test/${name}.test.js`, `const { test, describe, it, after } = require('node:test')\n${code}`)
  }

  run(runner: string, argv: readonly string[], added: Readonly<Record<string, string>> = {}) {
    const options = { cwd: this.root, encoding: 'utf8', env: { PATH: process.env['PATH'], ...added } } as const
    const { status: code, stdout } = spawnSync(process.execPath, [`scripts/${runner}.mjs`, ...argv], options)
    const lines = stdout.trimEnd().split('\n')
    const named = (mark: string) =>
      [...stdout.matchAll(new RegExp(`^${mark} \\[\\d+/\\d+\\] (?:\\S*/)?(\\w+)`, 'gm'))].map(([, name]) => name)
    return { code, stdout, lines, lastLine: lines.at(-1), ran: named('....'), failed: named('FAIL') }
  }

  remove(): void {
    rmSync(this.root, { recursive: true, force: true })
  }
}
