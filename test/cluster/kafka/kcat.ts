// SPDX-License-Identifier: Apache-2.0
// Runs kcat and other command-line clients.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'

/** Resolves with the lines that a program prints. */
export async function linesOf(program: string, words: readonly string[], input = ''): Promise<string[]> {
  const running = promisify(execFile)(program, words, { maxBuffer: 1 << 26, timeout: 180_000 })
  running.child.stdin?.on('error', () => {}).end(input)
  return (await running).stdout.split('\n').slice(0, -1)
}

/** `words` holds kcat's arguments, separated by single spaces. */
export const runKcat = (bootstrap: string, words: string, input?: string): Promise<string[]> =>
  linesOf('kcat', ['-b', bootstrap, '-m', '60', '-X', 'check.crcs=true', '-X', 'fetch.wait.max.ms=20', ...words.split(' ')], input)
