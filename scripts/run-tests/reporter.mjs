// SPDX-License-Identifier: Apache-2.0
// A reporter of node:test that sends its results to the runner over IPC, so that nothing a test prints can be taken for one.
//
//   message := {test: {outcome: passed | failed | skipped, name, reason?, error?}} | {warning} | {ended: file | process, cpuSeconds}
import { readdirSync, readFileSync } from 'node:fs'
import { inspect } from 'node:util'

/** A shared process wraps each file in a suite, and follows it with a test. */
export const FILE_SUITE = '(file)'
export const END_OF_FILE = '(end of file)'
const TICKS_PER_SECOND = 100
const STUCK_MS = 500

// biome-ignore lint/style/noDefaultExport: the reporter interface of node:test asks for it
export default async function* report(events) {
  const names = []
  let running = 0
  // Node.js 20 cancels a test whose promise nothing can settle any more. Node.js 24 waits for ever.
  const endIfStuck = () => running > 0 && process.send({ warning: 'a test waits, but the event loop is empty' }, () => process.exit(1))
  process.on('beforeExit', () => setTimeout(endIfStuck, STUCK_MS).unref())
  for await (const { type, data } of events) {
    if (type === 'test:dequeue') running++
    if (type === 'test:start') names.splice(data.nesting, names.length, data.name)
    // This is how Node reports work that fails after its test has ended.
    if (type === 'test:diagnostic' && /^(Warning|Error)/.test(data.message)) process.send({ warning: data.message })
    if (type !== 'test:pass' && type !== 'test:fail') continue
    running--
    if (data.name === END_OF_FILE) process.send({ ended: 'file', cpuSeconds: cpuSeconds() })
    else process.send({ test: describe(type, data, [...names.slice(0, data.nesting).filter((name) => name !== FILE_SUITE), data.name]) })
  }
  process.send({ ended: 'process', cpuSeconds: cpuSeconds() })
}

/** Omits suites, and parents that failed only because a subtest did. */
function describe(type, data, names) {
  const error = data.details.error
  if (error?.failureType === 'subtestsFailed') return undefined
  const skip = data.skip ?? data.todo
  // A failure still counts, even if the test has also declared itself skipped.
  const isSkipped = skip !== undefined && type === 'test:pass'
  // The tests of a skipped group never report, so the group has to.
  if (data.details.type === 'suite' && type === 'test:pass' && !isSkipped) return undefined
  return {
    outcome: isSkipped ? 'skipped' : type === 'test:pass' ? 'passed' : 'failed',
    name: names.join(' > '),
    reason: skip === true ? 'no reason was given' : skip,
    error: error === undefined ? undefined : inspect(error.cause ?? error, { colors: false, depth: 8 }),
  }
}

/** The CPU time of this process. On Linux it includes the rest of its session, and the children that have ended (proc_pid_stat(5)). */
function cpuSeconds() {
  if (process.platform !== 'linux') return (process.cpuUsage().user + process.cpuUsage().system) / 1e6
  let ticks = 0
  for (const pid of readdirSync('/proc').filter(Number)) {
    try {
      const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1).split(' ').map(Number)
      if (fields[3] === process.pid) ticks += fields[11] + fields[12] + fields[13] + fields[14]
    } catch {
      // The process has ended meanwhile.
    }
  }
  return ticks / TICKS_PER_SECOND
}
