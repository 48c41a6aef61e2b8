// SPDX-License-Identifier: Apache-2.0
// Checks that mutants still apply to the compiled program, without running a simulation.
import { Script } from 'node:vm'
import { transform } from 'esbuild'
import { messageOf } from '../failure.ts'
import type { Mutant } from './mutant.ts'
import { mutate, replacementsOf } from './mutated-program.ts'

function isKeyword(word: string): boolean {
  try {
    new Script(`'use strict'; async (${word}) => {}`)
    return false
  } catch {
    return true
  }
}

/** Rejects if `code` does not parse, or uses a word of `edited` as an undeclared variable. `define` replaces exactly those uses. */
export async function requireValid(code: string, edited: string): Promise<void> {
  const names = (edited.match(/\b[A-Za-z_]\w*/g) ?? []).filter((name) => !(name in globalThis) && !isKeyword(name))
  const define = Object.fromEntries(names.map((name) => [name, `UNDECLARED_${name}`]))
  const result = await transform(code, { define, logOverride: { 'assign-to-constant': 'error', 'assign-to-define': 'error' } })
  const undeclared = /UNDECLARED_(\w+)/.exec(result.code)
  if (undeclared !== null) throw new Error(`${undeclared[1]} is not defined`)
}

/** Each mutant must match exactly once, parse, and use only names in scope. Resolves with the exit code. */
export async function checkMutants(mutants: readonly Mutant[]): Promise<number> {
  let stale = 0
  for (const mutant of mutants) {
    const edited = replacementsOf(mutant).flatMap(({ from, to }) => [from, to])
    try {
      for (const code of mutate(mutant).values()) await requireValid(code, edited.join(' '))
    } catch (error) {
      stale++
      process.stdout.write(`FAIL ${mutant.name}: ${messageOf(error)}\n`)
    }
  }
  process.stdout.write(`${mutants.length - stale} of ${mutants.length} mutants apply to the program\n`)
  return stale === 0 ? 0 : 1
}
