// SPDX-License-Identifier: Apache-2.0
// Applies mutants to a copy of the compiled program, and runs the simulator there.
import { execFile } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { RunResult, Seeds } from './detector.ts'
import type { Mutant, Replacement } from './mutant.ts'

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))
/** Inside the repository, so that a copy finds its packages. */
const COPIES = join(ROOT, 'dist-mutants')
const COPIED = ['package.json', 'dist/src', 'dist/roles', 'dist/test']
/** A process that runs longer has hung, or the machine is overloaded. */
const RUN_MS_MAX = 300_000

/** Texts by their path below dist. */
type Files = ReadonlyMap<string, string>

/** The code that a mutant replaces has changed. */
export class StaleMutant extends Error {}

export const replacementsOf = (mutant: Mutant): readonly Replacement[] => [mutant, mutant.also ?? []].flat()

/** The files that the mutant changes. */
export function mutate(mutant: Mutant): Files {
  const files = new Map<string, string>()
  for (const { file, from, to } of replacementsOf(mutant)) {
    const path = join(ROOT, 'dist', file)
    if (!existsSync(path)) throw new StaleMutant(`${file} does not exist`)
    const parts = (files.get(file) ?? readFileSync(path, 'utf8')).split(from)
    if (parts.length !== 2) throw new StaleMutant(`its text is in ${file} ${parts.length - 1} times`)
    files.set(file, parts.join(to))
  }
  return files
}

/** One copy serves all mutants, one run at a time, and is removed when the process exits. A module hook would slow every import of every run. */
export class MutatedProgram {
  readonly #dist: string
  readonly #exit = new AbortController()

  constructor() {
    mkdirSync(COPIES, { recursive: true })
    const copy = mkdtempSync(join(COPIES, 'copy-'))
    process.on('exit', () => {
      this.#exit.abort()
      rmSync(copy, { recursive: true, force: true })
    })
    for (const part of COPIED)
      cpSync(join(ROOT, part), join(copy, part), { recursive: true, filter: (file) => !/\.(map|test\.js)$/.test(file) })
    this.#dist = join(copy, 'dist')
  }

  async simulate(changed: Files, seeds: Seeds): Promise<RunResult> {
    const originals = new Map([...changed.keys()].map((file) => [file, readFileSync(join(this.#dist, file), 'utf8')]))
    this.#write(changed)
    try {
      return await this.#run(seeds)
    } finally {
      this.#write(originals)
    }
  }

  #write(files: Files): void {
    for (const [file, text] of files) writeFileSync(join(this.#dist, file), text)
  }

  #run({ flags, from, count }: Seeds): Promise<RunResult> {
    const argv = [join(this.#dist, 'test/sim/main.js'), ...flags, '--from', String(from), '--seeds', String(count), '--brief']
    return new Promise((resolve) => {
      execFile(process.execPath, argv, { timeout: RUN_MS_MAX, signal: this.#exit.signal }, (error, output, errors) => {
        const [, seed, reason] = /^found (\d+) (.*)$/m.exec(output) ?? []
        if (reason !== undefined) resolve({ kind: 'failed', seed: Number(seed), reason })
        else if (error === null) resolve({ kind: 'passed' })
        else if (error.killed) resolve({ kind: 'aborted', reason: `no end within ${RUN_MS_MAX / 1000} s` })
        else resolve({ kind: 'aborted', reason: `the process died: ${/^\w*Error\b.*/m.exec(errors)?.[0] ?? error.signal ?? error.code}` })
      })
    })
  }
}
