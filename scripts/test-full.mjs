// SPDX-License-Identifier: Apache-2.0
// The full test tier: installs what each area needs, runs it, and ends with the line `N passed, N failed`.
//
//   node scripts/test-full.mjs [AREA ...]
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { run } from './set-up/command.mjs'
import { CORE_AREA, FULL_AREAS } from './test-full/areas.mjs'
import { installConda, installDebian, installNode, installNpm } from './test-full/programs.mjs'

const ROOT = fileURLToPath(new URL('..', import.meta.url))
const KNOWN_AREAS = { ...FULL_AREAS, core: CORE_AREA }

/** A command that prints no counts, such as the simulator, counts as one test. */
async function runStep({ command, env = {}, node }, programDirectories) {
  const nodeDirectory = node === undefined ? path.dirname(process.execPath) : installNode(node)
  const PATH = [nodeDirectory, process.env['PATH'], ...programDirectories].join(path.delimiter)
  const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`)
  console.log('$', ...variables, node === undefined ? 'node' : `node@${node}`, ...command)
  let counts
  const onLine = (line) => {
    console.log(line)
    counts = /^(\d+) passed, (\d+) failed$/.exec(line) ?? counts
  }
  const { code } = await run(['node', ...command], { cwd: ROOT, env: { ...process.env, ...env, PATH }, onLine })
  const failedMin = code === 0 ? 0 : 1
  return { passed: Number(counts?.[1] ?? 1 - failedMin), failed: Math.max(Number(counts?.[2] ?? 0), failedMin) }
}

async function runArea(name) {
  const { debian = [], conda = {}, npm = {}, steps } = KNOWN_AREAS[name]
  const startMs = performance.now()
  const results = []
  console.log(`== ${name}`)
  try {
    installDebian(debian)
    const programDirectories = installConda(conda)
    const NODE_PATH = installNpm(npm).join(path.delimiter)
    for (const step of steps)
      results.push(await runStep({ ...step, env: { ...step.env, ...(NODE_PATH && { NODE_PATH }) } }, programDirectories))
  } catch (error) {
    console.log(`== ${name} could not run: ${error.message}`)
    results.push({ passed: 0, failed: 1 })
  }
  return { name, ...sum(results), minutes: (performance.now() - startMs) / 60_000 }
}

const sum = (results) => results.reduce((a, b) => ({ passed: a.passed + b.passed, failed: a.failed + b.failed }))

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(FULL_AREAS)
const unknown = names.find((name) => !Object.hasOwn(KNOWN_AREAS, name))
if (unknown !== undefined) {
  console.log(`there is no area ${unknown}; the areas are ${Object.keys(KNOWN_AREAS).join(', ')}\n0 passed, 1 failed`)
  process.exit(2)
}
// Exiting, unlike dying of the signal, also stops the running step.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130))
const areas = []
for (const name of names) areas.push(await runArea(name))
for (const { name, passed, failed, minutes } of areas)
  console.log(`== ${name}: ${passed} of ${passed + failed} in ${minutes.toFixed(1)} min`)
const { passed, failed } = sum(areas)
console.log(`${passed} passed, ${failed} failed`)
process.exitCode = failed === 0 ? 0 : 1
