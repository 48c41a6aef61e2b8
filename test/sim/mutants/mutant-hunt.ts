// SPDX-License-Identifier: Apache-2.0
// Mutation testing: injects each bug into the compiled program and runs seeds until one detects it. A surviving mutant reveals a
// gap in the simulation, and a replacement that no longer matches is stale. Both fail the run.
import { flagsOf, pinSeed } from './catalog.ts'
import { Detector, type SearchOptions } from './detector.ts'
import type { PinnedMutant } from './mutant.ts'
import { simulate } from './mutated-program.ts'

/** Resolves with the exit code. */
export async function huntMutants(hunted: readonly PinnedMutant[], options: SearchOptions): Promise<number> {
  // Exiting, unlike dying of the signal, stops the simulation.
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130))
  const detector = new Detector(simulate, options)
  let failures = 0
  for (const mutant of hunted) {
    const startMs = performance.now()
    const { seed, detail } = await detector.search(mutant, flagsOf(mutant), (seeds) => simulate(seeds, mutant))
    if (seed === undefined) failures++
    else if (options.updates) pinSeed(mutant, seed)
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1)
    process.stdout.write(`${seed === undefined ? 'FAIL' : 'ok  '} ${mutant.name} (${mutant.rule}, ${detail}, ${seconds} s)\n`)
  }
  if (hunted.length > 1) process.stdout.write(`${hunted.length - failures} passed, ${failures} failed\n`)
  return failures === 0 ? 0 : 1
}
