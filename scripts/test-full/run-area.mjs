// SPDX-License-Identifier: Apache-2.0
// Installs the programs of an area, runs its commands, and reports each result as soon as it is known.
import path from 'node:path'
import { run } from '../set-up/command.mjs'
import { installConda, installDebian, installNode, installNpm } from './programs.mjs'

/** The line that the test runner prints for a file, and the simulator for a mutant. */
const RESULT_LINE = /^(ok {2}|FAIL) (\S+) \((.*), ([\d.]+) s\)$/

/** Returns the environment that finds the installed programs. */
export function install({ debian = [], conda = {}, npm = {}, arm64Node }) {
  installDebian(debian)
  const PATH = [process.env['PATH'], ...installConda(conda)].join(path.delimiter)
  const NODE_PATH = installNpm(npm).join(path.delimiter)
  const ARM64_NODE = arm64Node && path.join(installNode(arm64Node, 'arm64'), 'node')
  return { ...process.env, PATH, ...(NODE_PATH && { NODE_PATH }), ...(ARM64_NODE && { ARM64_NODE }) }
}

/** Resolves with whether every process succeeded. */
export async function runStep(step, items, options, onResult) {
  if (!step.runsOneItem) {
    return runCommand(step, items, options, (line) => {
      const [, mark, item, detail, seconds] = RESULT_LINE.exec(line) ?? []
      if (items.includes(item)) onResult(item, { outcome: mark === 'FAIL' ? 'failed' : 'passed', detail, seconds: Number(seconds) })
    })
  }
  let areAllPassed = true
  for (const item of items) {
    const startMs = performance.now()
    const isPassed = await runCommand(step, [item], options)
    const seconds = Math.round((performance.now() - startMs) / 1000)
    onResult(item, { outcome: isPassed ? 'passed' : 'failed', detail: `node ${step.command.join(' ')} ${item}`, seconds })
    areAllPassed &&= isPassed
  }
  return areAllPassed
}

export async function runCommand({ command, env: added = {}, node }, items, { cwd, env }, onLine = () => {}) {
  const PATH = [node === undefined ? path.dirname(process.execPath) : installNode(node), env.PATH].join(path.delimiter)
  const variables = Object.entries(added).map(([name, value]) => `${name}=${value}`)
  const shown = items.length > 1 ? [`(${items.length} items)`] : items
  console.log('$', ...variables, node === undefined ? 'node' : `node@${node}`, ...command, ...shown)
  const print = (line) => {
    console.log(line)
    onLine(line)
  }
  const { code } = await run(['node', ...command, ...items], { cwd, env: { ...env, ...added, PATH }, onLine: print })
  return code === 0
}
