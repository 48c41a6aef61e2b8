// SPDX-License-Identifier: Apache-2.0
// How long single large or malformed inputs block the event loop of a node with default limits and a 384 MiB heap.
//
//   node dist/test/bench/stalls/stalls.js [AREA...] [--only REGEX] [--program robustmq.cjs]
//
// Prints a table. Exits with 1 when a scenario fails or blocks the loop for more than 100 ms of CPU time.
import { readdirSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { messageOf } from '#base/error'
import { EXECUTABLE } from '../../cluster/server-process.ts'
import { ProbedNode, type Scenario } from './scenario.ts'

const STALL_MS_MAX = 100
const AREAS = new URL('./areas/', import.meta.url)

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { only: { type: 'string', default: '' }, program: { type: 'string', default: EXECUTABLE } },
})

async function measure(node: ProbedNode, scenario: Scenario): Promise<string> {
  await scenario.prepare?.(node)
  await node.takeStall()
  const outcome = await scenario.run(node)
  const { cpuMs, wallMs, heapMiB } = await node.takeStall()
  if (cpuMs > STALL_MS_MAX) process.exitCode = 1
  return [...[cpuMs, wallMs, heapMiB].map(Math.round), cpuMs > STALL_MS_MAX ? `STALLED: ${outcome}` : outcome].join(' | ')
}

async function runArea(area: string): Promise<void> {
  const { SCENARIOS } = (await import(new URL(`${area}.js`, AREAS).href)) as { readonly SCENARIOS: readonly Scenario[] }
  const cleanups: (() => Promise<void> | void)[] = []
  const start = (): Promise<ProbedNode> => ProbedNode.start({ after: (cleanup) => cleanups.unshift(cleanup) }, values.program)
  let node: ProbedNode | undefined
  try {
    for (const scenario of SCENARIOS.filter(({ name }) => new RegExp(values.only).test(name))) {
      node ??= await start()
      try {
        console.log(`| ${area} | ${scenario.name} | ${await measure(node, scenario)} |`)
      } catch (error) {
        process.exitCode = 1
        const cause = node.server.stderr.includes('heap out of memory') ? 'the heap is exhausted' : messageOf(error)
        console.log(`| ${area} | ${scenario.name} | | | | FAILED: ${cause} |`)
        await node.server.kill()
        node = undefined
      }
    }
  } finally {
    for (const cleanup of cleanups) await cleanup()
  }
}

const allAreas = readdirSync(AREAS).flatMap((file) => (file.endsWith('.js') ? [file.slice(0, -'.js'.length)] : []))
console.log('| area | input | stall, CPU ms | stall, wall ms | heap MiB | outcome |\n|---|---|---|---|---|---|')
for (const area of positionals.length > 0 ? positionals : allAreas) await runArea(area)
