// SPDX-License-Identifier: Apache-2.0
// The full test tier. Runs its units (test files, mutants and seeds), and ends with a repeat command for each failure and the line
// `N passed, N failed`.
//
//   [TEST_SEED=N] node scripts/test-full.mjs [--shard I/N] [--cores N] [--update-costs] [AREA | UNIT ...]
//
// test/README.md explains the options.
import { randomInt } from 'node:crypto'
import { parseCommandLine, refuse } from './run-tests/arguments.mjs'
import { costOf, updateCosts } from './run-tests/costs.mjs'
import { printResult } from './run-tests/output.mjs'
import { runUnits } from './run-tests/queue.mjs'
import { failuresOf } from './run-tests/test-process.mjs'
import { FULL_AREAS } from './test-full/areas.mjs'
import { install, onNode } from './test-full/programs.mjs'

const COSTLIEST_SHOWN = 10

const options = parseCommandLine(['update-costs'], ['shard'])
const [, shard, shards] = /^(\d+)\/(\d+)$/.exec(options.shard ?? '1/1')?.map(Number) ?? []
if (!(shard >= 1 && shard <= shards)) refuse('--shard takes I/N with I from 1 to N, such as 2/8')
const seed = options.seed ?? randomInt(1, 1e9)

/** Adds what the units need to run. Returns none if the area's programs cannot be installed. */
function prepare(area, units) {
  try {
    const env = { ...install(FULL_AREAS[area]), TEST_DEPTH: 'full', TEST_SEED: String(seed) }
    return units.map((unit) => ({ ...unit, pool: unit.pool && `${area} ${unit.pool}`, ...onNode(unit.version, { ...env, ...unit.env }) }))
  } catch (error) {
    console.log(`== ${area} could not run: ${error.message}`)
    return []
  }
}

const hasPassed = (result) => failuresOf(result).length === 0
const minutesOf = (results, name) => (results.reduce((sum, result) => sum + result[name], 0) / 60).toFixed(1)
const timesOf = (results) => `${minutesOf(results, 'seconds')} min, CPU ${minutesOf(results, 'cpuSeconds')} min`
const repeatOf = (words) => `repeat: TEST_SEED=${seed} npm run test:full -- ${words.join(' ')}`

function printArea(area, count, results) {
  const passed = results.filter(hasPassed).length
  const counts = `${passed} of ${count} passed, ${results.length - passed} failed, ${count - results.length} not run`
  console.log(`== ${area}: ${counts}, ${timesOf(results)}`)
}

/** A file that passed alone is repeated in one process with its suspects, which the seed puts in the same order. */
function printFailure(result) {
  const { unit, suspects } = result
  const words = suspects === undefined ? [unit.id] : ['--cores 1', ...[...suspects, unit].map(({ id }) => id)]
  console.log(`failed: ${unit.id} (${failuresOf(result)[0].name})\n${repeatOf(words)}`)
}

const known = Object.keys(FULL_AREAS)
const all = []
for (const area of known) for (const unit of await FULL_AREAS[area].units(seed)) all.push({ ...unit, area })
const words = options.words.length > 0 ? options.words : known
for (const word of words)
  if (!known.includes(word) && !all.some(({ id }) => id === word))
    refuse(`there is no area or unit ${word}; the areas are ${known.join(', ')}`)
const units = all
  .filter(({ area, id }) => words.includes(area) || words.includes(id))
  .sort((a, b) => costOf(b.id).seconds - costOf(a.id).seconds)
  .filter((_, at) => at % shards === shard - 1)
const unitsOf = (area) => units.filter((unit) => unit.area === area)
const areas = known.filter((area) => unitsOf(area).length > 0)
console.log(`== first seed ${seed}: ${units.length} units`)

const prepared = areas.flatMap((area) => prepare(area, unitsOf(area)))
const results = []
await runUnits(prepared, { ...options, seed }, (result) => printResult(result, results.push(result), prepared.length))

const resultsOf = (area) => results.filter(({ unit }) => unit.area === area)
results.sort((a, b) => b.cpuSeconds - a.cpuSeconds)
for (const result of results.slice(0, COSTLIEST_SHOWN)) console.log(`costly: ${result.unit.id} (${timesOf([result])})`)
for (const area of areas) printArea(area, unitsOf(area).length, resultsOf(area))
for (const area of areas) if (resultsOf(area).length === 0) console.log(`failed: the installation for ${area}\n${repeatOf([area])}`)
for (const result of results) if (!hasPassed(result)) printFailure(result)
const passed = results.filter(hasPassed)
if (options['update-costs']) updateCosts(all, passed)
console.log(`${passed.length} passed, ${units.length - passed.length} failed`)
process.exitCode = passed.length === units.length ? 0 : 1
