// SPDX-License-Identifier: Apache-2.0
// Mutation testing: injects each bug into the compiled program and runs seeds until one detects it. A surviving mutant reveals a
// gap in the simulation, and a replacement that no longer matches is stale. Both fail the run.
import { messageOf } from '../failure.ts'
import { flagsOf } from './catalog.ts'
import { Detector, type Failure, isExpected, summarize, type Verdict } from './detector.ts'
import type { Mutant } from './mutant.ts'
import { simulate } from './mutated-program.ts'

const secondsSince = (startMs: number): string => `${((performance.now() - startMs) / 1000).toFixed(1)} s`

/** Resolves with the exit code. */
export async function huntMutants(hunted: readonly Mutant[], from: number): Promise<number> {
  const detector = new Detector(simulate)
  let failures = 0
  for (const mutant of hunted) {
    const startMs = performance.now()
    const { isDetected, detail, bug } = await detector
      .search(mutant, { flags: flagsOf(mutant), from, count: mutant.seedsMax }, (seeds) => simulate(seeds, mutant))
      .catch((error: unknown): Verdict => ({ isDetected: false, detail: messageOf(error) }))
    process.stdout.write(`${isDetected ? 'ok  ' : 'FAIL'} ${mutant.name} (${mutant.rule}, ${detail}, ${secondsSince(startMs)})\n`)
    if (isDetected) continue
    failures++
    process.stdout.write(`repeat: node dist/test/sim/main.js ${bug ?? `--mutants --from ${from} ${mutant.name}`}\n`)
  }
  if (hunted.length > 1) process.stdout.write(`${hunted.length - failures} passed, ${failures} failed\n`)
  return failures === 0 ? 0 : 1
}

/** Prints how many of `count` seeds detect each mutant, from which its `seedsMax` follows. Runs nothing unmutated. */
export async function sampleMutants(sampled: readonly Mutant[], from: number, count: number): Promise<void> {
  for (const mutant of sampled) {
    const startMs = performance.now()
    const failures: Failure[] = []
    for await (const failure of simulate({ flags: flagsOf(mutant), from, count }, mutant)) failures.push(failure)
    const detections = failures.filter(({ reason }) => isExpected(reason, mutant.expected)).length
    process.stdout.write(`${detections} of ${count} ${mutant.name} in ${secondsSince(startMs)}: ${summarize(failures)}\n`)
  }
}
