// SPDX-License-Identifier: Apache-2.0
// Keeps small losses from piling up: the counts per message and per connection must match those in costs.json, in both directions.
// After a deliberate change, pass --update, and give the reason for every rise in the commit.
//
//   node dist/test/sim/cost/main.js [--update] [PART-OF-A-PATH ...]
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { setFlagsFromString } from 'node:v8'
import { type Counts, measure, metered } from './meter.ts'
import { PATHS } from './paths.ts'
import { startQuietCluster } from './quiet-cluster.ts'

const FILE = new URL('../../../../test/sim/cost/costs.json', import.meta.url)
/** Allocations are sampled, and a node's periodic work may or may not fall into a pass. */
const TOLERANCE = { ratio: 0.03, each: 0.01 } as const

// What optimized code allocates depends on when the compiler's threads finish.
setFlagsFromString('--max-optimized-bytecode-size=0')
setFlagsFromString('--no-flush-bytecode')
setFlagsFromString('--sampling-heap-profiler-suppress-randomness')

const { values, positionals } = parseArgs({ allowPositionals: true, options: { update: { type: 'boolean', default: false } } })
const recorded = JSON.parse(readFileSync(FILE, 'utf8')) as { readonly node: number; readonly paths: Record<string, Counts> }
/** Object sizes and Node.js's own allocations differ between its major versions. */
const isHeapComparable = Number.parseInt(process.versions.node, 10) === recorded.node
assert.ok(isHeapComparable || !values.update, `costs are recorded on Node.js ${recorded.node}`)

for (const [name, [nodes, path]] of Object.entries(PATHS)) {
  if (positionals.length > 0 && !positionals.some((part) => name.includes(part))) continue
  const cluster = await startQuietCluster(nodes, metered)
  const pass = await cluster.world.runUntil(path(cluster))
  const units = await cluster.world.runUntil(pass())
  const totals = await measure(cluster, () => cluster.world.runUntil(pass()))
  const counts = Object.entries(totals).map(([key, total]) => [key as keyof Counts, Number((total / units).toPrecision(3))] as const)
  const figures = counts.map(([key, now]) => {
    const before = recorded.paths[name]?.[key] ?? Number.NaN
    const isSame = Math.abs(now - before) <= Math.max(TOLERANCE.ratio * before, TOLERANCE.each)
    if (isSame || (key === 'heapBytes' && !isHeapComparable)) return `${key} ${now}`
    if (!values.update) process.exitCode = 1
    return `${key} ${now} (WAS ${before})`
  })
  console.log(`${name}: ${figures.join(', ')}`)
  recorded.paths[name] = Object.fromEntries(counts) as Counts
}
if (values.update) writeFileSync(FILE, `${JSON.stringify(recorded, undefined, 2)}\n`)
