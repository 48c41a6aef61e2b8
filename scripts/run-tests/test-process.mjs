// SPDX-License-Identifier: Apache-2.0
// Runs units in process groups. Whatever goes wrong with a process is a failed test.
//
//   result := {unit, tests, output, seconds, cpuSeconds, suspects?}
import { spawn } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { timeoutOf } from './costs.mjs'
import { ROOT } from './tiers.mjs'

const OPTIONS = ['--enable-source-maps', `--test-reporter=${new URL('./reporter.mjs', import.meta.url)}`]
const SHARED_PROCESS = fileURLToPath(new URL('./shared-process.mjs', import.meta.url))
const COMMAND_PROCESS = fileURLToPath(new URL('./command-process.mjs', import.meta.url))
/** The end of what a file prints is kept, so that a chatty one cannot fill the memory. */
const OUTPUT_CHARACTERS = 64 * 1024
/** How long the pipes of a process that has ended may stay open. */
const FLUSH_MS = 2_000

const running = new Set()
process.on('exit', () => running.forEach(killGroup))
for (const [signal, code] of Object.entries({ SIGINT: 130, SIGTERM: 143 })) process.on(signal, () => process.exit(code))

const compiledOf = ({ source }) => `dist/${source.replace(/\.ts$/, '.js')}`
const failureOfFile = (error) => ({ outcome: 'failed', name: 'the file as a whole', error })
export const failuresOf = ({ tests }) => tests.filter(({ outcome }) => outcome === 'failed')

export const runAlone = (unit) => runProcess(unit.argv === undefined ? [compiledOf(unit)] : [COMMAND_PROCESS, ...unit.argv], unit)

/**
 * Takes units from `waiting` until none is left. A failure ends the process, and its file runs again alone. If the file then passes, it
 * has still failed, and the files that preceded it in the process are its `suspects`.
 */
export async function runShared(waiting, onResult) {
  while (waiting.length > 0) {
    const suspects = []
    const last = await runProcess([SHARED_PROCESS, compiledOf(waiting[0])], waiting.shift(), (result) => {
      if (waiting.length === 0 || result.tests.length === 0 || failuresOf(result).length > 0) return undefined
      onResult(result)
      suspects.push(result.unit)
      return waiting.shift()
    })
    const alone = failuresOf(last).length === 0 ? undefined : await runAlone(last.unit)
    if (alone === undefined || failuresOf(alone).length > 0) onResult(alone ?? last)
    else onResult({ ...last, suspects })
  }
}

/** Resolves with the result of the last unit. After each file of a shared process, `next` may take its result and return another unit. */
async function runProcess(argv, first, next) {
  // An outer `node --test` sets this variable, which would disable the reporter.
  const { NODE_TEST_CONTEXT, ...env } = { ...process.env, ...first.env }
  const stdio = ['ignore', 'pipe', 'pipe', 'ipc']
  const child = spawn(first.node ?? process.execPath, [...OPTIONS, ...argv], { cwd: ROOT, env, stdio, detached: true })
  let current = begin(child, first, 0)
  const onOutput = (text) => {
    current.output = (current.output + text).slice(-OUTPUT_CHARACTERS)
  }
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', onOutput)
  child.on('error', onOutput).on('message', ({ test, warning, ended, cpuSeconds }) => {
    const isRefused = test?.outcome === 'skipped' && !first.allowsSkips
    if (test !== undefined) current.tests.push(isRefused ? { ...test, outcome: 'failed', error: `unexpected skip: ${test.reason}` } : test)
    if (warning !== undefined) current.warnings.push(warning)
    if (ended !== undefined) Object.assign(current, { ended, cpuEnd: cpuSeconds })
    if (ended !== 'file') return
    const unit = next(resultOf(current))
    child.send(unit === undefined ? null : compiledOf(unit))
    if (unit === undefined) return
    clearTimeout(current.deadline)
    current = begin(child, unit, cpuSeconds)
  })
  await untilClosed(child)
  clearTimeout(current.deadline)
  const problem = problemOf(child, current)
  if (problem !== undefined) current.tests.push(failureOfFile(problem))
  return resultOf(current)
}

function begin(child, unit, cpuStart) {
  const state = { unit, tests: [], warnings: [], output: '', startMs: performance.now(), cpuStart, cpuEnd: cpuStart }
  state.deadline = setTimeout(() => {
    state.isTimedOut = true
    // A file that has started nodes prints their logs on SIGTERM.
    child.kill('SIGTERM')
    setTimeout(killGroup, FLUSH_MS, child).unref()
  }, timeoutOf(unit.id) * 1000)
  return state
}

function resultOf({ unit, tests, output, startMs, cpuStart, cpuEnd }) {
  return { unit, tests, output, seconds: (performance.now() - startMs) / 1000, cpuSeconds: Math.max(0, cpuEnd - cpuStart) }
}

async function untilClosed(child) {
  running.add(child)
  await new Promise((resolve) => {
    // Kills leftover children so that they release the pipes, unless they have left the process group.
    child.on('close', resolve).on('exit', () => {
      killGroup(child)
      setTimeout(resolve, FLUSH_MS).unref()
    })
  })
  running.delete(child)
}

function killGroup(child) {
  try {
    process.kill(-child.pid, 'SIGKILL')
  } catch (error) {
    // The whole process group has already exited.
    if (error.code !== 'ESRCH') throw error
  }
}

function problemOf({ exitCode, signalCode }, state) {
  if (state.isTimedOut) return `did not end within ${timeoutOf(state.unit.id)} s, and was killed`
  if (signalCode !== null) return `died of ${signalCode}`
  if (exitCode !== 0 && failuresOf(state).length === 0) return [`left with exit code ${exitCode}`, ...state.warnings].join('\n')
  if (state.ended !== 'process') return 'left before its tests had ended, or has none'
  return state.tests.length === 0 ? 'ran no test' : undefined
}
