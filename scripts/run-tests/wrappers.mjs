// SPDX-License-Identifier: Apache-2.0
// The --watch and --coverage options. Both start the test runner again as a child, with the arguments `runner` for Node.js.
import { setTimeout as pause } from 'node:timers/promises'
import { fingerprint } from '../set-up/build.mjs'
import { run } from '../set-up/command.mjs'

const POLL_MS = 1_000

const runNode = async (root, argv) => (await run([process.execPath, ...argv], { cwd: root, onLine: console.log })).code

/** Builds and runs the tests after every change of a source, including a change during the previous run. Never resolves. */
export async function watch(root, runner) {
  for (;;) {
    const tested = fingerprint(root)
    if ((await runNode(root, ['scripts/set-up.mjs'])) === 0) await runNode(root, runner)
    console.log('Waiting for changes. Press Ctrl+C to stop.')
    while (fingerprint(root) === tested) await pause(POLL_MS)
  }
}

/** Prints a summary, writes coverage/lcov-report/index.html and coverage/lcov.info, and resolves with the runner's exit code. */
export function withCoverage(root, runner) {
  const options = ['--include=dist/{src,roles}/**', '--reporter=text-summary', '--reporter=lcov', '--merge-async']
  return runNode(root, ['node_modules/c8/bin/c8.js', ...options, process.execPath, ...runner])
}
