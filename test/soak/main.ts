// SPDX-License-Identifier: Apache-2.0
// The soak of all features together; see README.md.
//
//   npm run soak -- [--minutes 40] [--seed N] [--tick 5] [--hold] [--heap-snapshots DIRECTORY]

import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { SPLIT_KINDS } from '#contract/client/cluster/group-split'
import { SimRandom } from '../sim/world/random.ts'
import { restoreFile, restorePoint, untilNextPoint } from './backups.ts'
import { changeSettings, changeStorage, undoMistake } from './changes.ts'
import { RETENTION_MINUTES } from './configuration.ts'
import { Deployment, ZONES } from './deployment.ts'
import { crash, FAULTS, reconnectStorm, type Soak } from './faults.ts'
import { MachineLoad } from './machine-load.ts'
import type { SoakScope } from './node.ts'
import { addEngine, removeEngine, split, upgrade } from './operations.ts'
import type { Operation } from './operator.ts'
import { ResourceUse } from './resources.ts'
import { Traffic } from './traffic.ts'

/** Resource use is judged only in a run that is long enough for retention to replace all data several times. */
const LEVEL_MINUTES_MIN = 5 * RETENTION_MINUTES
/** How long the previous release runs: until it has written packs, compacted, and dropped local copies of archived messages. */
const RELEASED_MINUTES = 2
const OUTCOME_CHARACTERS = 4000
/** A heap snapshot stalls its node, for minutes if the cores are busy. */
const SNAPSHOT_ROUNDS = 4

const shuffled = <T>(random: SimRandom, items: readonly T[]): readonly T[] =>
  items
    .map((item) => ({ item, rank: random.fraction() }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ item }) => item)

/** Splits come first, because every new group takes more resources. */
function* operations(random: SimRandom): Generator<Operation, never> {
  for (const kind of shuffled(random, SPLIT_KINDS)) yield split(kind, 2)
  for (let cycle = 0; ; cycle++) {
    const [file, point] = cycle % 2 === 0 ? (['split', 'standalone'] as const) : (['standalone', 'split'] as const)
    yield addEngine
    yield* shuffled(random, [removeEngine, restoreFile(file), restorePoint(point), changeSettings, changeStorage, undoMistake])
  }
}

/** A storm follows the upgrade and the splits, because its sessions stay, with a cursor in every stripe. */
function* faults(random: SimRandom): Generator<(typeof FAULTS)[number], never> {
  const others = shuffled(random, FAULTS).filter((fault) => fault !== reconnectStorm)
  yield* others.toSpliced(1 + SPLIT_KINDS.length, 0, reconnectStorm)
  for (;;) yield* shuffled(random, FAULTS)
}

async function run(soak: Soak, load: MachineLoad, minutes: number, tickSeconds: number, snapshots: string | undefined): Promise<void> {
  const { scope, deployment, traffic, random } = soak
  await traffic.start(tickSeconds * 1000)
  await traffic.verify()
  scope.log('all clients are running')
  const [nextOperations, nextFaults] = [operations(random.stream('operations')), faults(random.stream('faults'))]
  const round = async (operation: Operation): Promise<void> => {
    await traffic.disconnect(0.25)
    await operation(soak, () => nextFaults.next().value(soak))
    await Promise.all([traffic.verify(), untilNextPoint(soak)])
    await deployment.verifyMembers()
  }
  await pause(RELEASED_MINUTES * 60_000)
  await round(upgrade(shuffled(random, [...deployment.nodes, deployment.edge])))
  const resources = new ResourceUse(deployment)
  const endMs = performance.now() + minutes * 60_000
  for (let count = 1; performance.now() < endMs; count++) {
    await round(nextOperations.next().value)
    const snapshotPrefix = snapshots !== undefined && count % SNAPSHOT_ROUNDS === 0 ? join(snapshots, String(count)) : undefined
    scope.log(`verified; ${await resources.sample(snapshotPrefix)}; ${load.sample()}`)
    for (const node of deployment.nodes) node.saveLog()
  }
  const gauges = resources.summary()
  for (const { name, medians } of gauges) scope.log(name.padEnd(28) + medians.map((median) => median.toFixed(1).padStart(8)).join(''))
  await crash(soak, [...deployment.nodes, deployment.edge])
  await Promise.all([traffic.verify(), untilNextPoint(soak)])
  scope.log(await traffic.finish())
  const growing = gauges.filter(({ isLevel }) => !isLevel).map(({ name }) => name)
  if (minutes < LEVEL_MINUTES_MIN) scope.log(`resource use is judged only in runs of ${LEVEL_MINUTES_MIN} minutes or more`)
  else assert.ok(growing.length === 0, `still growing: ${growing.join('; ')}`)
}

const { values } = parseArgs({
  options: {
    minutes: { type: 'string' },
    seed: { type: 'string' },
    tick: { type: 'string' },
    hold: { type: 'boolean' },
    'heap-snapshots': { type: 'string' },
  },
})
const [minutes, seed] = [Number(values.minutes ?? LEVEL_MINUTES_MIN), Number(values.seed ?? randomInt(1_000_000_000))]
const tickSeconds = Number(values.tick ?? 5)
assert.ok(minutes > 0 && tickSeconds > 0 && Number.isSafeInteger(seed), '--minutes and --tick take positive numbers, and --seed an integer')

const cleanups: (() => unknown)[] = []
const failure = new AbortController()
const directory = mkdtempSync(join(tmpdir(), 'robustmq-soak-'))
const scope: SoakScope = {
  directory,
  after: (cleanup) => void cleanups.push(cleanup),
  log(text) {
    const line = `${new Date().toISOString().slice(11, 19)} ${text}`
    console.log(line)
    appendFileSync(join(directory, 'log'), `${line}\n`)
  },
  fail: (error) => failure.abort(error),
}
const load = new MachineLoad()
await load.untilIdle(scope.log)
for (const event of ['SIGINT', 'uncaughtException']) process.on(event, scope.fail)

scope.log(`seed ${seed}, ${minutes} minutes, in ${directory}`)
const random = new SimRandom(seed)
const deployment = await Deployment.create(scope, random.pick(ZONES))
const finished = deployment
  .start()
  .then(() =>
    run(
      { scope, deployment, random, traffic: new Traffic(scope, deployment, random.stream('traffic')) },
      load,
      minutes,
      tickSeconds,
      values['heap-snapshots'],
    ),
  )
await Promise.race([finished.catch(scope.fail), once(failure.signal, 'abort')])

const { aborted: hasFailed, reason } = failure.signal
const outcome = hasFailed
  ? `seed ${seed} FAILED at ${load.sample()}; logs and data are in ${directory}\n${reason?.stack ?? reason}`
  : `seed ${seed} is clean`
scope.log(outcome)
// The ends of the nodes' logs are printed at exit, and the runner keeps only the end of the output.
if (hasFailed) process.once('exit', () => console.error(outcome.slice(0, OUTCOME_CHARACTERS)))
if (hasFailed && values.hold && reason !== 'SIGINT') {
  for (const node of deployment.nodes) node.saveLog()
  await once(process, 'SIGINT')
}
for (const cleanup of cleanups.toReversed()) await cleanup()
if (!hasFailed) rmSync(directory, { recursive: true })
process.exit(hasFailed ? 1 : 0)
