// SPDX-License-Identifier: Apache-2.0
// Runs the compiled tests, and ends with the line `N passed, N failed`.
//
//   node scripts/run-tests.mjs [--all | --area AREA | --only GROUP[,GROUP]] [--no-skips] [--isolate] [--concurrency N]
//                              [--list] [--watch] [--coverage] [PART-OF-A-PATH ...]
//
// A group is a folder of test/; run-tests/tiers.mjs defines the areas. Without arguments the quick tier runs. A file that crashes,
// hangs or exits with a failure counts as one failed test, and with --no-skips so does each skipped test. Deterministic unit
// tests share processes unless --isolate is given; every other file has its own.
import { existsSync, readdirSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { planJobs, runJobs } from './run-tests/schedule.mjs'
import { runTestFile, runTestFiles, stopAll } from './run-tests/test-process.mjs'
import { areaOf, CORE, isIn } from './run-tests/tiers.mjs'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
/** Groups that need real processes and sockets, or take hours. They run only on request. */
const SLOW_GROUPS = ['cluster', 'soak']
const TIMEOUT_SLOW_MS = 600_000
/** Allows for tests that must first start a three-node cluster. */
const TIMEOUT_MS = process.env['TEST_NODES'] === undefined ? 240_000 : TIMEOUT_SLOW_MS
/** Timeouts by area. One upgrade test builds and runs the program of every data format, and the arm64 test may compile RocksDB. */
const TIMEOUTS_MS = { quick: TIMEOUT_MS, upgrade: 2 * TIMEOUT_SLOW_MS, arm64: 4 * TIMEOUT_SLOW_MS }

class UsageError extends Error {}

function parseArguments(given) {
  const options = { all: false, allowsSkips: true, isolates: false, concurrency: availableParallelism(), parts: [] }
  const left = [...given]
  for (let argument = left.shift(); argument !== undefined; argument = left.shift()) {
    if (argument === '--all') options.all = true
    else if (argument === '--no-skips') options.allowsSkips = false
    else if (argument === '--isolate') options.isolates = true
    else if (argument === '--list') options.lists = true
    else if (argument === '--watch') options.watches = true
    else if (argument === '--coverage') options.measuresCoverage = true
    else if (argument === '--area') options.area = left.shift() ?? ''
    else if (argument === '--only') options.only = (left.shift() ?? '').split(',')
    else if (argument === '--concurrency') options.concurrency = Number(left.shift())
    else if (argument.startsWith('-'))
      throw new UsageError(
        `run-tests does not know ${argument}; it knows --all, --area AREA, --only GROUP, --no-skips, --isolate, --list, --watch, --coverage and --concurrency N`,
      )
    else options.parts.push(argument)
  }
  if (!(Number.isInteger(options.concurrency) && options.concurrency > 0)) throw new UsageError('--concurrency takes a number from 1')
  if (!options.all && options.only === undefined && options.parts.length === 0) options.area ??= 'quick'
  options.fillsIdleTime = ['quick', 'core'].includes(options.area) && !given.includes('--concurrency')
  return options
}

/** Compiled tests whose source still exists, as paths of their sources. */
function listTests(directory = 'dist/test') {
  if (!existsSync(path.join(ROOT, directory))) return []
  return readdirSync(path.join(ROOT, directory), { withFileTypes: true })
    .flatMap((entry) => {
      const place = `${directory}/${entry.name}`
      if (entry.isDirectory()) return listTests(place)
      const source = place.replace(/^dist\//, '').replace(/\.js$/, '.ts')
      return source.endsWith('.test.ts') && existsSync(path.join(ROOT, source)) ? [source] : []
    })
    .sort()
}

const groupOf = (source) => source.split('/')[1]

function select(sources, { all, area, only, parts }) {
  const groups = new Set(sources.map(groupOf))
  const unknown = only?.find((group) => !groups.has(group))
  if (unknown !== undefined) throw new UsageError(`there are no tests in test/${unknown}; the groups are ${[...groups].join(', ')}`)
  const isWanted = (source) => {
    if (area !== undefined) return area === 'core' ? isIn(CORE, source) : areaOf(source) === area
    return only === undefined ? all || !SLOW_GROUPS.includes(groupOf(source)) : only.includes(groupOf(source))
  }
  const named = sources.filter((source) => parts.length === 0 || parts.some((part) => source.includes(part)))
  const chosen = named.filter(isWanted)
  if (chosen.length > 0) return chosen
  const elsewhere = [...new Set(named.map(groupOf))].join(', ')
  throw new UsageError(`no test file fits${elsewhere && `, but in ${elsewhere} one does: add --only ${elsewhere.split(',')[0]}`}`)
}

/** Runs the files of one job. A file that did not pass in the shared process has failed, and runs alone to show why. */
async function runJob(sources, onResult) {
  const timeoutMs = TIMEOUTS_MS[areaOf(sources[0])] ?? TIMEOUT_SLOW_MS
  const passed = sources.length > 1 ? await runTestFiles(ROOT, sources, timeoutMs) : []
  for (const source of sources) {
    const shared = passed.find((result) => result.source === source)
    const result = shared ?? (await runTestFile(ROOT, source, timeoutMs))
    if (sources.length > 1 && shared === undefined && result.tests.every(({ outcome }) => outcome !== 'failed'))
      result.tests.push({ outcome: 'failed', name: 'the file as a whole', error: 'passed alone, but not in a shared process' })
    onResult(result)
  }
}

const failSkipped = (test) => (test.outcome === 'skipped' ? { ...test, outcome: 'failed', error: `unexpected skip: ${test.reason}` } : test)

function printLeftOut(sources) {
  const areas = sources.map(areaOf).filter((area) => area !== 'quick')
  const counts = [...new Set(areas)].map((area) => `${area} ${areas.filter((other) => other === area).length}`)
  console.log(`\nLeft out: ${areas.length} files (${counts.join(', ')}),`)
  console.log('fresh simulator seeds, mutants, conformance on clusters and other Node.js versions. Run them with: npm run test:full')
}

function printResult({ source, tests, durationMs, output }) {
  const failed = tests.filter((test) => test.outcome === 'failed')
  const mark = failed.length === 0 ? 'ok  ' : 'FAIL'
  console.log(`${mark} ${source} (${tests.length} tests, ${(durationMs / 1000).toFixed(1)} s)`)
  for (const test of failed) {
    console.log(`\n  failed: ${test.name}\n  in ${source}`)
    console.log(indent(test.error ?? 'no reason was given'))
  }
  if (failed.length > 0 && output.trim() !== '') console.log(`\n  what the file printed:\n${indent(output.trimEnd())}\n`)
}

const indent = (text) => text.replace(/^/gm, '    ')

/** A test with the first lines of its error. */
function inShort({ source, name, error }) {
  const lines = (error ?? '').split('\n').filter((line) => line.trim() !== '')
  return [`  ${source}: ${name}`, ...lines.slice(0, 3).map((line) => `      ${line.trim()}`)].join('\n')
}

function printSummary(results, wallMs) {
  const tests = results.flatMap((result) => result.tests.map((test) => ({ ...test, source: result.source })))
  const of = (outcome) => tests.filter((test) => test.outcome === outcome)
  const failed = of('failed')
  if (failed.length > 0) console.log(`\nFailed:\n${failed.map(inShort).join('\n')}\n`)
  for (const test of of('skipped')) console.log(`skipped: ${test.source}: ${test.name} (${test.reason})`)
  const slowest = results.toSorted((a, b) => b.durationMs - a.durationMs)[0]
  console.log(
    `\n${results.length} files in ${(wallMs / 1000).toFixed(1)} s, slowest ${slowest?.source ?? '-'}; ${of('skipped').length} tests skipped`,
  )
  console.log(`${of('passed').length} passed, ${failed.length} failed`)
  return failed.length === 0
}

async function main() {
  const options = parseArguments(process.argv.slice(2))
  const sources = select(listTests(), options)
  if (options.lists) return console.log(sources.join('\n'))
  if (options.watches || options.measuresCoverage) {
    const { watch, withCoverage } = await import('./run-tests/wrappers.mjs')
    const without = (flag) => process.argv.slice(1).filter((argument) => argument !== flag)
    process.exitCode = await (options.watches ? watch(ROOT, without('--watch')) : withCoverage(ROOT, without('--coverage')))
    return
  }
  const results = []
  const startMs = performance.now()
  const onResult = (result) => {
    if (!options.allowsSkips) result.tests = result.tests.map(failSkipped)
    results.push(result)
    printResult(result)
  }
  await runJobs(planJobs(ROOT, sources, !options.isolates), options, (job) => runJob(job, onResult))
  if (options.area === 'quick' && options.parts.length === 0) printLeftOut(listTests())
  process.exitCode = printSummary(results, performance.now() - startMs) ? 0 : 1
}

for (const [signal, code] of [
  ['SIGINT', 130],
  ['SIGTERM', 143],
]) {
  process.on(signal, () => {
    stopAll()
    process.exit(code)
  })
}

try {
  await main()
} catch (error) {
  if (!(error instanceof UsageError)) throw error
  console.log(`${error.message}\n0 passed, 1 failed`)
  process.exitCode = 2
}
