// SPDX-License-Identifier: Apache-2.0
// Mutation testing: injects each bug into a copy of the compiled program and runs seeds until one detects it. A surviving mutant reveals a
// gap in the simulation, and a replacement that no longer matches is stale. Both fail the run.
import { spawn } from 'node:child_process'
import { cp, link, mkdir, readdir, readFile, rm, unlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ARCHIVE_MUTANTS } from './archive-mutants.ts'
import { BROKER_MUTANTS } from './broker-mutants.ts'
import { ENGINE_MUTANTS } from './engine-mutants.ts'
import { EXTERNAL_MUTANTS } from './external-mutants.ts'
import { FEED_MUTANTS } from './feed-mutants.ts'
import { GROUP_MUTANTS } from './group-mutants.ts'
import { KAFKA_MUTANTS } from './kafka-mutants.ts'
import { LINK_MUTANTS } from './link-mutants.ts'
import { META_CLIENT_MUTANTS } from './meta-client-mutants.ts'
import { META_MUTANTS } from './meta-mutants.ts'
import { META_SPLIT_MUTANTS } from './meta-split-mutants.ts'
import { MQTT_MUTANTS } from './mqtt-mutants.ts'
import type { Hunt, Mutant, Replacement } from './mutant.ts'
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
]

/** The compiled program's directory, and the directory for its copies. */
const DIST = fileURLToPath(new URL('../../../', import.meta.url))
const ROOT = dirname(join(DIST, '.'))
const COPIES = join(ROOT, 'dist-mutants')
/** Seeds that one process runs. */
const SEEDS_TOGETHER = 20
/** A process that runs longer has hung, or the machine is overloaded. */
const HUNT_MS_MAX = 300_000

const FLAGS: Readonly<Record<Hunt, readonly string[]>> = {
  cluster: ['--cluster'],
  topology: ['--topologies'],
  mqtt: ['--single'],
  meta: ['--meta'],
  metaClients: ['--meta-clients'],
  engine: ['--engine'],
  brokers: ['--brokers', '--fixed-roles'],
  splits: ['--splits'],
  archive: ['--archive'],
  partitions: ['--partitions'],
  settings: ['--settings'],
  retention: ['--retention'],
  stalls: ['--stalls'],
  returns: ['--returns'],
  queues: ['--queues'],
  kafka: ['--kafka'],
  groups: ['--groups'],
  external: ['--external'],
  links: ['--links'],
}

type Outcome =
  | { readonly kind: 'found'; readonly checker: string; readonly seed: number }
  | { readonly kind: 'survived' }
  | { readonly kind: 'invalid' }
  | { readonly kind: 'endless'; readonly seed: number }
  | { readonly kind: 'outdated'; readonly count: number }

export const replacementsOf = (mutant: Mutant): readonly Replacement[] => [mutant, mutant.also ?? []].flat()

/** How often the compiled program has the text that the mutant replaces: exactly once, unless the list is out of date. */
export async function countText({ file, from }: Replacement): Promise<number> {
  return (await readFile(join(DIST, file), 'utf8')).split(from).length - 1
}

/** Consecutive rounds take different samples, and this many rounds cover all mutants. */
const SAMPLE_ROUNDS = 10

export const sampleMutants = (round: number): readonly Mutant[] => MUTANTS.filter((_, at) => at % SAMPLE_ROUNDS === round % SAMPLE_ROUNDS)

/** Resolves with the exit code of the command. */
export async function huntMutants(hunted: readonly Mutant[]): Promise<number> {
  if (hunted.length === 0) {
    process.stderr.write('no mutant matches\n')
    return 2
  }
  let failures = 0
  process.stdout.write(`${row('mutant', 'rule', 'found by', 'seed')}\n`)
  for (const mutant of hunted) {
    const outcome = await hunt(mutant)
    if (outcome.kind !== 'found') failures++
    process.stdout.write(`${describe(mutant, outcome)}\n`)
  }
  process.stdout.write(
    failures === 0 ? `all ${hunted.length} mutants were found\n` : `${failures} of ${hunted.length} mutants were not found\n`,
  )
  return failures === 0 ? 0 : 1
}

async function hunt(mutant: Mutant): Promise<Outcome> {
  const copy = join(COPIES, mutant.name)
  await rm(copy, { recursive: true, force: true })
  try {
    await linkTree(DIST, join(copy, 'dist'))
    await cp(join(ROOT, 'package.json'), join(copy, 'package.json'))
    for (const replacement of replacementsOf(mutant)) {
      const count = await countText(replacement)
      if (count !== 1) return { kind: 'outdated', count }
      const path = join(copy, 'dist', replacement.file)
      const text = await readFile(path, 'utf8')
      // Removes the hard link first, or the write would change the original.
      await unlink(path)
      await writeFile(
        path,
        text.replace(replacement.from, () => replacement.to),
      )
    }
    const end = mutant.seedFirst + mutant.seedsMax
    for (let from = mutant.seedFirst; from < end; from += SEEDS_TOGETHER) {
      const outcome = await run(mutant, join(copy, 'dist/test/sim/main.js'), from, Math.min(SEEDS_TOGETHER, end - from))
      if (outcome.kind !== 'survived') return outcome
    }
    return { kind: 'survived' }
  } finally {
    await rm(copy, { recursive: true, force: true })
  }
}

function run({ hunt: kind, scenario }: Mutant, main: string, from: number, count: number): Promise<Outcome> {
  return new Promise((resolve) => {
    const seeds = ['--from', String(from), '--seeds', String(count)]
    const child = spawn(process.execPath, [main, ...(scenario === undefined ? FLAGS[kind] : ['--story', scenario]), ...seeds, '--brief'], {
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    let output = ''
    child.stdout.on('data', (chunk: Buffer) => {
      output += chunk.toString()
    })
    let errors = ''
    let isInvalid = false
    child.stderr.on('data', (chunk: Buffer) => {
      isInvalid ||= chunk.includes('SyntaxError')
      errors = (errors + chunk.toString()).slice(-500)
    })
    let hangs = false
    const timer = setTimeout(() => {
      hangs = true
      child.kill('SIGKILL')
    }, HUNT_MS_MAX)
    child.on('close', (code) => {
      clearTimeout(timer)
      const told = /^found (\d+) (.*)$/m.exec(output)
      if (told !== null) resolve({ kind: 'found', seed: Number(told[1]), checker: told[2] as string })
      else if (hangs) resolve({ kind: 'endless', seed: from })
      else if (isInvalid) resolve({ kind: 'invalid' })
      else if (code !== 0)
        resolve({
          kind: 'found',
          seed: 0,
          checker: `the command ended: ${errors.split('\n').find((line) => line.includes('Error')) ?? code}`,
        })
      else resolve({ kind: 'survived' })
    })
  })
}

/** Copies a directory tree cheaply with hard links. */
async function linkTree(from: string, to: string): Promise<void> {
  await mkdir(to, { recursive: true })
  for (const entry of await readdir(from, { withFileTypes: true })) {
    const [source, target] = [join(from, entry.name), join(to, entry.name)]
    if (entry.isDirectory()) await linkTree(source, target)
    else if (entry.name.endsWith('.js') || entry.name.endsWith('.json')) await link(source, target)
  }
}

function describe({ name, rule, expected, seedsMax }: Mutant, outcome: Outcome): string {
  switch (outcome.kind) {
    case 'found': {
      const mark = expected.some((checker) => outcome.checker.includes(checker)) ? '' : ' (not expected)'
      return row(name, rule, outcome.checker + mark, String(outcome.seed))
    }
    case 'survived':
      return row(name, rule, 'SURVIVED', `${seedsMax} runs`)
    case 'invalid':
      return row(name, rule, 'INVALID: the replacement does not parse', '-')
    case 'endless':
      return row(name, rule, `NO END within ${HUNT_MS_MAX / 1000} s`, `${outcome.seed} or later`)
    case 'outdated':
      return row(name, rule, `OUTDATED: its text is there ${outcome.count} times`, '-')
  }
}

const row = (name: string, rule: string, checker: string, seed: string): string =>
  `${name.padEnd(48)} ${rule.padEnd(12)} ${checker.padEnd(40)} ${seed}`
