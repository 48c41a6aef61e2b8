// SPDX-License-Identifier: Apache-2.0
// Mutation testing: injects each bug into a copy of the compiled program and runs seeds until one detects it. A surviving mutant reveals a
// gap in the simulation, and a replacement that no longer matches is stale. Both fail the run.

import { ARCHIVE_MUTANTS } from './archive-mutants.ts'
import { BROKER_MUTANTS } from './broker-mutants.ts'
import { Detector, type Verdict } from './detector.ts'
import { ENGINE_MUTANTS } from './engine-mutants.ts'
import { EXTERNAL_MUTANTS } from './external-mutants.ts'
import { FEED_MUTANTS } from './feed-mutants.ts'
import { GROUP_MUTANTS } from './group-mutants.ts'
import { HANDOVER_MUTANTS } from './handover-mutants.ts'
import { KAFKA_MUTANTS } from './kafka-mutants.ts'
import { LINK_MUTANTS } from './link-mutants.ts'
import { META_CLIENT_MUTANTS } from './meta-client-mutants.ts'
import { META_MUTANTS } from './meta-mutants.ts'
import { META_SPLIT_MUTANTS } from './meta-split-mutants.ts'
import { MQTT_MUTANTS } from './mqtt-mutants.ts'
import type { Mutant } from './mutant.ts'
import { MutatedProgram, mutate, StaleMutant } from './mutated-program.ts'
import { OPERATION_MUTANTS } from './operation-mutants.ts'
import { PARTITION_MUTANTS } from './partition-mutants.ts'
import { QUEUE_MUTANTS } from './queue-mutants.ts'
import { RAFT_MUTANTS } from './raft-mutants.ts'
import { REPLICA_MUTANTS } from './replica-mutants.ts'
import { RETENTION_MUTANTS } from './retention-mutants.ts'
import { SETTINGS_MUTANTS } from './settings-mutants.ts'
import { STRIPE_SPLIT_MUTANTS } from './stripe-split-mutants.ts'

export const MUTANTS: readonly Mutant[] = [
  ...RAFT_MUTANTS,
  ...MQTT_MUTANTS,
  ...META_MUTANTS,
  ...META_CLIENT_MUTANTS,
  ...META_SPLIT_MUTANTS,
  ...ENGINE_MUTANTS,
  ...BROKER_MUTANTS,
  ...ARCHIVE_MUTANTS,
  ...PARTITION_MUTANTS,
  ...RETENTION_MUTANTS,
  ...SETTINGS_MUTANTS,
  ...STRIPE_SPLIT_MUTANTS,
  ...REPLICA_MUTANTS,
  ...FEED_MUTANTS,
  ...QUEUE_MUTANTS,
  ...KAFKA_MUTANTS,
  ...GROUP_MUTANTS,
  ...EXTERNAL_MUTANTS,
  ...LINK_MUTANTS,
  ...OPERATION_MUTANTS,
  ...HANDOVER_MUTANTS,
]

function flagsOf({ hunt, scenario }: Mutant): readonly string[] {
  if (scenario !== undefined) return [`--${hunt}`, '--story', scenario]
  return hunt === 'brokers' ? ['--brokers', '--fixed-roles'] : [`--${hunt}`]
}

/** Each part selects the mutant of that name, or else all whose names contain it. No parts select every mutant. */
export function selectMutants(parts: readonly string[]): readonly Mutant[] {
  if (parts.length === 0) return MUTANTS
  return parts.flatMap((part) => MUTANTS.find(({ name }) => name === part) ?? MUTANTS.filter(({ name }) => name.includes(part)))
}

/** Prints results in the format of the test runner, which the full tier records. Resolves with the exit code. */
export async function huntMutants(hunted: readonly Mutant[]): Promise<number> {
  if (hunted.length === 0) {
    process.stderr.write('no mutant matches\n')
    return 2
  }
  // Exiting, unlike dying of the signal, removes the copy and stops the simulation.
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130))
  const program = new MutatedProgram()
  const detector = new Detector((seeds) => program.simulate(new Map(), seeds))
  const hunt = async (mutant: Mutant): Promise<Verdict> => {
    try {
      const files = mutate(mutant)
      return await detector.search(mutant, flagsOf(mutant), (seeds) => program.simulate(files, seeds))
    } catch (error) {
      if (error instanceof StaleMutant) return { isDetected: false, detail: error.message }
      throw error
    }
  }
  let failures = 0
  for (const mutant of hunted) {
    const startMs = performance.now()
    const { isDetected, detail } = await hunt(mutant)
    if (!isDetected) failures++
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1)
    process.stdout.write(`${isDetected ? 'ok  ' : 'FAIL'} ${mutant.name} (${mutant.rule}, ${detail}, ${seconds} s)\n`)
  }
  process.stdout.write(`${hunted.length - failures} passed, ${failures} failed\n`)
  return failures === 0 ? 0 : 1
}
