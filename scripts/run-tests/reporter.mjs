// SPDX-License-Identifier: Apache-2.0
// A reporter of node:test for scripts/run-tests.mjs: a line of JSON for each test that ended, for each warning, and for the end.
//
//   line := {outcome: passed | failed | skipped, name, endedMs, reason?, error?} | {outcome: warning, error} | {outcome: end}
import { inspect } from 'node:util'

// Bound at load: the next test may already run a simulation, which forbids the real clock.
const now = performance.now.bind(performance)

// The reporter interface of node:test asks for a default export.
// biome-ignore lint/style/noDefaultExport: see above
export default async function* report(events) {
  const names = []
  for await (const { type, data } of events) {
    if (type === 'test:start') {
      names.length = data.nesting
      names.push(data.name)
    }
    // This is how Node reports work that fails after its test has ended.
    if (type === 'test:diagnostic' && /^(Warning|Error)/.test(data.message)) yield line({ outcome: 'warning', error: data.message })
    if (type !== 'test:pass' && type !== 'test:fail') continue
    const ended = describe(type, data, [...names.slice(0, data.nesting), data.name])
    if (ended !== undefined) yield line(ended)
  }
  // A missing end line means that the process exited before its tests finished.
  yield line({ outcome: 'end' })
}

const line = (value) => `${JSON.stringify(value)}\n`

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
    endedMs: now(),
    reason: skip === true ? 'no reason was given' : skip,
    error: error === undefined ? undefined : inspect(error.cause ?? error, { colors: false, depth: 8 }),
  }
}
