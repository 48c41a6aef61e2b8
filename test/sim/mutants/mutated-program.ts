// SPDX-License-Identifier: Apache-2.0
// Applies mutants to the text of the compiled program, and runs the simulator in a child process, since a mutant may hang or kill it.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { CRASH } from '../failure.ts'
import { DIST, type Files } from '../linker.ts'
import type { Failure, Seeds } from './detector.ts'
import type { Mutant, Replacement } from './mutant.ts'

/** A seed that runs longer has hung, or the machine is overloaded. */
const SEED_MS_MAX = 180_000
const USAGE_ERROR = 2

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

/** One process runs all seeds, so that the JIT warms up once. Another takes over after a seed that kills it or hangs. */
export async function* simulate({ flags, from, count }: Seeds, mutant?: Mutant): AsyncGenerator<Failure> {
  const injection = mutant === undefined ? [] : ['--inject', mutant.name]
  for (let next = from; next < from + count; ) {
    const range = ['--from', String(next), '--seeds', String(from + count - next)]
    const last = yield* runProcess([...injection, ...flags, ...range, '--brief'])
    next = last + 1
  }
}

/** Returns the last seed that began. Throws if the command itself is at fault. */
async function* runProcess(words: readonly string[]): AsyncGenerator<Failure, number> {
  const child = spawn(process.execPath, [join(DIST, 'test/sim/main.js'), ...words], { stdio: ['ignore', 'pipe', 'pipe'] })
  const ended = Promise.all([text(child.stderr), once(child, 'close')])
  const stop = () => child.kill('SIGKILL')
  const watchdog = setTimeout(stop, SEED_MS_MAX)
  process.on('exit', stop)
  try {
    let seed: number | undefined
    let isComplete = false
    for await (const line of createInterface({ input: child.stdout })) {
      watchdog.refresh()
      const [, event, number, reason = ''] = /^(begin|found|end) (\d+) ?(.*)$/.exec(line) ?? []
      if (event === undefined) continue
      seed = Number(number)
      isComplete = event !== 'begin'
      if (event === 'found') yield { seed, reason }
    }
    const [errors] = await ended
    const cause = /^\w*Error\b.*/m.exec(errors)?.[0] ?? child.signalCode ?? errors.trim()
    if (seed === undefined || child.exitCode === USAGE_ERROR) throw new Error(`the simulation did not start: ${cause}`)
    if (!isComplete) yield { seed, reason: CRASH + (child.killed ? `no end within ${SEED_MS_MAX / 1000} s` : `the process died: ${cause}`) }
    return seed
  } finally {
    clearTimeout(watchdog)
    process.off('exit', stop)
    stop()
  }
}
