// SPDX-License-Identifier: Apache-2.0
// What the runners print: a line for each unit as it ends, and a summary.
import { failuresOf } from './test-process.mjs'

const indent = (text) => text.replace(/^/gm, '    ')

export function printResult(result, done, total) {
  const { unit, tests, seconds, cpuSeconds, output, suspects } = result
  const failed = failuresOf(result)
  const detail = unit.argv === undefined ? `${tests.length} tests` : output.trimEnd().split('\n').at(-1).slice(0, 200)
  const times = `${seconds.toFixed(1)} s, CPU ${cpuSeconds.toFixed(1)} s`
  console.log(`${failed.length === 0 ? 'ok  ' : 'FAIL'} [${done}/${total}] ${unit.id} (${detail}, ${times})`)
  for (const { name, error } of failed) console.log(`\n  failed: ${name}\n  in ${unit.id}\n${indent(error ?? 'no reason was given')}`)
  if (suspects !== undefined) console.log(`\n  passed alone, but not after: ${suspects.map(({ source }) => source).join(' ')}`)
  if (failed.length > 0 && output.trim() !== '') console.log(`\n  what it printed:\n${indent(output.trimEnd())}\n`)
}

/** A test with the first lines of its error. */
function inShort({ id, name, error }) {
  const lines = (error ?? '').split('\n').filter((line) => line.trim() !== '')
  return [`  ${id}: ${name}`, ...lines.slice(0, 3).map((line) => `      ${line.trim()}`)].join('\n')
}

/** Returns whether no test failed. */
export function printSummary(results) {
  const tests = results.flatMap(({ unit, tests }) => tests.map((test) => ({ ...test, id: unit.id })))
  const [passed, failed, skipped] = ['passed', 'failed', 'skipped'].map((outcome) => tests.filter((test) => test.outcome === outcome))
  if (failed.length > 0) console.log(`\nFailed:\n${failed.map(inShort).join('\n')}\n`)
  for (const { id, name, reason } of skipped) console.log(`skipped: ${id}: ${name} (${reason})`)
  const cpuSeconds = results.reduce((sum, result) => sum + result.cpuSeconds, 0)
  console.log(
    `\n${results.length} files in ${process.uptime().toFixed(0)} s, CPU ${cpuSeconds.toFixed(0)} s; ${skipped.length} tests skipped`,
  )
  console.log(`${passed.length} passed, ${failed.length} failed`)
  return failed.length === 0
}
