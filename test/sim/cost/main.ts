// SPDX-License-Identifier: Apache-2.0
// Fails if a count per message or per connection is more than 10 % above that in costs.json. The counts are recorded with --update at
// each release, so small rises add up until then. A deliberate rise above the limit is recorded at once, with its reason in the commit.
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
/** `each` is for counts near 0, because a node's periodic work may or may not fall into a pass. */
const RISE_MAX = { ratio: 0.1, each: 0.01 } as const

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
    const isWithinLimit = now - before <= Math.max(RISE_MAX.ratio * before, RISE_MAX.each)
    if (isWithinLimit || (key === 'heapBytes' && !isHeapComparable)) return `${key} ${now}`
    if (!values.update) process.exitCode = 1
    return `${key} ${now} (WAS ${before})`
  })
  console.log(`${name}: ${figures.join(', ')}`)
  recorded.paths[name] = Object.fromEntries(counts) as Counts
}
if (values.update) writeFileSync(FILE, `${JSON.stringify(recorded, undefined, 2)}\n`)
