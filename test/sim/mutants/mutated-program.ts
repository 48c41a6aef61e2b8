// SPDX-License-Identifier: Apache-2.0
// Applies mutants to the text of the compiled program, and runs the simulator in a child process, since a mutant may hang or kill it.
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { DIST, type Files } from '../linker.ts'
import type { RunResult, Seeds } from './detector.ts'
import type { Mutant, Replacement } from './mutant.ts'

/** A process that runs longer has hung, or the machine is overloaded. */
const RUN_MS_MAX = 300_000

export const replacementsOf = (mutant: Mutant): readonly Replacement[] => [mutant, mutant.also ?? []].flat()

/** The files that the mutant changes. Throws if the code that it replaces has changed. */
export function mutate(mutant: Mutant): Files {
  const files = new Map<string, string>()
  for (const { file, from, to } of replacementsOf(mutant)) {
    const parts = (files.get(file) ?? readFileSync(join(DIST, file), 'utf8')).split(from)
    if (parts.length !== 2) throw new Error(`the mutant's text is in ${file} ${parts.length - 1} times`)
    files.set(file, parts.join(to))
  }
  return files
}

export function simulate({ flags, from, count }: Seeds, mutant?: Mutant): Promise<RunResult> {
  const injection = mutant === undefined ? [] : ['--inject', mutant.name]
  const argv = [join(DIST, 'test/sim/main.js'), ...injection, ...flags, '--from', String(from), '--seeds', String(count), '--brief']
  return new Promise((resolve) => {
    const stop = () => child.kill()
    process.on('exit', stop)
    const child = execFile(process.execPath, argv, { timeout: RUN_MS_MAX }, (error, output, errors) => {
      process.off('exit', stop)
      const [, seed, reason] = /^found (\d+) (.*)$/m.exec(output) ?? []
      if (reason !== undefined) resolve({ kind: 'failed', seed: Number(seed), reason })
      else if (error === null) resolve({ kind: 'passed' })
      else if (error.killed) resolve({ kind: 'aborted', reason: `no end within ${RUN_MS_MAX / 1000} s` })
      else resolve({ kind: 'aborted', reason: `the process died: ${/^\w*Error\b.*/m.exec(errors)?.[0] ?? error.signal ?? error.code}` })
    })
  })
}
