// SPDX-License-Identifier: Apache-2.0
// Runs test files in a process group: what they reported, what they printed, and whether the process ended as it should.
import { spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

const REPORTER = new URL('./reporter.mjs', import.meta.url).href
const SHARED_PROCESS = fileURLToPath(new URL('./shared-process.mjs', import.meta.url))
/** The name of the test that a shared process reports after each file. */
export const END_OF_FILE = '(end of file)'
/** The end of what a file prints is kept, so that a chatty one cannot fill the memory. */
const OUTPUT_CHARACTERS = 64 * 1024
/** How long the pipes of a file that has ended may stay open. */
const FLUSH_MS = 2_000

const running = new Set()

const compiledOf = (source) => path.join('dist', source.replace(/\.ts$/, '.js'))

/** Runs the compiled form of `source` (test/….test.ts). Never rejects: whatever goes wrong with the process is a failed test. */
export async function runTestFile(root, source, timeoutMs) {
  const { tests, failure, output, durationMs } = await runAndRead(root, [compiledOf(source)], timeoutMs)
  if (failure !== undefined) tests.push({ outcome: 'failed', name: 'the file as a whole', error: failure })
  return { source, tests, output, durationMs }
}

/**
 * Runs several files in one process, and resolves with the results of those that passed there. The others may have disturbed each
 * other, so the caller runs them alone. A problem that cannot be attributed to one file leaves no result.
 */
export async function runTestFiles(root, sources, timeoutMs) {
  const { tests, failure, hasWarnings } = await runAndRead(root, [SHARED_PROCESS, ...sources.map(compiledOf)], timeoutMs)
  const byFile = [[]]
  for (const test of tests) {
    if (test.name === END_OF_FILE) byFile.push([])
    else byFile.at(-1).push(test)
  }
  if (failure !== undefined || hasWarnings || byFile.pop().length > 0 || byFile.length !== sources.length) return []
  const endsMs = [0, ...tests.filter(({ name }) => name === END_OF_FILE).map(({ endedMs }) => endedMs)]
  return sources
    .map((source, at) => ({ source, tests: byFile[at], output: '', durationMs: endsMs[at + 1] - endsMs[at] }))
    .filter((result) => result.tests.length > 0 && result.tests.every(({ outcome }) => outcome !== 'failed'))
}

/** The process reports to a file, so that nothing it prints can be taken for a result. */
async function runAndRead(root, argv, timeoutMs) {
  const directory = mkdtempSync(path.join(tmpdir(), 'robustmq-test-'))
  const report = path.join(directory, 'report.jsonl')
  const startMs = performance.now()
  try {
    const options = ['--enable-source-maps', `--test-reporter=${REPORTER}`, `--test-reporter-destination=${report}`]
    const ended = await run([...options, ...argv], root, timeoutMs)
    const lines = readReport(report)
    return {
      tests: lines.filter(({ outcome }) => outcome !== 'warning' && outcome !== 'end'),
      failure: failureOf(ended, lines, timeoutMs),
      hasWarnings: lines.some(({ outcome }) => outcome === 'warning'),
      output: ended.output,
      durationMs: performance.now() - startMs,
    }
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

/** Kills all test processes and their children. */
export function stopAll() {
  for (const child of running) killGroup(child)
}

function run(argv, cwd, timeoutMs) {
  return new Promise((resolve) => {
    // An outer `node --test` sets this variable, which would disable the reporter.
    const { NODE_TEST_CONTEXT, ...env } = process.env
    const child = spawn(process.execPath, argv, { cwd, env, stdio: ['ignore', 'pipe', 'pipe'], detached: true })
    running.add(child)
    let output = ''
    let isTimedOut = false
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text) => {
        output = (output + text).slice(-OUTPUT_CHARACTERS)
      })
    }
    const deadline = setTimeout(() => {
      isTimedOut = true
      // A file that has started nodes prints their logs on SIGTERM.
      child.kill('SIGTERM')
      setTimeout(killGroup, FLUSH_MS, child).unref()
    }, timeoutMs)
    const settle = (code, signal) => {
      clearTimeout(deadline)
      running.delete(child)
      resolve({ code, signal, isTimedOut, output })
    }
    child.on('error', (error) => {
      output += error.message
      settle(-1, null)
    })
    // Kills leftover children so that they release the pipes, unless they have left the process group.
    child.on('exit', (code, signal) => {
      killGroup(child)
      setTimeout(settle, FLUSH_MS, code, signal).unref()
    })
    child.on('close', settle)
  })
}

function killGroup(child) {
  try {
    process.kill(-child.pid, 'SIGKILL')
  } catch (error) {
    // The whole process group has already exited.
    if (error.code !== 'ESRCH') throw error
  }
}

function readReport(file) {
  try {
    // The last line is cut when the process was killed while it wrote.
    const lines = readFileSync(file, 'utf8').split('\n').slice(0, -1)
    return lines.map((line) => JSON.parse(line))
  } catch (error) {
    if (error.code === 'ENOENT') return []
    throw error
  }
}

function failureOf({ code, signal, isTimedOut }, lines, timeoutMs) {
  const has = (outcome) => lines.some((line) => line.outcome === outcome)
  if (isTimedOut) return `did not end within ${timeoutMs / 1000} s, and was killed`
  if (signal !== null) return `died of ${signal}`
  if (code !== 0 && !has('failed')) {
    const warnings = lines.filter(({ outcome }) => outcome === 'warning').map(({ error }) => error)
    return [`left with exit code ${code}`, ...warnings].join('\n')
  }
  if (!has('end')) return 'left before its tests had ended, or has none'
  if (lines.length === 1) return 'ran no test'
  return undefined
}
