// SPDX-License-Identifier: Apache-2.0
// The full test tier. Runs and records its units (a test file, a mutant or a range of seeds), and ends with the line `N passed, N failed`.
//
//   node scripts/test-full.mjs [--resume | --status] [--shard I/N] [AREA ...]
//   node scripts/test-full.mjs core
//
//   --resume      skips the units that have a result for this tree
//   --status      runs nothing, and succeeds only if every unit has passed and none has ever failed on this tree
//   --shard I/N   takes every Nth unit, starting with the Ith
//   core          the process tests of `.ci/run`, which neither read nor write a record
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { CORE_AREA, FULL_AREAS } from './test-full/areas.mjs'
import { TestRecord } from './test-full/record.mjs'
import { install, runCommand, runStep } from './test-full/run-area.mjs'
import { treeHasher } from './test-full/tree-hash.mjs'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
const OPTIONS = { resume: { type: 'boolean' }, status: { type: 'boolean' }, shard: { type: 'string', default: '1/1' } }

function abort(reason) {
  console.log(`${reason}\n0 passed, 1 failed`)
  process.exit(2)
}

function parseArguments(args) {
  const { values, positionals } = parseArgs({ args, options: OPTIONS, allowPositionals: true })
  const known = Object.keys(FULL_AREAS)
  const unknown = positionals.find((name) => !known.includes(name))
  if (unknown === 'core') abort('core always runs whole, and takes no other arguments')
  if (unknown !== undefined) abort(`there is no area ${unknown}; the areas are ${known.join(', ')}`)
  const [, shard, shards] = /^(\d+)\/(\d+)$/.exec(values.shard)?.map(Number) ?? []
  if (!(shard >= 1 && shard <= shards)) abort('--shard takes I/N with I from 1 to N, such as 2/8')
  return { ...values, shard, shards, areas: positionals.length > 0 ? [...new Set(positionals)] : known }
}

/** New for every tree, and the same in all its shards and resumed runs. */
function seedOf(hash) {
  const given = process.env['TEST_SEED']
  if (given !== undefined && !/^\d+$/.test(given)) abort('TEST_SEED must be a whole number')
  return Number(given ?? 1_000_000 + Number.parseInt(hash.slice(0, 7), 16))
}

const unitOf = (area, { node }, item) => `${area}${node === undefined ? '' : `@${node}`} ${item}`

async function listUnits(areas, seed) {
  const units = []
  for (const area of areas)
    for (const step of FULL_AREAS[area].steps)
      for (const item of await step.list(seed)) units.push({ area, step, item, unit: unitOf(area, step, item) })
  return units
}

/** Resolves with whether every command succeeded. A failed installation says nothing about the tree, so it is not recorded. */
async function runArea(area, units, onResult) {
  console.log(`== ${area}`)
  try {
    const options = { cwd: ROOT, env: install(FULL_AREAS[area]) }
    const successes = []
    for (const step of new Set(units.map((unit) => unit.step))) {
      const items = units.filter((unit) => unit.step === step).map(({ item }) => item)
      successes.push(await runStep(step, items, options, (item, result) => onResult({ area, unit: unitOf(area, step, item), ...result })))
    }
    return successes.every(Boolean)
  } catch (error) {
    console.log(`== ${area} could not run: ${error.message}`)
    return false
  }
}

/** Prints an area's part of the record. Its failures include those of other shards and seeds. */
function summarize(area, units, results) {
  const found = units.flatMap(({ unit }) => results.get(unit) ?? [])
  const passed = found.filter(({ outcome }) => outcome === 'passed').length
  const failures = [...results.values()].filter((result) => result.area === area && result.outcome === 'failed')
  const pending = units.length - found.length
  const minutes = found.reduce((sum, { seconds }) => sum + seconds, 0) / 60
  console.log(`== ${area}: ${passed} of ${units.length} passed, ${failures.length} failed, ${pending} not run, ${minutes.toFixed(1)} min`)
  for (const { unit, detail, at } of failures) console.log(`   failed at ${at}: ${unit} (${detail})`)
  return { passed, failed: failures.length + pending }
}

async function runRecorded({ areas, shard, shards, resume, status }) {
  const currentHash = treeHasher(ROOT)
  const hash = currentHash()
  const record = new TestRecord(ROOT, hash)
  const units = (await listUnits(areas, seedOf(hash))).filter((_, at) => at % shards === shard - 1)
  const unitsOf = (area) => units.filter((unit) => unit.area === area)
  const onResult = (result) => {
    if (currentHash() !== hash) abort('the working tree changed during the run; see git status')
    record.add(result)
  }
  console.log(`== tree ${hash}: ${units.length} units`)
  let failedMin = 0
  for (const area of status ? [] : areas) {
    const known = record.read()
    const due = unitsOf(area).filter(({ unit }) => !(resume && known.has(unit)))
    if (due.length > 0 && !(await runArea(area, due, onResult))) failedMin = 1
  }
  const results = record.read()
  const counts = areas.map((area) => summarize(area, unitsOf(area), results))
  const total = (name) => counts.reduce((sum, count) => sum + count[name], 0)
  const failed = Math.max(total('failed'), failedMin)
  console.log(`${total('passed')} passed, ${failed} failed`)
  return failed === 0
}

const runCore = () => runCommand(CORE_AREA.step, [], { cwd: ROOT, env: install(CORE_AREA) })

// Exiting, unlike dying of the signal, also stops the running step.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130))
try {
  const args = process.argv.slice(2)
  process.exitCode = (await (args.join() === 'core' ? runCore() : runRecorded(parseArguments(args)))) ? 0 : 1
} catch (error) {
  abort(error.message)
}
