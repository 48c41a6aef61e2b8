// SPDX-License-Identifier: Apache-2.0
// Commands, whose CPU time counts as the server's.
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'

export const isInstalled = (program: string): boolean => spawnSync(program, ['--help'], { stdio: 'ignore' }).error === undefined

/** Resolves with the standard output, and rejects if the command fails. */
export async function command(
  [program = '', ...words]: readonly string[],
  { environment = {}, input = '' }: { readonly environment?: Readonly<Record<string, string>>; readonly input?: string } = {},
): Promise<string> {
  const child = spawn(program, words, { env: { ...process.env, ...environment } })
  // A command that reads no input may exit before the pipe is closed.
  child.stdin.on('error', () => {}).end(input)
  const [output, errors, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
  assert.equal(code, 0, errors)
  return output
}
