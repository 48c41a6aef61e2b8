// SPDX-License-Identifier: Apache-2.0
// The full test tier. Runs and records its units (test files, mutants and seeds), and ends with the line `N passed, N failed`.
//
//   node scripts/test-full.mjs [--resume | --status] [--shard I/N] [--cores N] [--update-costs] [AREA ...]
//
// test/README.md explains the options.
import { parseCommandLine, refuse } from './run-tests/arguments.mjs'
import { costOf, updateCosts } from './run-tests/costs.mjs'
import { printResult } from './run-tests/output.mjs'
import { runUnits } from './run-tests/queue.mjs'
import { FULL_AREAS } from './test-full/areas.mjs'
import { Inputs } from './test-full/inputs.mjs'
import { install, onNode } from './test-full/programs.mjs'
import { TestRecord } from './test-full/record.mjs'

const COSTLIEST_SHOWN = 10

/** Adds what the units need to run. A failed installation says nothing about the tree, so its units stay without a result. */
function prepare(area, units) {
  try {
    const env = units.length > 0 && { ...install(FULL_AREAS[area]), TEST_DEPTH: 'full' }
    return units.map((unit) => ({ ...unit, pool: unit.pool && `${area} ${unit.pool}`, ...onNode(unit.version, { ...env, ...unit.env }) }))
  } catch (error) {
    console.log(`== ${area} could not run: ${error.message}`)
    process.exitCode = 1
    return []
  }
}

const minutesOf = (results, name) => (results.reduce((sum, result) => sum + result[name], 0) / 60).toFixed(1)
const timesOf = (results) => `${minutesOf(results, 'seconds')} min, CPU ${minutesOf(results, 'cpuSeconds')} min`

function printArea(area, count, results) {
  const failures = results.filter(({ failure }) => failure !== undefined)
  const counts = `${results.length - failures.length} of ${count} passed, ${failures.length} failed, ${count - results.length} not run`
  console.log(`== ${area}: ${counts}, ${timesOf(results)}`)
  for (const { id, failure, at } of failures) console.log(`   failed at ${at}: ${id} (${failure})`)
}

const options = parseCommandLine(['resume', 'status', 'update-costs'], ['shard'])
const known = Object.keys(FULL_AREAS)
const areas = options.words.length > 0 ? [...new Set(options.words)] : known
for (const area of areas) if (!known.includes(area)) refuse(`there is no area ${area}; the areas are ${known.join(', ')}`)
const [, shard, shards] = /^(\d+)\/(\d+)$/.exec(options.shard ?? '1/1')?.map(Number) ?? []
if (!(shard >= 1 && shard <= shards)) refuse('--shard takes I/N with I from 1 to N, such as 2/8')

const inputs = new Inputs()
const seed = options.seed ?? 1_000_000 + Number.parseInt(inputs.programHash.slice(0, 7), 16)
const all = []
for (const area of known) for (const unit of await FULL_AREAS[area].units(seed)) all.push({ ...unit, area, key: inputs.keyOf(unit) })
const chosen = all.filter(({ area }) => areas.includes(area)).sort((a, b) => costOf(b.id).seconds - costOf(a.id).seconds)
const units = chosen.filter((_, at) => at % shards === shard - 1)
const unitsOf = (area) => units.filter((unit) => unit.area === area)
const record = new TestRecord(inputs.programHash, all)
console.log(`== program ${inputs.programHash}, seed ${seed}: ${units.length} units`)

const isDue = (unit) => !options.status && !(options.resume && record.resultsOf([unit]).length > 0)
const due = areas.flatMap((area) => prepare(area, unitsOf(area).filter(isDue)))
let done = 0
await runUnits(due, { ...options, seed }, (result) => {
  printResult(result, ++done, due.length)
  const changed = inputs.findChanged(result.unit)
  if (changed === undefined) record.add(result)
  else refuse(`${changed} changed during the run`)
})

const results = record.resultsOf(units).sort((a, b) => b.cpuSeconds - a.cpuSeconds)
for (const result of results.slice(0, COSTLIEST_SHOWN)) console.log(`costly: ${result.id} (${timesOf([result])})`)
for (const area of areas) printArea(area, unitsOf(area).length, record.resultsOf(unitsOf(area)))
const passed = results.filter(({ failure }) => failure === undefined)
if (options['update-costs']) updateCosts(all, passed)
const failed = Math.max(units.length - passed.length, process.exitCode ?? 0)
console.log(`${passed.length} passed, ${failed} failed`)
process.exitCode = failed === 0 ? 0 : 1
