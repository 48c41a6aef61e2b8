// SPDX-License-Identifier: Apache-2.0
// Runs the compiled tests, and ends with the line `N passed, N failed`.
//
//   node scripts/run-tests.mjs [--all | --area AREA | --only GROUP[,GROUP]] [--no-skips] [--isolate] [--cores N]
//                              [--list] [--watch] [--coverage] [PART-OF-A-PATH ...]
//
// A group is a folder of test/; run-tests/tiers.mjs defines the areas. Without arguments the quick tier runs. A file that crashes,
// hangs or exits with a failure counts as one failed test, and with --no-skips so does each skipped test.
import { parseCommandLine, refuse } from './run-tests/arguments.mjs'
import { printResult, printSummary } from './run-tests/output.mjs'
import { runUnits } from './run-tests/queue.mjs'
import { areaOf, CORE, fileUnit, isIn, ROOT, SOURCES } from './run-tests/tiers.mjs'

/** Groups that need real processes and sockets, or take hours. They run only on request. */
const SLOW_GROUPS = ['cluster', 'soak']

const groupOf = (source) => source.split('/')[1]

function select({ all, area, only: list, words }) {
  const only = list?.split(',')
  const groups = new Set(SOURCES.map(groupOf))
  const unknown = only?.find((group) => !groups.has(group))
  if (unknown !== undefined) refuse(`there are no tests in test/${unknown}; the groups are ${[...groups].join(', ')}`)
  const isWanted = (source) => {
    if (area !== undefined) return area === 'core' ? isIn(CORE, source) : areaOf(source) === area
    return only === undefined ? all || !SLOW_GROUPS.includes(groupOf(source)) : only.includes(groupOf(source))
  }
  const named = SOURCES.filter((source) => words.length === 0 || words.some((part) => source.includes(part)))
  const chosen = named.filter(isWanted)
  if (chosen.length > 0) return chosen
  return refuse(`no test file fits${named.length === 0 ? '' : `, but ${named[0]} does with --only ${groupOf(named[0])}`}`)
}

function printLeftOut() {
  const areas = SOURCES.map(areaOf).filter((area) => area !== 'quick')
  const counts = [...new Set(areas)].map((area) => `${area} ${areas.filter((other) => other === area).length}`)
  console.log(`\nLeft out: ${areas.length} files (${counts.join(', ')}),`)
  console.log('full depth, fresh seeds, mutants, conformance on clusters and other Node.js versions. Run them with: npm run test:full')
}

const options = parseCommandLine(['all', 'no-skips', 'isolate', 'list', 'watch', 'coverage'], ['area', 'only'])
if (!options.all && options.only === undefined && options.words.length === 0) options.area ??= 'quick'
const sources = select(options)
if (options.list) console.log(sources.join('\n'))
else if (options.watch || options.coverage) {
  const { watch, withCoverage } = await import('./run-tests/wrappers.mjs')
  const without = (flag) => process.argv.slice(1).filter((argument) => argument !== flag)
  process.exitCode = await (options.watch ? watch(ROOT, without('--watch')) : withCoverage(ROOT, without('--coverage')))
} else {
  const settings = { allowsSkips: !options['no-skips'], ...(options.isolate && { pool: undefined }) }
  const units = sources.map((source) => ({ ...fileUnit(source, process.env['TEST_NODES']), ...settings }))
  const results = []
  await runUnits(units, options, (result) => printResult(result, results.push(result), units.length))
  if (options.area === 'quick' && options.words.length === 0) printLeftOut()
  process.exitCode = printSummary(results) ? 0 : 1
}
